//! Tests that modified, replayed, dropped and reordered lines are rejected.

use super::*;

fn sealed(lines: &[&str]) -> Vec<Vec<u8>> {
    let mut sealer = CipherState::new([3; 32]);
    let seal = |line: &&str| {
        let mut out = Vec::new();
        sealer.seal(line.as_bytes(), &mut out);
        assert_eq!(out.len(), sealed_len(line.len()));
        assert_eq!(out.pop(), Some(b'\n'));
        out
    };
    lines.iter().map(seal).collect()
}

/// Opens lines up to the first that cannot be opened.
fn opened<L: AsRef<[u8]>>(lines: &[L]) -> Vec<String> {
    let (mut opener, mut plain) = (CipherState::new([3; 32]), Vec::new());
    let mut out = Vec::new();
    for line in lines {
        if opener.open(line.as_ref(), &mut plain).is_err() {
            break;
        }
        out.push(String::from_utf8(plain.clone()).unwrap());
    }
    out
}

#[test]
fn a_sealed_line_opens_to_the_same_text() {
    let long = "x".repeat(crate::net::link::protocol::LINE_BYTES_MAX - 1);
    let lines = ["{}", "", "{\"seq\":1}", "{\"seq\":1}", &long];
    let sealed = sealed(&lines);
    assert_eq!(opened(&sealed), lines);
    assert_ne!(sealed[2], sealed[3]);
    assert!(sealed.iter().all(|line| line.is_ascii()));
}

#[test]
fn a_line_changed_in_any_bit_does_not_open() {
    let lines = sealed(&["{\"msg\":\"beat\",\"at\":1}"]);
    for at in 0..lines[0].len() {
        for bit in 0..8 {
            let mut line = lines[0].clone();
            line[at] ^= 1 << bit;
            assert!(opened(&[line]).is_empty(), "byte {at} bit {bit}");
        }
    }
    for len in 0..lines[0].len() {
        assert!(opened(&[&lines[0][..len]]).is_empty(), "cut at {len}");
    }
}

#[test]
fn repeated_dropped_or_moved_lines_are_noticed() {
    let all = sealed(&["a", "b", "c"]);
    let (a, b, c) = (&all[0], &all[1], &all[2]);
    for (lines, opens) in [
        (vec![a, b, c], 3),
        (vec![a, a, b, c], 1),
        (vec![b, c], 0),
        (vec![a, c], 1),
        (vec![b, a, c], 0),
        (vec![a, b, a], 2),
    ] {
        assert_eq!(opened(&lines).len(), opens);
    }
    let other = &mut CipherState::new([4; 32]);
    assert!(other.open(a, &mut Vec::new()).is_err());
}

#[test]
fn a_sealed_line_that_contains_a_newline_is_rejected() {
    let lines = sealed(&["a\nb"]);
    assert!(opened(&lines).is_empty());
}
