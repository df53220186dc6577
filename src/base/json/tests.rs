//! End-to-end JSON tests: a table of inputs, mutations of those inputs, and round trips.

use super::*;

const MUTATIONS: usize = 20_000;

/// A case of `tests/data/json.txt`: its name, the text, and how that is read.
pub type Case = (String, Vec<u8>, String);

pub fn cases() -> Vec<Case> {
    let lines = include_str!("../../../tests/data/json.txt").lines();
    let mut cases: Vec<Case> = lines.filter(|line| !line.starts_with('#')).map(case).collect();
    let long = [
        ("y_array_many", format!("[{}0]", "1,".repeat(500))),
        ("y_object_long_key", format!(r#"{{"{}":1}}"#, "k".repeat(2_000))),
        ("y_string_long", format!(r#""{}""#, "x".repeat(5_000))),
        ("n_depth_100000", "[".repeat(100_000)),
    ];
    cases.extend(long.map(|(name, text)| (name.to_string(), text.into_bytes(), String::new())));
    cases
}

fn case(line: &str) -> Case {
    let (name, text) = line.split_once(' ').unwrap_or((line, ""));
    let (text, meaning) = text.split_once(" => ").unwrap_or((text, ""));
    let mut parts = text.trim_start().split('%');
    let mut bytes = parts.next().unwrap().as_bytes().to_vec();
    for part in parts {
        bytes.push(u8::from_str_radix(&part[..2], 16).unwrap());
        bytes.extend_from_slice(&part.as_bytes()[2..]);
    }
    (name.to_string(), bytes, meaning.to_string())
}

/// How a text is read, in the words of the table.
fn describe(text: &[u8]) -> String {
    match parse(text) {
        Ok(value) => describe_value(&value),
        Err(error) => format!("error at {}: {error}", error.at),
    }
}

fn describe_value(value: &Value<'_>) -> String {
    match value.kind() {
        Kind::Number(n) => format!("number {n}, u64 {:?}", value.u64()),
        Kind::String(s) => format!("string \"{}\"", s.escape_default()),
        Kind::Object => {
            let members = value.object().unwrap();
            let first = members[0].key.as_ref();
            let got = value.get(first).unwrap();
            let at = members.iter().position(|m| m.value == got);
            let text = |m: &Member<'_>| {
                format!("\"{}\": {}", m.key.escape_default(), describe_value(&m.value))
            };
            let all: Vec<String> = members.iter().map(text).collect();
            let first = first.escape_default();
            let at = at.unwrap();
            format!("object {{{}}}, get(\"{first}\") is member {at}", all.join("; "))
        }
        _ => value.brief(),
    }
}

#[test]
fn parses_or_rejects_each_text_in_the_table() {
    for (name, text, meaning) in cases() {
        match &name[..2] {
            "y_" => assert!(parse(&text).is_ok(), "{name}: {}", describe(&text)),
            "n_" => assert!(parse(&text).is_err(), "{name}: parsed"),
            _ => assert_eq!(describe(&text), meaning, "{name}"),
        }
    }
}

/// Marsaglia's xorshift: the same cases in every run.
struct Random(u64);

impl Random {
    fn below(&mut self, end: usize) -> usize {
        self.0 ^= self.0 << 13;
        self.0 ^= self.0 >> 7;
        self.0 ^= self.0 << 17;
        (self.0 % end.max(1) as u64) as usize
    }
}

fn mutate(text: &mut Vec<u8>, random: &mut Random) {
    const TOKENS: &[u8] = b"{}[]:,\"\\/u0123456789.eE+-tfn \n\t\x00\x1f\x7f\x80\xc3\xed\xff";
    let at = random.below(text.len() + 1);
    let token = TOKENS[random.below(TOKENS.len())];
    match random.below(5) {
        0 => text.insert(at, token),
        1 => text.truncate(at),
        2 if at < text.len() => text[at] = token,
        3 if at < text.len() => text[at] ^= 1 << random.below(8),
        _ => {
            let end = at + random.below((text.len() - at).min(8) + 1);
            let piece: Vec<u8> = text.drain(at..end).collect();
            let to = random.below(text.len() + 1);
            text.splice(to..to, piece);
        }
    }
}

#[test]
fn mutations_never_panic_and_what_is_read_can_be_written() {
    let seeds = cases().into_iter().map(|(_, text, _)| text);
    let seeds: Vec<Vec<u8>> = seeds.filter(|text| text.len() < 400).collect();
    let mut random = Random(0x7c9_b3a5);
    let mut accepted = 0;
    for case in 0..MUTATIONS {
        let mut text = seeds[random.below(seeds.len())].clone();
        for _ in 0..=random.below(4) {
            mutate(&mut text, &mut random);
        }
        let shown = || format!("case {case}: {}", text.escape_ascii());
        match parse(&text) {
            Ok(value) => {
                accepted += 1;
                let once = written(&value);
                assert_eq!(written(&parse(once.as_bytes()).unwrap()), once, "{}", shown());
                assert!(value.brief().chars().count() <= 40, "{}", shown());
            }
            Err(error) => {
                assert!(error.at <= text.len(), "{}", shown());
                assert_ne!(line_column(&text, error.at), (0, 0));
            }
        }
    }
    assert!((1_000..19_000).contains(&accepted), "{accepted} accepted");
}

/// The text that the writer makes of `value`.
fn written(value: &Value<'_>) -> String {
    let mut out = String::new();
    write(&mut out, value);
    out
}

fn write(out: &mut String, value: &Value<'_>) {
    match value.kind() {
        Kind::Null | Kind::Bool(_) => out.push_str(&value.brief()),
        Kind::Number(text) => out.push_str(text),
        Kind::String(text) => string(out, &text),
        Kind::Array => array(out, &value.array().unwrap(), write),
        Kind::Object => object(out, |o| {
            value.object().unwrap().iter().for_each(|m| write(o.key(&m.key), &m.value));
        }),
    }
}

#[test]
fn compact_texts_are_written_back_byte_for_byte() {
    for text in [
        r#"{"seq":7,"at":1763820000123,"target":"web","ok":true,"us":12345,"c":"9a0c44e1"}"#,
        r#"[[],{},[{"a":[null,false,-1.5e+3],"":{}}],"\"\\/\u0008\n\u001f","水"]"#,
    ] {
        assert_eq!(written(&parse(text.as_bytes()).unwrap()), text);
    }
}

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn every_character_survives_writing_and_reading() {
    let all: String = ('\0'..=char::MAX).collect();
    let mut out = String::new();
    object(&mut out, |o| {
        o.str("all", &all).str(&all, "key");
    });
    assert!(!out.bytes().any(|b| b < b' '));
    let value = parse(out.as_bytes()).unwrap();
    assert_eq!(value.get("all").unwrap().str().as_deref(), Some(all.as_str()));
    assert_eq!(value.get(&all).unwrap().str().as_deref(), Some("key"));
}

#[test]
fn every_prefix_of_a_record_is_an_error() {
    let record = r#"{"seq":7,"ok":true,"us":1.5e3,"n":null,"l":[1,"é"],"c":"\u00e9\\"}"#;
    for end in 0..record.len() {
        assert!(parse(&record.as_bytes()[..end]).is_err(), "{end}");
    }
    assert!(parse(record.as_bytes()).is_ok());
}

#[test]
fn positions_count_lines_and_characters_from_one() {
    let text = "ab\né水x\r\n\n".as_bytes();
    for (at, expected) in [
        (0, (1, 1)),
        (2, (1, 3)),
        (3, (2, 1)),
        (5, (2, 2)),
        (8, (2, 3)),
        (9, (2, 4)),
        (11, (3, 1)),
        (12, (4, 1)),
        (99, (4, 1)),
    ] {
        assert_eq!(line_column(text, at), expected, "{at}");
    }
    assert_eq!(line_column(b"", 0), (1, 1));
    let error = parse(b"{\n  \"a\": 1,\n  \"b\": 01\n}").unwrap_err();
    assert_eq!(error.to_string(), "not a number");
    assert_eq!(line_column(b"{\n  \"a\": 1,\n  \"b\": 01\n}", error.at), (3, 8));
}
