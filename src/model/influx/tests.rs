//! Tests of encoding results in InfluxDB's line protocol.

use super::*;
use crate::model::record::Record;

fn rule() -> ExportRule {
    ExportRule {
        comment: None,
        name: "x".parse().unwrap(),
        url: "http://h/write".parse().unwrap(),
        proxy: None,
        token_file: None,
        targets: vec!["w*".parse().unwrap()],
        since: None,
        timeout: Duration::from_secs(1),
    }
}

fn lines(record: &str) -> (String, u64) {
    let mut out = String::new();
    let agent = "attic.1".parse().unwrap();
    let record = Record::parse(record.as_bytes()).unwrap();
    let group = |name: &Name, _| match name.as_str() {
        "web" | "old" => Some(("web".parse().unwrap(), Some("shop".parse().unwrap()))),
        _ => Some((name.clone(), None)),
    };
    let count = rule().write(&mut out, &agent, &record, |at| at.offset_by(-1_000), group);
    (out, count)
}

fn with_checksum(fields: &str) -> String {
    let mut line = fields.to_string();
    crate::model::record::add_checksum(&mut line, 0);
    line.trim_end().to_string()
}

#[test]
fn results_of_matching_targets_become_lines() {
    for (record, expected) in [
        (
            r#"{"seq":7,"at":1763820000123,"target":"web","ok":true,"us":12345,"connect_us":12000}"#,
            "tcpmon,agent=attic.1,target=web,group=shop up=1i,us=12345i,connect_us=12000i 1763819999123000000\n",
        ),
        (
            r#"{"seq":8,"at":1763820003456,"target":"w.2","ok":false,"us":3000121,"why":"timeout","text":"x y=\"z\""}"#,
            "tcpmon,agent=attic.1,target=w.2 up=0i,us=3000121i,why=\"timeout\" 1763820002456000000\n",
        ),
        (
            r#"{"seq":9,"at":2000,"target":"old","ok":true,"us":1}"#,
            "tcpmon,agent=attic.1,target=web,group=shop up=1i,us=1i 1000000000\n",
        ),
        (r#"{"seq":9,"at":1,"target":"db","ok":true,"us":1}"#, ""),
        (
            r#"{"seq":9,"at":1,"target":"web","ok":false,"us":0,"why":"local","text":"waiting for the first heartbeat"}"#,
            "",
        ),
        (r#"{"seq":9,"at":1,"event":"ended","target":"web","address":"h:1"}"#, ""),
    ] {
        let count = u64::from(!expected.is_empty());
        assert_eq!(lines(&with_checksum(record)), (expected.to_string(), count));
    }
}
