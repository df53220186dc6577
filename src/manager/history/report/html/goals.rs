//! The verdicts on uptime goals in the HTML report.

use super::{dash, figure, intro, length_or, percent_html, section, table};
use crate::base::html::{Html, element, html};
use crate::base::units::{format_count, pluralize};
use crate::manager::history::report::Report;
use crate::manager::history::report::goal::Verdict;
use crate::manager::history::report::part::Row;
use crate::model::Name;

impl Report {
    /// Formats the headline verdict on all targets that have a goal, or returns `None` if none has.
    pub(super) fn goal_figure(&self) -> Option<Html> {
        let assessments: Vec<_> = self.rows().filter_map(|row| self.assess(row)).collect();
        let verdict = Verdict::of_all(assessments.iter().map(|assessment| assessment.verdict))?;
        let label = match self.groups[..] {
            [(ref group, _)] => self.group_goals.get(group).map(|goal| format!("Goal of {goal}%")),
            _ => None,
        };

        let deciding = assessments.iter().filter(|assessment| assessment.verdict == verdict);
        let count = format_count(deciding.count() as u64);
        let share = format!("{count} of {}", pluralize(assessments.len(), "target"));
        let (word, note) = match verdict {
            Verdict::Met => ("Met", format!("by {share}")),
            Verdict::Missed => ("Missed", format!("by {share}")),
            Verdict::Undecided => ("Undecided", format!("for {share}")),
        };
        let word = html!("<span class=\"{}\">{}</span>", verdict.as_str(), word);
        Some(figure(label.as_deref().unwrap_or("Goals"), word, &note))
    }

    /// Formats the table of verdicts, or nothing if no target has a goal.
    pub(super) fn goals_html(&self) -> Html {
        let by_group = self.rows_by_group();
        let mut body = Html::default();
        let mut is_any_undecided = false;
        for (group, rows) in &by_group {
            let (counted, exempt): (Vec<Row<'_>>, Vec<Row<'_>>) =
                rows.iter().partition(|row| row.part.goal.is_some());
            if counted.is_empty() {
                continue;
            }
            if by_group.len() > 1 {
                body += self.group_verdict_row(*group);
            }
            for &row in &counted {
                body += self.verdict_row(row);
                is_any_undecided |= self.assess(row).is_some_and(|a| a.verdict.is_met().is_none());
            }
            let has_goal = group.is_some_and(|group| self.group_goals.contains_key(group));
            if has_goal && !exempt.is_empty() {
                body += html!(
                    "<tr class=\"apart\"><th scope=\"rowgroup\" colspan=\"7\">Not counted towards the goal</th></tr>\n"
                );
                body += exempt.iter().map(|row| self.verdict_row(*row)).collect::<Html>();
            }
        }
        if body.is_empty() {
            return body;
        }

        let mut text = "Each target must reach its goal; the average does not decide.".to_string();
        if is_any_undecided {
            text += " There is no verdict on a target whose results are incomplete.";
        }
        let titles = ["Target", "Goal", "Uptime", "Down", "Allowed down", "Observed", "Verdict"];
        section("Goals", intro(&text) + table("goals", &titles, body))
    }

    fn group_verdict_row(&self, group: Option<&Name>) -> Html {
        let (goal, verdict) = group.and_then(|group| self.assess_group(group)).unzip();
        html!(
            "<tr class=\"group\"><th scope=\"rowgroup\">{}</th><td>{}</td><td colspan=\"4\"></td><td>{}</td></tr>\n",
            group.map_or("No group", Name::as_str),
            goal.map_or_else(dash, |goal| html!("{}%", goal)),
            verdict.flatten().map_or_else(dash, verdict_html)
        )
    }

    fn verdict_row(&self, row: Row<'_>) -> Html {
        let stats = &row.part.stats;
        let assessment = self.assess(row);
        let down_ms = assessment.map_or(stats.time.down_ms, |assessment| assessment.down_ms);
        let cells = [
            row.part.goal.map_or_else(dash, |goal| html!("{}%", goal)),
            self.uptime_html(stats, row.part.goal),
            length_or(down_ms, dash()),
            assessment.map_or_else(dash, |assessment| length_or(assessment.allowed_ms, "none")),
            percent_html(stats.observed_share(), None),
            assessment.map_or_else(dash, |assessment| verdict_html(assessment.verdict)),
        ];
        let cells: Html = cells.into_iter().map(|cell| element("td", cell)).collect();
        html!("<tr>{}{}</tr>\n", self.row_header(row), cells)
    }
}

fn verdict_html(verdict: Verdict) -> Html {
    html!("<b class=\"{}\">{}</b>", verdict.as_str(), verdict.as_str())
}
