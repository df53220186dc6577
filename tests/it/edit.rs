//! Tests the commands that edit the fleet file while a manager is running.

use std::fs;

use super::support::{Finished, Running, Site, program, run, until};

fn command(site: &Site, words: &[&str]) -> Finished {
    run(&mut site.reading_command(words))
}

/// Writes a fleet file in which the manager probes the target `t0` itself.
fn write_fleet(site: &Site) {
    let fleet =
        format!(r#"{{"defaults":{{"interval":"100ms"}},"targets":["t0 {}"]}}"#, site.ports[0]);
    fs::write(site.path("fleet.json"), fleet).unwrap();
}

fn serve(site: &Site, options: &[&str]) -> Running {
    write_fleet(site);
    let mut manager = site.serve(options);
    manager.stderr.line("monitoring ");
    manager
}

#[test]
fn an_edit_is_in_effect_when_the_command_returns() {
    let site = Site::new(2);
    let _manager = serve(&site, &[]);
    site.grows("local", 3);
    let address = site.ports[1].to_string();
    command(&site, &["set", "t0", "name=web", &format!("address={address}")])
        .code(0)
        .stdout_has("web: name = web (was t0)\n")
        .stdout_has("saved, and applied by the manager");
    command(&site, &["status", "web", "--json"]).code(0).stdout_has(&address);
    // The target has one history, although both its name and its address have changed.
    let report = site.reading(&["report", "--json"]);
    assert!(report.contains(r#""name":"web""#) && !report.contains(r#""name":"t0""#), "{report}");

    command(&site, &["remove", "web"]).code(0);
    command(&site, &["status", "web", "--check"]).code(1);
}

#[test]
fn a_target_without_tls_promises_no_check_of_its_certificate() {
    let site = Site::new(1);
    let _manager = serve(&site, &[]);
    for (setting, has_tls) in [("cert_days=30", false), ("tls=true", true)] {
        let done = command(&site, &["set", "t0", setting]);
        assert_eq!(done.code(0).stdout.contains("only with tls"), !has_tls, "{}", done.stdout);
        let status = site.reading(&["status", "t0"]);
        assert_eq!(status.contains("\ncert_days "), has_tls, "{status}");
    }
}

#[test]
fn a_removal_can_be_undone_until_the_next_edit() {
    let site = Site::new(1);
    let _manager = serve(&site, &[]);
    let copy = site.path("manager/fleet.previous");
    command(&site, &["add", "job=heartbeat:1d"]).code(0);
    let before = fs::read(site.path("fleet.json")).unwrap();
    command(&site, &["remove", "*"])
        .code(0)
        .stdout_has("t0, job removed")
        .stdout_has("revoked the URL of job\n")
        .stdout_has("fleet.previous")
        .stdout_has("can't restore");
    command(&site, &["reload", "--json"]).code(0).stdout_has(r#""applied":true"#);
    assert_eq!(fs::read(&copy).unwrap(), before);
    #[cfg(unix)]
    assert_eq!(std::os::unix::fs::MetadataExt::mode(&copy.metadata().unwrap()) & 0o077, 0);

    command(&site, &["add", "job=heartbeat:1d"]).code(0);
    assert!(!copy.exists());
}

#[test]
fn likely_mistakes_get_a_pointer() {
    let site = Site::new(1);
    let _manager = serve(&site, &["--listen", "127.0.0.1:0"]);
    for (name, group, is_warned) in
        [("a", "shop1", false), ("b", "shop2", false), ("c", "shop1", false), ("d", "sohp1", true)]
    {
        let added = command(&site, &["add", &format!("{name}=heartbeat:1d"), "--group", group]);
        assert_eq!(added.stdout.contains("did you mean shop1?"), is_warned, "{}", added.stdout);
    }
    for (word, hint) in [("ls", "status"), ("rm", "remove"), ("logs", "stderr"), ("stop", "pause")]
    {
        run(program("tcpmon-manager").arg(word)).code(2).stderr_has(hint);
    }
    command(&site, &["invite", "pi", "--config", "other.json"]).code(1).stderr_has("manager uses");
}

#[test]
fn an_edit_that_the_manager_rejects_is_undone() {
    let site = Site::new(1);
    let _manager = serve(&site, &[]);
    let before = fs::read(site.path("fleet.json")).unwrap();
    let address = format!("address={}", site.ports[0]);
    command(&site, &["set", "agent:pi", &address, "key_file=missing.key"])
        .code(1)
        .stderr_has("missing.key")
        .stderr_has("nothing was changed");
    assert_eq!(fs::read(site.path("fleet.json")).unwrap(), before);

    // An edit is kept if the manager rejects the file with or without it.
    let broken = format!(
        r#"{{"agents":[{{"name":"pi","dials_in":true,"key_file":"missing.key"}}],"targets":["t0 {}"]}}"#,
        site.ports[0]
    );
    fs::write(site.path("fleet.json"), broken).unwrap();
    command(&site, &["set", "t0", "slow=1s"]).code(1).stderr_has("the edit was saved, but");
    command(&site, &["set", "agent:pi", "key_file="]).code(0);
    command(&site, &["set", "t0"]).code(0).stdout_has("  slow = 1s\n");
}

#[test]
fn json_output_says_whether_anything_has_changed() {
    let site = Site::new(1);
    let _manager = serve(&site, &["--http", "127.0.0.1:0"]);
    for (line, expected) in [
        ("add job=heartbeat:1d --set grace=1h", r#""added":true,"url":"http://127.0.0.1:"#),
        (
            "set job title=Backup",
            r#""changes":[{"entry":"job","key":"title","old":null,"new":"Backup"}]"#,
        ),
        ("pause job", r#""key":"paused","old":null,"new":"true""#),
        ("resume job", r#""key":"paused","old":"true","new":null"#),
        ("maintenance job Sun 02:00-03:00", r#""entry":"window:1","settings":{"targets":"job""#),
        ("maintenance job none", r#""removed":1,"windows":[]"#),
    ] {
        let words: Vec<&str> = line.split(' ').chain(["--json"]).collect();
        command(&site, &words).code(0).stdout_has(r#"{"changed":true,"#).stdout_has(expected);
        command(&site, &words).code(0).stdout_has(r#"{"changed":false,"#);
    }
    command(&site, &["add", "job=heartbeat:1d", "--set", "grace=2h"])
        .code(1)
        .stderr_has("job already exists, with other settings");
    command(&site, &["remove", "job", "--json"]).code(0).stdout_has(r#""removed":["job"]"#);
}

#[test]
fn a_new_window_that_has_already_ended_draws_a_warning() {
    let site = Site::new(1);
    write_fleet(&site);
    for (end, has_ended) in [("2020-01-02T00:00", true), ("2099-01-01T00:00", false)] {
        let added = command(&site, &["maintenance", "*", "2020-01-01T00:00", end]);
        assert_eq!(added.code(0).stdout.contains("has already ended"), has_ended, "{end}");
    }
}

#[test]
fn commands_work_at_both_prompts_of_the_menu() {
    let site = Site::new(1);
    write_fleet(&site);
    let mut command = program("tcpmon-manager");
    command.arg("--config").arg(site.path("fleet.json")).arg("--data").arg(site.path("manager"));
    let mut menu = Running::start(command.args(["--listen", "127.0.0.1:0"]));
    for (line, expected) in [
        ("silence t0 --note 'new cable'", "t0"),
        ("invite pi --group shop", "tcpmon-agent join 'tcpmon:"),
        ("validate", "fleet.json: ok"),
        ("2", "Type ? for help."),
        ("tcpmon-manager silence", "new cable"),
        ("report --json", r#""unobserved_ms""#),
        ("t0", "Settings of t0"),
        ("status t0 --json", r#""name":"t0""#),
        ("set group:shop", "agents = pi"),
    ] {
        menu.send(line);
        menu.stdout.line_where(expected, |said| said.contains(expected) && !said.contains("> "));
    }
    menu.finish().code(0);
}

#[test]
fn a_forgotten_agent_leaves_only_what_other_targets_need() {
    let site = Site::new(1);
    let (_agent, address) = site.agent("pi", "127.0.0.1:0");
    let port = site.ports[0];
    let fleet = format!(
        r#"{{"agents":[{{"name":"pi","address":"{address}"}}],"local":true,"defaults":{{"interval":"100ms"}},
            "groups":[{{"name":"shop","agents":["pi"]}}],
            "targets":[{{"name":"till","address":"{port}","group":"shop"}},
                       {{"name":"web","address":"{port}","agents":["pi","local"]}}]}}"#
    );
    fs::write(site.path("fleet.json"), fleet).unwrap();
    let mut manager = site.serve(&[]);
    site.grows("pi", 10);
    // The manager saves an agent's state when it connects.
    manager.kill();
    let _manager = site.serve(&[]);
    site.grows("pi", 10);
    let state = || fs::read_to_string(site.path("manager/agents/pi.json")).unwrap();
    until("the target's state is saved", || state().contains("till").then_some(()));
    command(&site, &["remove", "group:shop", "--with-data"]).code(0).stdout_has("agents' clocks");
    assert!(!state().contains("till"), "{}", state());
    let report = site.reading(&["report"]);
    assert!(!report.lines().any(|line| line.starts_with("pi ")), "{report}");
}

#[test]
#[ignore = "make suite NAME=programs"]
fn concurrent_edits_lose_nothing_even_if_some_are_killed() {
    let site = Site::new(1);
    write_fleet(&site);
    // Earlier releases leave such a lock when they are killed.
    for leftover in [".fleet.json.lock", ".fleet.json.0123456789abcdef.tmp"] {
        fs::write(site.path(leftover), "").unwrap();
    }
    let add = |index: usize| {
        let target = format!("new{index}=http://me:secret@127.0.0.1:{}/", 100 + index);
        Running::start(&mut site.reading_command(&["add", &target]))
    };
    let mut edits: Vec<(usize, Running)> = (0..50).map(|index| (index, add(index))).collect();
    let mut saved = Vec::new();
    while let Some((index, mut edit)) = edits.pop() {
        if index % 4 == 0 {
            edit.kill();
        } else {
            edit.finish().code(0);
            saved.push(index);
        }
    }
    add(50).finish().code(0);

    let fleet = fs::read_to_string(site.path("fleet.json")).unwrap();
    for index in saved {
        assert!(fleet.contains(&format!("\"new{index}\"")), "new{index} is missing from {fleet}");
    }
    for entry in fs::read_dir(site.path("")).unwrap() {
        let name = entry.unwrap().file_name();
        assert!(!name.to_string_lossy().starts_with(".fleet.json"), "{name:?}");
    }
}

#[test]
fn add_does_not_replace_a_file_that_another_manager_has_long_missed() {
    let site = Site::new(1);
    let _manager = serve(&site, &[]);
    let marker = site.path(".fleet.json.missing");
    fs::rename(site.path("fleet.json"), site.path("moved.json")).unwrap();
    let file = until("the marker", || fs::File::options().write(true).open(&marker).ok());
    file.set_modified(std::time::UNIX_EPOCH + std::time::Duration::from_secs(1)).unwrap();

    let mut add = program("tcpmon-manager");
    add.args(["add", "job=heartbeat:1d", "--config"]).arg(site.path("fleet.json"));
    run(add.arg("--data").arg(site.path("other"))).code(1).stderr_has("fleet.copy");
    assert!(!site.path("fleet.json").exists());

    fs::rename(site.path("moved.json"), site.path("fleet.json")).unwrap();
    command(&site, &["reload"]).code(0);
    assert!(!marker.exists());
}

#[test]
fn removing_a_target_that_has_never_been_up_mentions_its_data() {
    let site = Site::new(1);
    let _manager = serve(&site, &[]);
    site.reading_until(&["status", "t0", "--json"], r#""state":"up""#);
    command(&site, &["add", "typo=127.0.0.1:1"]).code(0);
    site.reading_until(&["status", "--json", "typo"], r#""state":"down""#);
    command(&site, &["remove", "typo"]).code(0).stdout_has("remove typo --with-data");
    assert!(!command(&site, &["remove", "t0"]).code(0).stdout.contains("--with-data"));
}

#[test]
fn a_webhook_has_the_format_of_its_service_unless_another_was_chosen() {
    // No manager runs, so nothing is sent.
    let site = Site::new(1);
    write_fleet(&site);
    fs::write(site.path("phone.url"), "https://ntfy.sh/a\n").unwrap();
    let mail = "webhook= smtp=smtp://127.0.0.1:1 from=a@example.org to=b@example.org";
    for (settings, body, hint) in [
        ("a webhook=https://ntfy.sh/${TOPIC}", "ntfy", ""),
        ("a webhook=https://ntfy.sh/other", "ntfy", ""),
        ("a webhook=https://api.telegram.org/bot1/sendMessage?chat_id=1", "telegram", ""),
        ("a webhook=https://discord.com/api/webhooks/1/a", "discord", ""),
        ("a webhook=https://discord.com/api/webhooks/1/a/slack", "slack", ""),
        ("a webhook= webhook_file=phone.url", "ntfy", ""),
        ("a webhook=https://push.lan/a", "ntfy", "keeps the format ntfy"),
        ("a webhook=https://push.lan/b", "ntfy", ""),
        ("a webhook=https://hooks.slack.com/a", "slack", ""),
        (&format!("a {mail}"), "", ""),
        ("a smtp= from= to= webhook=https://gotify.lan/message", "gotify", ""),
        ("e webhook=https://api.pushover.net/1/messages.json?token=t&user=u", "pushover", ""),
        ("b webhook=https://ntfy.sh/a body=json", "json", ""),
        ("b webhook=https://ntfy.sh/b", "json", "set alert:b body=ntfy"),
        ("b webhook=https://hooks.slack.com/b", "json", "set alert:b body=slack"),
        (r#"h webhook=https://ntfy.sh/h body={"a":"{{text}}"}"#, "***", ""),
        ("h webhook=https://hooks.slack.com/h", "***", "keeps its template"),
        ("c webhook=https://slack-bridge.lan/", "", "gets the format json"),
        ("c webhook=https://slack-bridge.lan/message?token=t", "", ""),
        ("c webhook=https://ntfy.sh/c", "ntfy", ""),
        ("f webhook=http://127.0.0.1:9/message?token=t", "gotify", ""),
        ("g webhook=http://127.0.0.1:9/a", "", "gotify, pushover or a template, run: "),
        ("d webhook=https://events.pagerduty.com/a", "", "/v2/enqueue is missing"),
    ] {
        let line = format!("set alert:{settings}");
        let words: Vec<&str> = line.split(' ').collect();
        let said = command(&site, &words).code(0).stdout.clone();
        assert!(
            said.contains(hint)
                && (said.contains("format") || said.contains("template")) != hint.is_empty(),
            "{line}: {said}"
        );
        let listed = command(&site, &words[..2]).stdout;
        assert_eq!(
            listed.contains(&format!("body = {body}")),
            !body.is_empty(),
            "{line}: {listed}"
        );
    }
}

#[test]
fn secret_headers_stay_behind_when_a_webhook_moves_to_another_host() {
    let site = Site::new(1);
    for (settings, kept) in [
        ("webhook=https://old.lan/b", "Accept Authorization X-Key"),
        ("webhook=${URL}", "Accept Authorization X-Key"),
        ("webhook=https://new.lan/a", "Accept"),
        ("webhook=https://hooks.slack.com/a body=slack", "Accept"),
        ("webhook=https://new.lan/a headers.authorization=new", "Accept authorization"),
    ] {
        site.write_fleet(
            r#"{"alerts": [{"name": "a", "webhook": "https://old.lan/a",
                "headers": {"Accept": "*/*", "Authorization": "old", "X-Key": "${KEY}"}}]}"#,
        );
        let words: Vec<&str> = ["set", "alert:a"].into_iter().chain(settings.split(' ')).collect();
        let said = command(&site, &words).code(0).stdout.clone();
        assert_eq!(said.contains("set them again"), !kept.contains("X-Key"), "{said}");
        let listed = command(&site, &words[..2]).stdout;
        let names = listed.split_whitespace().filter_map(|word| word.strip_prefix("headers."));
        assert_eq!(names.collect::<Vec<_>>().join(" "), kept, "{settings}");
    }
}

#[test]
fn an_edit_names_the_groups_with_a_token_that_it_makes_public() {
    let site = Site::new(1);
    site.write_fleet(
        r#"{"groups": [{"name": "bank", "token_file": "a"}, {"name": "shop", "token_file": "b"}],
            "targets": ["web h:1", {"name": "till", "address": "h:2", "group": "shop"}]}"#,
    );
    for (line, public) in [
        ("set --fleet page.hide=web", Some("bank, shop")),
        ("set web title=Web", None),
        ("set --fleet page.hide=t*", Some("bank")),
        ("set --fleet page.hide=group:*", None),
        ("set --fleet page.hide=[]", Some("bank, shop")),
        ("set group:firm token_file=firm.token", Some("firm")),
        ("set --fleet page.hide=", None),
        ("set group:club token_file=club.token", None),
        ("set group:shop token_file=", Some("shop")),
    ] {
        let words: Vec<&str> = line.split(' ').collect();
        let said = command(&site, &words).code(0).stdout.clone();
        let named = said.split_once("see the targets of ").and_then(|(_, it)| it.split(';').next());
        assert_eq!(named, public, "{line}: {said}");
    }
}

#[test]
fn status_takes_only_the_file_of_the_running_manager() {
    let site = Site::new(1);
    let _manager = serve(&site, &[]);
    let status = |file: &str| {
        let path = site.path(file);
        command(&site, &["status", "--config", path.to_str().unwrap()])
    };
    status("fleet.json").code(0).stdout_has("t0");
    status("other.json").code(1).stderr_has("the running manager uses");
}

#[test]
fn validate_takes_its_file_like_other_commands() {
    let site = Site::new(1);
    write_fleet(&site);
    command(&site, &["validate"]).code(0).stdout_has("ok: 1 target");
    command(&site, &["validate", "other.json"]).code(2).stderr_has("FILE or --config");
}
