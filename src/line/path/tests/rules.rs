//! Tests the truth tables of the rules.

use super::super::facts::{Context, LanFacts, LineFacts};
use super::super::rules::{LanVerdict, LineVerdict, Rule, decide_lan, decide_line};
use super::*;

#[test]
fn the_lan_is_down_only_if_nothing_answers() {
    use LanVerdict::{Down, Wait, Works};
    use Reference::{Answers, Awaited, Missing, Silent};
    for (has_answer, gateway, (lost, awaited), expected) in [
        (true, Silent, (3, 0), Works),
        (false, Answers, (3, 0), Works),
        (false, Silent, (2, 0), Down(Gateway)),
        (false, Silent, (1, 1), Wait),
        (false, Awaited, (3, 0), Wait),
        (false, Missing, (3, 0), Down(Guess)),
        (false, Missing, (2, 0), Works),
        (false, Missing, (2, 1), Wait),
        (false, Missing, (1, 1), Works),
    ] {
        let evidence = LanFacts { has_answer, gateway, addresses: Tally { lost, awaited } };
        assert_eq!(decide_lan(&evidence), expected, "{evidence:?}");
    }
}

#[test]
fn far_ends_decide_about_the_line_and_the_router_only_locates_its_failure() {
    use LineVerdict::{Doubt, Down, Works};
    use Reference::{Answers, Awaited, Missing, Silent};
    let [awaits_router, wait, retest] =
        [state::Awaited::Router, state::Awaited::FarEnds, state::Awaited::Retest]
            .map(LineVerdict::Wait);
    let mut untested = Rule::ALL.to_vec();
    // The columns: the router, the lost networks and addresses, and what else was observed.
    for (router, networks, addresses, observed, rule, verdict) in [
        (Silent, 1, 1, "", Rule::Cut, Down),
        (Silent, 1, 1, "untried", Rule::MayBeCut, wait),
        (Silent, 1, 1, "refusal", Rule::TooFewLost, Works),
        (Awaited, 1, 1, "", Rule::RouterPending, awaits_router),
        (Awaited, 3, 3, "", Rule::MayBeCut, wait),
        (Answers, 1, 3, "", Rule::TooFewLost, Works),
        (Answers, 1, 1, "untried", Rule::FarEndsPending, wait),
        (Answers, 1, 1, "manager-lost", Rule::ManagerLost, Doubt(None)),
        (Answers, 1, 1, "manager-lost refusal", Rule::TooFewLost, Works),
        (Answers, 2, 2, "", Rule::TwoNetworks, Doubt(None)),
        (Answers, 2, 2, "website", Rule::TwoNetworks, Doubt(None)),
        (Answers, 2, 2, "website echo", Rule::WebsiteAndPing, Works),
        (Answers, 3, 3, "", Rule::ThreeNetworks, Doubt(Some(Networks))),
        (Answers, 3, 3, "untried", Rule::FarEndsPending, wait),
        (Answers, 3, 3, "website echo", Rule::ThreeNetworks, Doubt(Some(Networks))),
        (Answers, 3, 3, "only-web echo", Rule::ThreeNetworks, Doubt(Some(Networks))),
        (Answers, 3, 3, "only-web refusal echo", Rule::TwoNetworks, Doubt(None)),
        (Answers, 3, 3, "manager", Rule::TwoNetworks, Doubt(None)),
        (Answers, 3, 3, "manager website", Rule::ManagerAndWebsite, Works),
        (Answers, 1, 1, "manager", Rule::TooFewLost, Works),
        (Missing, 1, 3, "", Rule::ThreeAddresses, Doubt(Some(Guess))),
        (Missing, 1, 3, "manager", Rule::TooFewLost, Works),
        (Missing, 1, 3, "echo", Rule::TooFewLost, Works),
        (Missing, 1, 3, "refusal", Rule::TooFewLost, Works),
        (Missing, 0, 2, "untried", Rule::FarEndsPending, wait),
        (Answers, 0, 2, "untried", Rule::TooFewLost, Works),
        (Answers, 0, 0, "manager-lost untried", Rule::TooFewLost, Works),
        (Answers, 1, 1, "manager website untried", Rule::ManagerAndWebsite, Works),
        (Answers, 2, 2, "echo", Rule::TwoNetworks, Doubt(None)),
        (Answers, 3, 3, "only-web refusal", Rule::ThreeNetworks, Doubt(Some(Networks))),
        (Missing, 1, 2, "", Rule::TooFewLost, Works),
        (Missing, 3, 3, "refusal", Rule::ThreeNetworks, Doubt(Some(Networks))),
        (Answers, 3, 3, "manager-lost ping-target", Rule::TwoNetworks, Doubt(None)),
        (Answers, 1, 1, "manager-lost ping-target", Rule::TooFewLost, Works),
        (Answers, 3, 3, "over", Rule::MayBeOver, retest),
        (Answers, 1, 1, "over", Rule::TooFewLost, Works),
        (Silent, 1, 1, "family over", Rule::MayBeOver, retest),
        (Answers, 1, 1, "family manager-lost", Rule::TooFewLost, Works),
        (Answers, 2, 2, "family", Rule::TwoNetworks, Doubt(None)),
        (Answers, 2, 2, "may-be-family", Rule::MayBeOneFamily, wait),
        (Silent, 1, 1, "gateway-silent", Rule::MayBeLan, wait),
    ] {
        let has = |word| observed.split(' ').any(|found| found == word);
        let has_response = has("refusal") || has("website") || has("manager") || has("ping-target");
        let awaited = has("untried").into();
        let evidence = LineFacts {
            is_silent: !has_response,
            may_respond: has("untried"),
            router,
            networks: Tally { lost: networks, awaited },
            addresses: Tally { lost: addresses, awaited },
            is_awaiting: has("untried"),
            is_manager_lost: has("manager-lost"),
            is_manager_reached: has("manager"),
            has_response,
            has_web_success: has("website"),
            has_echo: has("echo"),
            has_datagram: has("ping-target"),
            is_only_web_lost: has("only-web"),
            context: Context {
                lan: LanFacts {
                    gateway: if has("gateway-silent") { Silent } else { Answers },
                    ..LanFacts::default()
                },
                is_one_family: has("family"),
                may_be_over: has("over"),
                may_be_one_family: has("may-be-family"),
            },
        };
        assert_eq!(decide_line(&evidence), rule, "{router:?} {networks} {observed}");
        assert_eq!(rule.verdict(), verdict, "{rule}");
        untested.retain(|other| *other != rule);
    }
    assert_eq!(untested, []);
}
