//! The simulations that span days, and take too long for `make test`.

use super::unsteady::{cut, states};
use super::*;

const DAY: u64 = 24 * HOUR;

#[test]
#[ignore = "make suite NAME=days"]
fn a_week_of_congested_evenings_causes_three_messages_and_seven_incidents() {
    simulate("", "", |site| {
        for day in 0..7 {
            site.run(4 * HOUR, &slow);
            site.run(10 * HOUR, &clean);
            if day == 5 {
                site.restart_manager();
                site.restart_agent();
            }
            site.run(10 * HOUR, &clean);
        }
        assert_told(site, "phone", &[DEGRADED, RECOVERED, DEGRADED]);
        let starts = (0..7).map(|day| 5 * MINUTE + day * DAY);
        let evenings: Vec<_> = starts.map(|from| (from, from + 4 * HOUR)).collect();
        assert_periods(site, Symptom::Latency, &evenings, MINUTE);
    });
}

#[test]
#[ignore = "make suite NAME=days"]
fn a_slower_provider_becomes_usual_after_two_days() {
    simulate("", "", |site| {
        site.run(DAY, &slow);
        site.restart_agent();
        site.run(DAY + 2 * HOUR, &slow);
        assert_told(site, "phone", &[DEGRADED, RECOVERED]);
        assert!(site.texts("phone")[1].contains("the latency is now 300 ms"));
        site.run(10 * MINUTE, &|_| Some(700));
        assert!(site.texts("phone")[2].contains("700 ms latency; the usual latency is 300 ms"));
    });
}

#[test]
#[ignore = "make suite NAME=days"]
fn a_day_on_the_backup_line_sends_nothing_more_and_does_not_become_usual() {
    simulate("", "", |site| {
        site.switch_line();
        site.run(20 * HOUR, &|_| Some(90));
        site.run(4 * HOUR, &slow);
        site.switch_line();
        site.run(HOUR, &clean);
        assert_told(
            site,
            "phone",
            &[
                "Internet at shop is on its backup line",
                "Internet at shop is back on its main line",
            ],
        );
        assert_eq!(site.degraded_periods().len(), 1);
        site.run(10 * MINUTE, &slow);
        assert!(
            site.texts("phone")[2].contains("usual latency is 20"),
            "{:?}",
            site.texts("phone")
        );
    });
}

#[test]
#[ignore = "make suite NAME=days"]
fn a_week_of_nightly_reconnections_wakes_only_for_the_real_outage_and_at_once() {
    simulate("", "", |site| {
        for day in 0..7 {
            site.run(20, &cut);
            site.run(8 * HOUR, &clean);
            if day == 4 {
                site.run(50, &cut);
                assert_eq!(states(site, "phone"), "away!");
                site.run(10 * MINUTE, &cut);
            }
            site.run(16 * HOUR, &clean);
        }
        for receiver in ["phone", "pager"] {
            assert_told(
                site,
                receiver,
                &["no contact with agent shop", "Internet at shop was down"],
            );
        }
    });
}

#[test]
#[ignore = "make suite NAME=days"]
fn evenings_of_heavy_loss_are_one_episode_for_people_and_an_incident_each() {
    simulate("", "", |site| {
        for _ in 0..5 {
            for percent in [5, 16, 5, 16] {
                site.run(40 * MINUTE, &lossy(percent));
            }
            site.run(HOUR, &clean);
            site.restart_manager();
            site.run(20 * HOUR + 20 * MINUTE, &clean);
        }
        let told = site.told.iter().filter(|told| told.receiver == "phone" && told.second > DAY);
        let later = Vec::from_iter(told.skip(1));
        let texts = site.texts("phone");
        assert!(
            !later.is_empty() && later.iter().all(|it| it.event.text.contains("worse")),
            "{texts:#?}"
        );
        assert!(later.windows(2).all(|pair| pair[1].second - pair[0].second >= DAY), "{texts:#?}");
        let incidents =
            site.told.iter().filter(|it| it.receiver == "pager" && it.event.is.is_fine());
        assert!(incidents.count() >= 5, "{:#?}", site.texts("pager"));
        site.run(3 * DAY, &clean);
        assert!(site.texts("phone").last().unwrap().contains(RECOVERED));
    });
}
