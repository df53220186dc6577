//! End-to-end scenarios with agents, a manager and a test server. The tests stop programs, cut
//! connections and modify files, then check what is stored and displayed.

use std::fs;

use super::support::{Link, Proxy, Running, Site, Way, copy_dir, program, run, until};

#[test]
fn no_record_is_missing_after_kills_and_lost_connections() {
    let mut site = Site::new(10);
    let (_alpha, alpha_at) = site.agent("alpha", "127.0.0.1:0");
    let (mut beta, beta_at) = site.agent("beta", "127.0.0.1:0");
    let (mut gamma, gamma_at) = site.restartable_agent("gamma");
    let link = Proxy::start(beta_at);
    site.fleet(&[("alpha", alpha_at), ("beta", link.addr), ("gamma", gamma_at)], 15, "500ms");
    let mut manager = Running::start(&mut site.manager(&["serve"]));
    for agent in ["alpha", "beta", "gamma"] {
        site.grows(agent, 60);
    }
    // The link to beta is cut in the middle of a line, again and again.
    for bytes in [1, 997, 5003, 20_011] {
        link.cut_after(Way::Down, bytes);
        site.grows("beta", 60);
    }
    link.set(Link { refusing: true, ..Link::default() });
    // Gamma is killed while it probes, then goes on in a new epoch.
    copy_dir(&site.path("gamma"), &site.path("gamma-before"));
    site.grows("gamma", 60);
    gamma.kill();
    site.grows("alpha", 60);
    // The manager is killed while the agents keep recording.
    manager.kill();
    drop(manager);
    let (mut gamma, _) = site.agent("gamma", &gamma_at.to_string());
    gamma.stderr.line(" loaded: ");
    let mut manager = Running::start(&mut site.manager(&["serve"]));
    manager.stderr.connection_of("gamma");
    site.grows("gamma", 60);
    link.set(Link::default());
    site.grows("beta", 60);
    // Gamma's directory is replaced by an older copy.
    gamma.kill();
    fs::remove_dir_all(site.path("gamma")).unwrap();
    copy_dir(&site.path("gamma-before"), &site.path("gamma"));
    let (_gamma, _) = site.agent("gamma", &gamma_at.to_string());
    site.grows("gamma", 60);
    beta.stderr.seen();

    site.audited();
    for agent in ["alpha", "beta"] {
        let lines = &site.stored()[agent];
        let gaps = lines.iter().filter(|l| l.contains("\"event\":\"gap\""));
        assert_eq!(gaps.count(), 0, "{agent} has gaps");
    }
    // The server saw at least as many connections as results are stored.
    manager.kill();
    let stored: usize = ["alpha", "beta", "gamma"].iter().map(|a| site.results(a)).sum();
    until("the server's count", || {
        let seen = site.server.stderr.seen().matches(" on port ").count();
        (seen >= stored).then_some(())
    });
    site.server.kill();
}

#[test]
fn a_changed_fleet_reaches_all_agents_and_restarts_no_target() {
    let site = Site::new(2);
    let (_here, here_at) = site.agent("here", "127.0.0.1:0");
    let (mut there, there_at) = site.restartable_agent("there");
    let agents = [("here", here_at), ("there", there_at)];
    site.fleet(&agents, 4, "400ms");
    let mut manager = Running::start(&mut site.manager(&["serve"]));
    site.grows("here", 20);
    site.grows("there", 4);
    there.kill();
    site.fleet(&agents, 6, "400ms");
    manager.stderr.line("changed on disk: loaded");
    until("the new target", || {
        let lines = site.stored().remove("here")?;
        lines.iter().any(|l| l.contains("\"target\":\"t5\"") && l.contains("\"ok\"")).then_some(())
    });
    site.grows("here", 30);
    site.reading_until(&["status", "--json"], "\"pending\":true");
    let (_there, _) = site.agent("there", &there_at.to_string());
    until("the new target there", || {
        let lines = site.stored().remove("there")?;
        lines.iter().any(|l| l.contains("\"target\":\"t5\"") && l.contains("\"ok\"")).then_some(())
    });
    let lines = &site.stored()["here"];
    for target in ["t0", "t1", "t2", "t3"] {
        let of_target = format!("\"target\":\"{target}\"");
        let mine: Vec<&String> = lines.iter().filter(|l| l.contains(&of_target)).collect();
        let began = mine.iter().filter(|l| l.contains("\"event\":\"began\"")).count();
        let ended = mine.iter().filter(|l| l.contains("\"event\":\"ended\"")).count();
        assert_eq!((began, ended), (1, 0), "{target} was started again");
    }
}

#[test]
fn a_second_manager_is_refused_but_reading_commands_work() {
    let site = Site::new(1);
    let (_agent, at) = site.agent("local", "127.0.0.1:0");
    site.fleet(&[("local", at)], 2, "200ms");
    let _manager = Running::start(&mut site.manager(&["serve"]));
    site.grows("local", 4);
    run(&mut site.manager(&["serve"])).code(1).stderr_has("in use by another process");
    let mut watch = Running::start(&mut site.reading_command(&["watch"]));
    let line = watch.stdout.line("\"ok\":true");
    assert!(line.starts_with("{\"agent\":\"local\",\"epoch\":\""), "{line}");
    assert!(!line.contains("\"c\":"), "{line}");
    for (words, error) in [
        (vec!["report", "--since", "2030-01-01"], "is not before --until"),
        (vec!["report", "--since", "soon"], "expected a duration back from now"),
        (vec!["serve", "--history-limit", "1"], "expected at least 1MiB"),
    ] {
        run(&mut site.reading_command(&words)).code(2).stderr_has(error);
    }
    for words in [["status", "--json"], ["report", "--json"], ["audit", "--json"]] {
        let text = site.reading(&words);
        assert!(text.starts_with('{') && text.ends_with("}\n"), "{text}");
    }
}

#[test]
fn an_agent_under_two_names_is_reported() {
    let site = Site::new(1);
    let (_agent, at) = site.agent("local", "127.0.0.1:0");
    let other = Proxy::start(at);
    site.fleet(&[("one", at), ("two", other.addr)], 1, "200ms");
    let mut manager = Running::start(&mut site.manager(&["serve"]));
    manager.stderr.line("one agent under two names");
}

#[test]
fn a_target_is_announced_down_once_after_enough_failures() {
    let mut site = Site::new(1);
    let (_agent, at) = site.agent("local", "127.0.0.1:0");
    let agents = [format!(r#"{{"name":"local","address":"{at}"}}"#)];
    site.fleet_of(&agents, r#""interval":"200ms","down_after":4"#, 1);
    let mut manager = site.serve(&[]);
    site.grows("local", 3);
    site.server.kill();
    manager.stderr.line("t0 down: connect to ");
    // The announcement does not wait for the disk.
    let failed = |line: &&String| line.contains("\"ok\":false");
    until("the failures on the disk", || {
        (site.stored()["local"].iter().filter(failed).count() >= 4).then_some(())
    });
    // After a restart, the manager does not announce it again if that is on disk.
    until("the event on the disk", || {
        let events = fs::read_to_string(site.path("manager/events.json")).ok()?;
        events.contains("t0 down").then_some(())
    });
    manager.kill();
    let mut manager = site.serve(&[]);
    manager.stderr.connection_of("local");
    site.grows("local", 8);
    site.reading_until(&["status", "--json"], "\"state\":\"down\"");
    let port = site.ports[0].to_string();
    let _server =
        Running::start(program("tcpmon-server").args(["--quiet", "--listen", port.as_str()]));
    manager.stderr.line("t0 up after ");
    let said = manager.stderr.seen();
    assert!(!said.contains("t0 down"), "{said}");
    let status = site.reading(&["status", "--json"]);
    assert!(status.contains("\"state\":\"up\""), "{status}");
}

#[test]
fn a_broken_fleet_file_does_not_change_the_fleet_in_force() {
    let site = Site::new(1);
    let (_agent, at) = site.agent("local", "127.0.0.1:0");
    site.fleet(&[("local", at)], 1, "200ms");
    let mut manager = Running::start(&mut site.manager(&["serve"]));
    site.grows("local", 2);
    fs::write(site.path("fleet.json"), "{\"agents\": [{]}").unwrap();
    manager.stderr.line("not loaded; the previous configuration stays active");
    manager.stderr.line("fleet.json:1:");
    site.grows("local", 4);
    manager.kill();
    let _manager = site.serve(&[]);
    site.grows("local", 4);
}

#[test]
fn the_menu_shows_live_results_after_five_answers() {
    let site = Site::new(2);
    let mut command = program("tcpmon-manager");
    command.arg("--data").arg(site.path("manager")).current_dir(site.path(""));
    let mut menu = Running::start(&mut command);
    let (web, other) = (format!("web {}", site.ports[0]), site.ports[1].to_string());
    for answer in ["1", "", &web, &other, ""] {
        menu.send(answer);
    }
    menu.stdout.line("TARGET ");
    menu.stdout.line(&site.ports[1].to_string());
    menu.stdout.line("web ");
    // A shorter interval, so that the test is quick.
    for answer in ["", "2", "defaults interval 200ms", "", ""] {
        menu.send(answer);
    }
    site.grows("local", 4);
    until("both targets and their rows to be up", || {
        let status = site.reading(&["status", "--json"]);
        (status.matches("\"state\":\"up\"").count() == 4).then_some(())
    });
    menu.finish().code(0);
}
