//! Tests that webhook bodies match the documentation and that untrusted text is escaped. The golden
//! files are in `tests/data/alerts`.

use std::fs;
use std::path::PathBuf;

use super::*;
use crate::base::json::{Value, parse, quote};
use crate::model::alert::PLACEHOLDERS;
use crate::net::delivery::examples::{ALIVE, AWAY, DOWN, HOSTILE, MISSED, UP, example, message};

fn posted(message: &Notification, form: &PayloadFormat) -> WebhookRequest {
    let url = "http://10.0.0.2:8080/ops?chat_id=-1001&parse_mode=HTML&routing_key=01234567890123456789012345678901";
    build_requests(message, &url.parse().unwrap(), form).remove(0)
}

/// A message of one event with this text.
fn message_with_text(text: &str) -> Notification {
    message(&[&format!(
        r#"{{"kind":"down","target":"web","state":"down","was":"up","since":1764037800000,"text":{},"agents":[]}}"#,
        quote(text)
    )])
}

/// A field of a JSON object, by the keys that lead to it. `0` is the first item of a list.
fn at<'a>(value: &Value<'a>, path: &str) -> Value<'a> {
    path.split('.').fold(*value, |value, key| match value.array() {
        Some(items) => items[key.parse::<usize>().unwrap()],
        None => value.get(key).unwrap_or_else(|| panic!("{path} in {value:?}")),
    })
}

/// A text of 1 to `max` UTF-16 units.
fn text_at(value: &Value<'_>, path: &str, max: usize) -> String {
    let text = at(value, path).str().unwrap_or_else(|| panic!("{path}: not a text")).into_owned();
    let len = text.encode_utf16().count();
    assert!((1..=max).contains(&len), "{path}: {len}");
    text
}

/// Fails unless a request is as the service's documents want it. Returns the text that people see.
fn checked(form: &PayloadFormat, post: &WebhookRequest) -> String {
    assert_eq!(post.content_type, JSON);
    let body = parse(post.body.as_bytes()).expect(&post.body);
    match form {
        PayloadFormat::Slack => {
            let text = text_at(&body, "text", 4_000);
            assert!(text.split('&').skip(1).all(|part| part.starts_with('\u{200b}')), "{text}");
            assert!(!text.contains(['<', '>']), "{text}");
            assert_eq!(at(&body, "mrkdwn").bool(), Some(false));
            text.replace('‹', "<").replace('›', ">").replace("&\u{200b}", "&")
        }
        PayloadFormat::Discord => {
            let text = text_at(&body, "content", 2_000);
            let mut text = text.chars();
            assert_eq!(at(&body, "allowed_mentions.parse").array(), Some(Vec::new()));
            assert_eq!(at(&body, "flags").u64(), Some(1 << 2));
            let mut shown = String::new();
            while let Some(char) = text.next() {
                assert!(!"*_~`|<[".contains(char), "{shown}{char}");
                shown.push(if char == '\\' { text.next().unwrap() } else { char });
            }
            shown
        }
        PayloadFormat::Teams => {
            assert!(post.body.len() <= 28 * 1024, "{}", post.body.len());
            assert_eq!(text_at(&body, "type", 9), "message");
            let card = "application/vnd.microsoft.card.adaptive";
            assert_eq!(text_at(&body, "attachments.0.contentType", 99), card);
            assert_eq!(text_at(&body, "attachments.0.content.type", 99), "AdaptiveCard");
            assert_eq!(text_at(&body, "attachments.0.content.version", 9), "1.2");
            let lines = at(&body, "attachments.0.content.body").array().unwrap();
            let line = |line| {
                assert_eq!(text_at(line, "type", 99), "RichTextBlock");
                assert_eq!(text_at(line, "inlines.0.type", 99), "TextRun");
                let text = text_at(line, "inlines.0.text", 4_000);
                assert!(!text.contains('\n'));
                text
            };
            lines.iter().map(line).collect::<Vec<_>>().join("\n")
        }
        PayloadFormat::Telegram => {
            assert_eq!(post.url.to_string(), "http://10.0.0.2:8080/ops");
            assert!(post.body.contains(r#""chat_id":-1001,"#), "{}", post.body);
            assert!(body.get("parse_mode").is_none());
            text_at(&body, "text", 4_096)
        }
        PayloadFormat::PagerDuty => {
            assert_eq!(post.url.to_string(), "http://10.0.0.2:8080/ops");
            assert_eq!(text_at(&body, "routing_key", 32).len(), 32);
            assert!(["trigger", "resolve"].contains(&&*text_at(&body, "event_action", 9)));
            text_at(&body, "dedup_key", 255);
            text_at(&body, "payload.source", 255);
            let severities = ["critical", "error", "warning", "info"];
            assert!(severities.contains(&&*text_at(&body, "payload.severity", 9)));
            text_at(&body, "payload.summary", 1_024)
        }
        PayloadFormat::Alertmanager => {
            let alerts = body.array().unwrap();
            for alert in &alerts {
                text_at(alert, "labels.alertname", 99);
                let labels = at(alert, "labels").object().unwrap();
                assert!(
                    labels.iter().all(|label| label.value.str().is_some_and(|v| !v.is_empty()))
                );
                let [from, until] = ["startsAt", "endsAt"].map(|key| text_at(alert, key, 24));
                assert!(from <= until && from.ends_with('Z') && until.ends_with('Z'));
            }
            text_at(&alerts[0], "annotations.summary", 99_999)
        }
        _ => panic!("no documents of {form}"),
    }
}

const SERVICES: [PayloadFormat; 6] = [
    PayloadFormat::Slack,
    PayloadFormat::Discord,
    PayloadFormat::Teams,
    PayloadFormat::Telegram,
    PayloadFormat::PagerDuty,
    PayloadFormat::Alertmanager,
];

#[test]
fn every_request_is_as_the_service_documents_it() {
    for form in SERVICES {
        for text in [
            r#"say "hello" \o/ 'x' {"a":[1]}"#,
            "first\r\nsecond\u{2028}third",
            "🦀 down 👨‍👩‍👧 水",
            "\u{0}\u{1b}[2J\u{7f}\u{202e}",
            "*a* _b_ ~c~ `d` ||e|| # f & <b> ```g```",
        ] {
            let shown = checked(&form, &posted(&message_with_text(text), &form));
            assert!(shown.ends_with(&*text::escape(text)), "{form}: {shown}");
        }
        for letter in ["x", "🦀", "水", "&", "\"", "*", "@"] {
            let shown = checked(&form, &posted(&message_with_text(&letter.repeat(10_000)), &form));
            let is_whole = form == PayloadFormat::Alertmanager;
            assert!(is_whole || shown.ends_with('…'), "{form}: {letter}");
        }
        let short = UP.replace("mail up from all 2 agents after 15m", "a up after 5s");
        for event in [DOWN, &short] {
            checked(&form, &posted(&message(&vec![event; 500]), &form));
        }
    }
}

#[test]
fn nothing_from_outside_mentions_anybody_or_makes_a_link() {
    let text = "@channel @everyone @here <!channel> <@U1> <@&2> [x](http://h/) ![y](https://h/) <http://h|z>";
    for form in [
        PayloadFormat::Slack,
        PayloadFormat::Discord,
        PayloadFormat::Teams,
        PayloadFormat::Telegram,
    ] {
        let shown = checked(&form, &posted(&message_with_text(text), &form));
        for live in ["@channel", "@everyone", "@here", "@U1", "http://", "https://", "]("] {
            assert!(!shown.contains(live), "{form}: {live} in {shown}");
        }
        assert!(shown.replace('\u{200b}', "").ends_with(text), "{form}: {shown}");
    }
}

#[test]
fn an_incident_is_closed_by_the_end_of_its_problem() {
    let up = DOWN.replace(r#""state":"down","was":"up""#, r#""state":"up","was":"down""#);
    let up = up.replace(r#""kind":"down""#, r#""kind":"up""#);
    let past = up.replace(r#""kind":"up""#, r#""kind":"down""#);
    let url = "http://h/v2/enqueue?routing_key=x".parse().unwrap();
    let pages = |events: &[&str]| -> Vec<(String, String)> {
        let posts = build_requests(&message(events), &url, &PayloadFormat::PagerDuty);
        let bodies = posts.iter().map(|post| parse(post.body.as_bytes()).unwrap());
        let text = |body: &Value<'_>, key| text_at(body, key, 255);
        bodies.map(|body| (text(&body, "event_action"), text(&body, "dedup_key"))).collect()
    };
    let page = |action: &str, key: &str| (action.to_string(), key.to_string());
    let both = [page("trigger", "hq/target/db"), page("trigger", "hq/agent/shed")];
    assert_eq!(pages(&[DOWN, AWAY]), both);
    assert_eq!(pages(&[&up]), [page("resolve", "hq/target/db")]);
    assert_eq!(pages(&[DOWN, &past]), [page("trigger", "hq/target/db")]);
    assert_eq!(pages(&[&past]), []);

    let alert = |message: &Notification| posted(message, &PayloadFormat::Alertmanager).body;
    let labels = r#""labels":{"alertname":"tcpmon","manager":"hq","target":"db"}"#;
    // It was sent at 02:30:10.
    for (event, times) in [
        (DOWN, r#""startsAt":"2025-11-25T02:30:00.000Z","endsAt":"2025-11-25T03:30:10.000Z""#),
        (&up, r#""startsAt":"2025-11-25T02:30:00.000Z","endsAt":"2025-11-25T02:30:00.000Z""#),
    ] {
        let body = alert(&message(&[event]));
        assert!(body.contains(labels) && body.contains(times), "{body}");
    }
    assert_eq!(alert(&message(&[&past])), "[]");
    // A test is seen, too.
    let test = Notification { test: true, ..message(&[&up]) };
    assert!(alert(&test).contains(r#""endsAt":"2025-11-25T02:40:10.000Z""#));
    assert!(posted(&test, &PayloadFormat::PagerDuty).body.contains("trigger"));
}

/// For Alertmanager, a watchdog is an alert that always fires, under this name.
#[test]
fn a_manager_is_named_once_and_alive_is_a_watchdog() {
    for (event, expected) in [
        (
            ALIVE,
            r#"[{"labels":{"alertname":"Watchdog","manager":"hq"},"annotations":{"summary":"manager hq is alive"},"startsAt":"2025-11-25T02:30:10.000Z","endsAt":"2025-11-25T02:40:10.000Z"}]"#,
        ),
        (
            MISSED,
            r#"[{"labels":{"alertname":"tcpmon","manager":"hq"},"annotations":{"summary":"manager hq is away for 5m, says attic"},"startsAt":"2025-11-25T02:25:10.000Z","endsAt":"2025-12-25T02:30:10.000Z"}]"#,
        ),
    ] {
        assert_eq!(posted(&message(&[event]), &PayloadFormat::Alertmanager).body, expected);
    }
}

#[test]
fn a_webhooks_host_tells_its_form() {
    for (url, form) in [
        ("https://ntfy.sh/topic", PayloadFormat::Ntfy),
        ("https://ntfy.example.org/topic", PayloadFormat::Ntfy),
        ("https://hooks.slack.com/services/T/B/x", PayloadFormat::Slack),
        ("https://discord.com/api/webhooks/1/x", PayloadFormat::Discord),
        ("https://api.telegram.org/bot1:x/sendMessage?chat_id=1", PayloadFormat::Telegram),
        ("https://events.eu.pagerduty.com/v2/enqueue?routing_key=x", PayloadFormat::PagerDuty),
        ("https://hc-ping.com/ntfy", PayloadFormat::Json),
    ] {
        assert_eq!(PayloadFormat::detect(&url.parse().unwrap()), form, "{url}");
    }
}

fn template(text: &str) -> PayloadFormat {
    PayloadFormat::Template(text.to_string())
}

#[test]
fn bodies_are_as_documented() {
    let custom = r#"{"title":"{{subject}}","body":"{{text}}","tcpmon":{{json}}}"#;
    for (file, form) in [
        ("json.json", PayloadFormat::Json),
        ("slack.json", PayloadFormat::Slack),
        ("ntfy.json", PayloadFormat::Ntfy),
        ("discord.json", PayloadFormat::Discord),
        ("teams.json", PayloadFormat::Teams),
        ("telegram.json", PayloadFormat::Telegram),
        ("pagerduty.json", PayloadFormat::PagerDuty),
        ("alertmanager.json", PayloadFormat::Alertmanager),
        ("template.json", template(custom)),
    ] {
        let post = posted(&example(), &form);
        golden(file, &post.body);
        assert_eq!(post.content_type, JSON, "{file}");
        let is_shown = form != PayloadFormat::Json || documented().contains(&post.body);
        assert!(is_shown, "{file} is not what docs/reference.md shows");
    }
}

#[test]
fn text_from_outside_is_escaped_in_every_form() {
    let message = message(&[HOSTILE]);
    let json_template = template(r#"{"a":"{{text}}","b":{{json}}}"#);
    for form in [PayloadFormat::Json, PayloadFormat::Slack, PayloadFormat::Ntfy, json_template] {
        let post = posted(&message, &form);
        assert_eq!(post.body, text::escape(&post.body), "{form:?}");
        parse(post.body.as_bytes()).expect(&post.body);
    }
    let plain = r#"banner \x1b[2J<b>"$(id)"&\x0d\x0a\x00\u{202e}ok\"#;
    let of = |form, key: &str| {
        let body = posted(&message, &form).body;
        parse(body.as_bytes()).unwrap().get(key).unwrap().str().unwrap().to_string()
    };
    assert_eq!(of(PayloadFormat::Ntfy, "message"), plain);
    let chat = plain.replace('<', "‹").replace('>', "›").replace('&', "&\u{200b}");
    assert_eq!(of(PayloadFormat::Slack, "text"), format!("hq: web slow\n{chat}"));
    assert_eq!(of(template(r#"{"a":"{{text}}"}"#), "a"), plain);
    assert_eq!(posted(&message, &template("{{text}}")).body, plain);
}

#[test]
fn templates_are_filled() {
    let message = example();
    let whole = message.json();
    for (text, expected) in [
        ("", ""),
        ("plain", "plain"),
        ("{{target}} is {{state}}, was {{was}}", "db is down, was up"),
        ("{{id}} {{alert}} {{manager}}", "8f3a52c10e6d4b97 ops hq"),
        (
            "{{kind}}: {{why}} since {{since}} ({{count}})",
            "down: refused since 2025-11-25T02:30:00.000Z (2)",
        ),
        ("{{subject}}", "db down; mail up"),
        ("{{json}}", &whole),
        ("{{nothing}} {{target", "{{nothing}} {{target"),
        ("{{{{target}}}}", "{{db}}"),
        ("{{ target }} {target} }}", "{{ target }} {target} }}"),
        (" [\"{{target}}\"]", " [\"db\"]"),
        (r#"{"a":{"b":"{{target}}"}}"#, r#"{"a":{"b":"db"}}"#),
        (r#"{"a":{{count}}}"#, r#"{"a":2}"#),
        (r#"{"a":{{json}}}"#, &format!(r#"{{"a":{whole}}}"#)),
    ] {
        assert_eq!(posted(&message, &template(text)).body, expected, "{text}");
    }
    let escaped = posted(&message, &template(r#"["{{text}}"]"#)).body;
    assert!(escaped.contains("refused\\nmail"), "{escaped}");
    for (text, content_type) in [
        ("{\"a\":1}", JSON),
        ("\n [1]", JSON),
        ("{{json}}", TEXT),
        ("{{subject}}", TEXT),
        ("", TEXT),
        ("x{", TEXT),
    ] {
        let post = posted(&message, &template(text));
        assert_eq!(post.content_type, content_type, "{text}");
    }
}

#[test]
fn every_placeholder_has_a_value() {
    for name in PLACEHOLDERS {
        assert!(value(&example(), name).is_some_and(|v| !v.is_empty()), "{name}");
    }
    assert_eq!(value(&example(), "address"), None);
}

#[test]
fn an_ntfy_topic_is_the_last_part_of_the_path() {
    for (target, root, name) in [
        ("/ops", "/", "ops"),
        ("/ops/", "/", "ops"),
        ("/a/ops", "/a/", "ops"),
        ("/ops?auth=x/y", "/?auth=x/y", "ops"),
        ("/", "/", ""),
    ] {
        let expected = (root.to_string(), name.to_string());
        assert_eq!(topic(target), expected, "{target}");
    }
    let url = "http://10.0.0.2:8080/ops".parse().unwrap();
    for (form, expected) in [
        (PayloadFormat::Ntfy, "http://10.0.0.2:8080/"),
        (PayloadFormat::Slack, "http://10.0.0.2:8080/ops"),
    ] {
        assert_eq!(build_requests(&example(), &url, &form)[0].url.to_string(), expected);
    }
}

#[test]
fn ntfy_messages_have_a_priority_and_a_size_limit() {
    let many = vec![DOWN; 500];
    for (events, priority, tag) in [
        (vec![DOWN, UP], 4, "red_circle"),
        (vec![UP], 2, "green_circle"),
        (vec![AWAY, UP], 3, "warning"),
        (vec![HOSTILE], 3, "warning"),
        (many, 4, "red_circle"),
    ] {
        let body = posted(&message(&events), &PayloadFormat::Ntfy).body;
        let value = parse(body.as_bytes()).unwrap();
        assert_eq!(value.get("priority").unwrap().u64(), Some(priority));
        let tags = value.get("tags").unwrap().array().unwrap();
        assert_eq!((tags[0].str().as_deref(), tags.len()), (Some(tag), 1));
        assert!(value.get("message").unwrap().str().unwrap().len() <= 4096);
        assert!(body.len() <= 2 * 4096);
    }
}

/// Compares with a golden file in `tests/data/alerts`; `TCPMON_BLESS=1` rewrites it.
pub fn golden(file: &str, text: &str) {
    let path = root().join("tests/data/alerts").join(file);
    if std::env::var_os("TCPMON_BLESS").is_some() {
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(&path, format!("{text}\n")).unwrap();
    }
    let expected = fs::read_to_string(&path).unwrap_or_default();
    assert!(format!("{text}\n") == expected, "{file} differs; it is now:\n{text}");
}

pub fn root() -> PathBuf {
    env!("CARGO_MANIFEST_DIR").into()
}

/// The JSON examples in the documentation, without the space between tokens.
pub fn documented() -> Vec<String> {
    let docs = fs::read_to_string(root().join("docs/reference.md")).unwrap();
    let blocks = docs.split("```json\n").skip(1);
    let blocks = blocks.map(|block| block.split("\n```").next().unwrap_or_default());
    blocks.map(compact).collect()
}

fn compact(json: &str) -> String {
    let (mut quoted, mut escaped) = (false, false);
    let mut out = String::new();
    for char in json.chars() {
        if !quoted && char.is_whitespace() {
            continue;
        }
        quoted ^= char == '"' && !escaped;
        escaped = char == '\\' && !escaped;
        out.push(char);
    }
    out
}
