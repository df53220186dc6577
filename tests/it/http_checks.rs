//! Tests HTTP checks through the programs: notes, secrets, and probes on demand.

use std::fs;
use std::io::{BufRead, BufReader, Write};
use std::net::{SocketAddr, TcpListener};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use super::support::{Running, Site, files_in, get, program, run, until};
use super::web::http_of;

/// Starts a web server. `/private` wants a token, and any other path redirects to it while
/// `redirects` is set.
fn start_web_server(redirects: &Arc<AtomicBool>) -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let addr = listener.local_addr().unwrap();
    let redirects = Arc::clone(redirects);
    std::thread::spawn(move || {
        for mut stream in listener.incoming().flatten() {
            let lines = BufReader::new(&stream).lines().map_while(Result::ok);
            let head: String = lines.take_while(|line| !line.is_empty()).collect();
            let status = if !head.starts_with("GET /private ") && redirects.load(Ordering::SeqCst) {
                "302 Found\r\nLocation: /private"
            } else if head.starts_with("GET /private ") && !head.contains("X-Token: hunter2") {
                "401 Unauthorized"
            } else {
                "200 OK"
            };
            let _ = write!(stream, "HTTP/1.1 {status}\r\n\r\n");
        }
    });
    addr
}

fn wait_for_status(site: &Site, target: &str, is_expected: impl Fn(&str) -> bool) {
    until(&format!("the expected status of {target}"), || {
        let status = run(&mut site.reading_command(&["status", target])).stdout;
        is_expected(&status).then_some(())
    });
}

#[test]
fn a_token_stays_with_the_manager_and_a_login_is_noted() {
    let site = Site::new(1);
    let redirects = Arc::new(AtomicBool::new(true));
    let web = start_web_server(&redirects);
    let (_agent, at) = site.agent("branch", "127.0.0.1:0");
    let [api, off] = [("api", "TOKEN"), ("off", "TCPMON_UNSET")].map(|(name, variable)| {
        format!(
            r#"{{"name": "{name}", "address": "{web}",
                "script": {{"preset": "http", "headers": {{"X-Token": "${{{variable}}}"}}}}}}"#
        )
    });
    let fleet = format!(
        r#"{{"agents": [{{"name": "branch", "address": "{at}"}}], "defaults": {{"interval": "1s"}},
            "targets": ["portal http://{web}/", {api}, {off}]}}"#
    );
    fs::write(site.path("fleet.json"), fleet).unwrap();
    let _manager = Running::start(site.manager(&["serve"]).env("TOKEN", "hunter2"));

    let note = "401 Unauthorized after a redirect to /private, which is taken for a login";
    wait_for_status(&site, "portal", |status| status.contains(note));
    wait_for_status(&site, "off", |status| status.contains("variable TCPMON_UNSET is not set"));
    wait_for_status(&site, "api", |status| status.contains(" up ") && status.contains("${TOKEN}"));
    for file in files_in(&site.path("branch")) {
        let content = fs::read(&file).unwrap_or_default();
        assert!(!String::from_utf8_lossy(&content).contains("hunter2"), "{}", file.display());
    }

    redirects.store(false, Ordering::SeqCst);
    wait_for_status(&site, "portal", |status| status.contains(" up ") && !status.contains(note));
}

#[test]
fn a_module_follows_redirects_with_a_token_from_the_agents_environment() {
    let site = Site::new(1);
    let web = start_web_server(&Arc::new(AtomicBool::new(true)));
    let modules = r#"{"modules": [
        {"name": "token", "script": {"preset": "http", "headers": {"X-Token": "${TOKEN}"}}},
        {"name": "none", "script": {"preset": "http", "status": 200}}]}"#;
    fs::write(site.path("modules.json"), modules).unwrap();
    let mut command = program("tcpmon-agent");
    command.args(["--listen", "127.0.0.1:0", "--http", "127.0.0.1:0", "--allow", "127.0.0.1/32"]);
    command.arg("--data").arg(site.path("agent")).arg("--modules").arg(site.path("modules.json"));
    let mut agent = Running::start(command.env("TOKEN", "hunter2"));
    let http = http_of(&mut agent);

    get(http, &format!("/probe?target={web}&module=token")).has("\nprobe_success 1");
    get(http, &format!("/probe?target={web}&module=none")).has("\nprobe_success 0");
}

#[cfg(unix)]
#[test]
fn add_keeps_passwords_out_of_world_readable_files() {
    use std::os::unix::fs::PermissionsExt;

    let site = Site::new(1);
    fs::create_dir_all(site.path("etc/tcpmon")).unwrap();
    fs::set_permissions(site.path("etc/tcpmon"), fs::Permissions::from_mode(0o755)).unwrap();
    for (file, password, code, mode) in [
        ("variable.json", "${PASSWORD}", 0, 0o644),
        ("literal.json", "hunter2", 0, 0o640),
        ("etc/tcpmon/variable.json", "${PASSWORD}", 0, 0o644),
        ("etc/tcpmon/literal.json", "hunter2", 1, 0o644),
    ] {
        let path = site.path(file);
        fs::write(&path, "{}").unwrap();
        fs::set_permissions(&path, fs::Permissions::from_mode(0o644)).unwrap();
        let target = format!("wiki=https://me:{password}@localhost/");
        let mut add = program("tcpmon-manager");
        add.args(["add", &target, "--config"]).arg(&path).arg("--data").arg(site.path("manager"));
        let added = run(&mut add);
        added.code(code);
        assert!(!added.stdout.contains("hunter2") && !added.stderr.contains("hunter2"));
        assert_eq!(fs::metadata(&path).unwrap().permissions().mode() & 0o777, mode, "{file}");
        assert_eq!(fs::read_to_string(&path).unwrap().contains(password), code == 0, "{file}");
    }
}
