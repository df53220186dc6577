//! The data for the chart in a report on one target.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use super::{Audience, Report};
use crate::base::error::Result;
use crate::fleet::{Fleet, Selection};
use crate::manager::history::chart_data::TargetChart;
use crate::model::maintenance::Span;
use crate::model::stats::buckets::{Bucket, Grid};
use crate::model::stats::charts::Series;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReportChart {
    pub grid: Grid,
    pub interval: Duration,
    /// The buckets of each agent, after the title of its site. A customer gets their sum, without a title.
    pub agents: Vec<(String, Vec<Bucket>)>,
}

impl Report {
    /// Adds the chart, if the report has only one target and that has latencies.
    pub(super) fn add_chart(
        &mut self,
        data: &Path,
        fleet: &Arc<Fleet>,
        selection: &Selection,
    ) -> Result<()> {
        let [target] = &self.targets[..] else { return Ok(()) };
        let has_latencies = target.all.counted.latencies.count() > 0;
        let Some(period) = target.existed.iter().reduce(Span::hull).filter(|_| has_latencies)
        else {
            return Ok(());
        };
        let grid =
            Grid::covering(period, Grid::bucket_ms_for(period, Series::HalfMinutes.size().0));
        let chart = TargetChart::read(
            (data, fleet),
            (&target.label, selection),
            period,
            grid,
            self.request.now,
        )?;

        let mut agents = Vec::new();
        if self.audience == Audience::Operator {
            for (agent, buckets) in chart.agents {
                let site = self.sites.iter().find(|site| site.name == agent);
                agents.push((site.map_or(agent.to_string(), |site| site.title.clone()), buckets));
            }
        } else {
            let mut sums = vec![Bucket::default(); grid.count];
            for buckets in chart.agents.values() {
                sums.iter_mut().zip(buckets).for_each(|(sum, bucket)| sum.merge(bucket));
            }
            agents.push((String::new(), sums));
        }
        let catalogue = fleet.catalogue();
        let known = catalogue.get(&target.label);
        let interval = known.map_or_default(|known| known.rules.at(period.until).interval);
        self.chart = Some(ReportChart { grid, interval, agents });
        Ok(())
    }
}
