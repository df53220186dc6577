//! Tests that lines are reassembled correctly however the input is split.

use super::*;

/// Gives its pieces one read at a time; an empty piece is a timeout.
struct Pieces(Vec<Vec<u8>>);

impl Read for Pieces {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let Some(piece) = self.0.first_mut() else {
            return Ok(0);
        };
        if piece.is_empty() {
            self.0.remove(0);
            return Err(io::ErrorKind::TimedOut.into());
        }
        let count = piece.len().min(buffer.len());
        buffer[..count].copy_from_slice(&piece[..count]);
        piece.drain(..count);
        if piece.is_empty() {
            self.0.remove(0);
        }
        Ok(count)
    }
}

fn lines(pieces: &[&str], max: usize) -> Vec<String> {
    let pieces = pieces.iter().map(|p| p.as_bytes().to_vec()).collect();
    let mut reader = LineReader::new(Pieces(pieces), max);
    let mut out = Vec::new();
    loop {
        match reader.read_line() {
            Ok(LineEnd::Complete) => out.push(String::from_utf8_lossy(reader.line()).into_owned()),
            Ok(LineEnd::Eof) => return out,
            Ok(LineEnd::Partial) => {
                out.push("torn".into());
                return out;
            }
            Err(error) if error.kind() == InvalidData => {
                out.push("too long".into());
                return out;
            }
            Err(error) => out.push(format!("{}", error.kind() == io::ErrorKind::TimedOut)),
        }
    }
}

#[test]
fn lines_are_whole_however_their_bytes_arrive() {
    assert_eq!(lines(&["a\nb\n\nc\n"], 10), ["a", "b", "", "c"]);
    assert_eq!(lines(&["a", "bc", "d\ne", "f\n"], 10), ["abcd", "ef"]);
    assert_eq!(lines(&["abc\nde"], 10), ["abc", "torn"]);
    assert_eq!(lines(&["ab", "", "c\n", "", ""], 10), ["true", "abc", "true", "true"]);
    assert_eq!(lines(&["012345678\n", "0123456789\n"], 10), ["012345678", "too long"]);
    assert_eq!(lines(&["0123456789", "0123456789"], 10), ["too long"]);
    let long = "x".repeat(100_000);
    assert_eq!(lines(&[&long, "\n"], 100_001), [long.as_str()]);
    assert_eq!(lines(&[&long, "\n"], 100_000), ["too long"]);
}

#[test]
fn text_split_anywhere_gives_the_same_lines() {
    let text = "one\ntwo two\n\nthree\n";
    for at in 0..=text.len() {
        let pieces: Vec<&str> =
            [&text[..at], &text[at..]].into_iter().filter(|p| !p.is_empty()).collect();
        assert_eq!(lines(&pieces, 9), ["one", "two two", "", "three"], "split at {at}");
    }
}
