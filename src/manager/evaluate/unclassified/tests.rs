//! Tests how the state of the network is inferred from probe results, written as one letter per
//! second.

use super::*;
use crate::sys::clock::simulated::SeededRng;

const S: u64 = 1_000_000;

/// Plays rows. The first letter of each is its host: `a` to `m` are private, `n` to `y` public, `z` is the
/// host itself. Then each probe: `+` is answered, `x` is not, a space is no probe. Returns what was recorded:
/// `+` and `x` again, `o` for a failure of the network, `?` while that is open.
fn played(rows: &[&str]) -> Vec<String> {
    let distance = |row: usize| match rows[row].as_bytes()[0] {
        b'a'..=b'm' => AddressScope::Private,
        b'z' => AddressScope::Own,
        _ => AddressScope::Public,
    };
    let mut network: Network<usize, (usize, usize)> = Network::default();
    let mut out: Vec<Vec<u8>> =
        rows.iter().map(|row| row[1..].replace('x', "?").into_bytes()).collect();
    let mut heard = vec![true; rows.len()];
    for second in 0..rows[0].len() - 1 {
        let now = Mono((100 + second as u64) * S);
        for (target, row) in rows.iter().enumerate() {
            let began = Mono(now.0 + target as u64);
            match row.as_bytes()[second + 1] {
                b'+' => {
                    network.answered(distance(target), began, began);
                    network.answers(&target);
                    heard[target] = true;
                }
                b'x' => {
                    let host = u64::from(row.as_bytes()[0]);
                    let distance = distance(target);
                    network.silent(Silence { target, host, distance, began }, (target, second));
                    heard[target] = false;
                }
                _ => continue,
            }
            let may_answer =
                |from: AddressScope| (0..rows.len()).any(|row| heard[row] && distance(row) >= from);
            network.settle(may_answer, began);
            for ((target, second), worked) in network.decided() {
                out[target][second] = if worked { b'x' } else { b'o' };
            }
        }
    }
    out.into_iter().map(|row| String::from_utf8(row).unwrap()).collect()
}

#[test]
fn a_failure_is_the_networks_if_nothing_answers_on_three_hosts_or_more() {
    for (what, rows) in [
        ("one fails", &[("a+xx+", "+xx+"), ("b++++", "++++"), ("c++++", "++++")][..]),
        ("all fail", &[("a+xx+", "+oo+"), ("b+xx+", "+oo+"), ("c+xx+", "+oo+")]),
        (
            "all but one, which was probed late",
            &[
                ("a+xxxxx", "+xxxxx"),
                ("b+xxxxx", "+xxxxx"),
                ("c+xxxxx", "+xxxxx"),
                ("d+  +++", "+  +++"),
            ],
        ),
        ("one after the other", &[("a+xxx+", "+ooo+"), ("b+ xx+", "+ oo+"), ("c+  x+", "+  o+")]),
        ("two hosts", &[("a+xx+", "+xx+"), ("b+xx+", "+xx+")]),
        ("one host", &[("a+xx+", "+xx+"), ("a+xx+", "+xx+"), ("a+xx+", "+xx+")]),
        (
            "two had failed before",
            &[("axxxx", "xxxx"), ("bxxxx", "xxxx"), ("c++xx", "++xx"), ("d++xx", "++xx")],
        ),
        (
            "one is down afterwards",
            &[("a+xxxx", "+ooox"), ("b+xx++", "+oo++"), ("c+xx++", "+oo++"), ("d+xx++", "+oo++")],
        ),
        ("for a moment", &[("a+x+", "+o+"), ("b+x+", "+o+"), ("c+x+", "+o+"), ("d+ +", "+ +")]),
        ("twice", &[("a+x+x+", "+o+o+"), ("b+x+x+", "+o+o+"), ("c+x+x+", "+o+o+")]),
        ("they never answered", &[("axx", "oo"), ("bxx", "oo"), ("cxx", "oo")]),
        (
            "only this host answers",
            &[("a+xx+", "+oo+"), ("b+xx+", "+oo+"), ("c+xx+", "+oo+"), ("z++++", "++++")],
        ),
        (
            "the line to the internet",
            &[("a+++++", "+++++"), ("n+xxx+", "+ooo+"), ("o+xxx+", "+ooo+"), ("p+xxx+", "+ooo+")],
        ),
        (
            "a site, while a public host answers",
            &[("a+xxx+", "+xxx+"), ("b+xxx+", "+xxx+"), ("c+xxx+", "+xxx+"), ("n+++++", "+++++")],
        ),
        (
            "the own cable, with few hosts of each kind",
            &[("a+xxx+", "+ooo+"), ("n+xxx+", "+ooo+"), ("o+xxx+", "+ooo+")],
        ),
        ("two public hosts", &[("a+++++", "+++++"), ("n+xxx+", "+xxx+"), ("o+xxx+", "+xxx+")]),
        (
            "the own cable, and then a public host is still down",
            &[("a+xx+++", "+oo+++"), ("b+xx+++", "+oo+++"), ("n+xxxxx", "+ooxxx")],
        ),
    ] {
        let (seen, expected): (Vec<&str>, Vec<&str>) = rows.iter().copied().unzip();
        assert_eq!(played(&seen), expected, "{what}");
    }
}

/// Sites, the line, the cable and single hosts fail at random, for some seconds each.
#[test]
fn each_failure_is_put_down_to_what_failed() {
    let (mut own, mut theirs) = (0, 0);
    for seed in 0..2_000 {
        let mut dice = SeededRng::new(seed);
        let seconds = 60;
        let mut outage = |is_there: bool| {
            let from = if is_there { 5 + dice.below(40) } else { 99 };
            from..from + 4 + dice.below(10)
        };
        let (site, host, line, cable) = (
            outage(seed % 2 == 0),
            outage(seed % 3 == 0),
            outage(seed % 5 == 0),
            outage(seed % 7 == 0),
        );
        // Four hosts at home, four at a site on the internet, and three others there.
        let rows = b"abcdnopqrst";
        let fails = |name: u8, at: u64| {
            let is_far = name >= b'n';
            let is_own = cable.contains(&at) || is_far && line.contains(&at);
            let is_theirs = (b'n'..=b'q').contains(&name) && site.contains(&at)
                || name == b'b' && host.contains(&at);
            (is_own, is_theirs)
        };
        let row = |name: &u8| {
            let letter = |at: u64| match fails(*name, at) {
                (false, false) => '+',
                _ => 'x',
            };
            char::from(*name).to_string() + &(0..seconds).map(letter).collect::<String>()
        };
        let seen: Vec<String> = rows.iter().map(row).collect();
        let found = played(&seen.iter().map(String::as_str).collect::<Vec<_>>());
        for (name, (seen, found)) in rows.iter().zip(seen.iter().zip(&found)) {
            for at in 0..seconds {
                let letter = found.as_bytes()[at as usize];
                match fails(*name, at) {
                    (false, false) => assert_eq!(letter, b'+', "{seed} {seen} {found}"),
                    // Nobody can tell when a target came back that was down before.
                    (true, false)
                        if seen.as_bytes()[1 + at as usize - 1] == b'x'
                            && found.as_bytes()[at as usize - 1] == b'x' => {}
                    (true, false) => {
                        own += 1;
                        assert_eq!(letter, b'o', "{seed} second {at}: {seen} {found}");
                    }
                    (true, true) => {}
                    // At the edges of a failure of the network, nobody can tell.
                    (false, true)
                        if fails(*name, at.saturating_sub(2)).0 || fails(*name, at + 1).0 => {}
                    (false, true) => {
                        theirs += 1;
                        assert_eq!(letter, b'x', "{seed} second {at}: {seen} {found}");
                    }
                }
            }
        }
    }
    assert!(own > 10_000 && theirs > 10_000, "{own} {theirs}");
}
