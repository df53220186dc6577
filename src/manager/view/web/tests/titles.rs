//! Tests how the pages show titles and paused targets.

use super::*;

fn page_with_titles(path: &str) -> String {
    let targets = r#"{"name":"till","address":"h:1","title":"Kasse <b>Süd</b> & Co"},
        {"name":"laptop","address":"h:2","title":"厨房","paused":true}"#;
    page_of_targets(targets, path)
}

fn page_of_targets(targets: &str, path: &str) -> String {
    let _time = time::start(1);
    time::set_wall_at_zero(NOW.0 as i64);
    let dir = tempfile::tempdir().unwrap();
    let agents = r#"[{"name":"attic","address":"127.0.0.1:1"}]"#;
    let fleet = format!(r#"{{"agents":{agents},"targets":[{targets}]}}"#);
    let file = dir.path().join("fleet.json");
    files::replace(&file, fleet.as_bytes()).unwrap();
    let options =
        ManagerOptions { key_rule: KeyRule::Waived, ..ManagerOptions::of_test(dir.path()) };
    let core = Core::assemble(options, None).unwrap();
    core.load(&file).unwrap();
    look(&core, &Trends::of(&core), path)
}

#[test]
fn a_title_is_shown_as_text_and_links_keep_the_name() {
    for (path, expected) in [
        ("/", "href=\"target/till\">Kasse &lt;b&gt;Süd&lt;/b&gt; &amp; Co</a>"),
        ("/target/till", "<title>Kasse &lt;b&gt;Süd&lt;/b&gt; &amp; Co is not measured"),
        ("/?q=kasse", "href=\"target/till\""),
    ] {
        let page = page_with_titles(path);
        assert!(page.contains(expected) && !page.contains("<b>Süd"), "{path}: {page}");
    }
}

#[test]
fn a_paused_target_is_called_paused() {
    for (path, expected) in
        [("/", "<b>Paused</b>"), ("/", "1 paused"), ("/target/laptop", "厨房 is paused")]
    {
        let page = page_with_titles(path);
        assert!(page.contains(expected) && !page.contains("<b>Silenced"), "{path}: {page}");
    }
}

#[test]
fn a_target_without_alerts_is_not_called_silenced() {
    for (path, expected) in [("/", "<b>Not measured</b>"), ("/target/tv", "alerts are off")] {
        let page = page_of_targets(r#"{"name":"tv","address":"h:3","alerts":false}"#, path);
        assert!(page.contains(expected) && !page.contains(" silenced<"), "{path}: {page}");
    }
}
