//! The CPU time of HTTP and HTTPS probes of nginx, compared with blackbox_exporter's.
//!
//! Both have their default settings, and so verify the certificate on every connection. That takes a
//! website: a name with a public address, which exists only in a namespace.

use std::fs;
use std::net::TcpStream;
use std::process::Command;

use tcpmon::sys::clock;

use crate::compare::{add_ratio, alternate};
use crate::kinds::{
    BLACKBOX, PROBES_PER_SECOND, SECONDS, WARM_UP, blackbox_cpu_us, measure_in_namespace,
};
use crate::load::{Site, Stretch};
use crate::support::{Dir, MANAGER, NAME, Running, SCRIPT_TIMEOUT, arg, until};
use crate::table::Table;

/// With this argument, the benchmark program measures in the namespace that it was started in.
const MEASURE: &str = "--measure-http";
const HOST: &str = "www.example.org";
const ADDRESS: &str = "203.0.113.1";
/// The reference for each scheme.
const SCHEMES: [(&str, f64); 2] = [("http", 0.17), ("https", 0.33)];

pub fn http(dir: &Dir, table: &mut Table) {
    for (program, option) in [(BLACKBOX, "--version"), ("nginx", "-v"), ("openssl", "version")] {
        if Command::new(program).arg(option).output().is_err() {
            return eprintln!("http: skipped, as there is no {program}");
        }
    }
    make_certificates(dir);
    fs::write(dir.join("hosts"), format!("{ADDRESS} {HOST}\n")).expect("write the hosts");
    let setup = format!(
        r#"cd '{}' && ip link set lo up && ip address add {ADDRESS} dev lo &&
        mount --bind hosts /etc/hosts && SSL_CERT_FILE=$PWD/root.crt exec "$@""#,
        arg(&dir.join(""))
    );
    let times = measure_in_namespace(&setup, MEASURE);
    if times.is_empty() {
        return eprintln!("http: skipped, as it needs ip and a network namespace");
    }
    assert_eq!(times.len(), 2 * SCHEMES.len(), "a measurement failed");
    for ((scheme, goal), times) in SCHEMES.into_iter().zip(times.chunks(2)) {
        let figure = format!("{}: the agent, to blackbox_exporter", scheme.to_uppercase());
        add_ratio(table, &figure, goal, [times[0], times[1]]);
    }
}

/// If the arguments ask for it, prints the agent's and blackbox_exporter's time for each scheme, and exits.
pub fn measure_if_asked() {
    if std::env::args().nth(1).as_deref() == Some(MEASURE) {
        measure(&Dir::new("website"));
        std::process::exit(0);
    }
}

fn measure(dir: &Dir) {
    let _nginx = start_nginx(dir);
    for (scheme, _) in SCHEMES {
        let url = format!("{scheme}://{HOST}/");
        let [agent_us, blackbox_us] =
            alternate([&|round| agent_cpu_us(dir, &format!("{scheme}-{round}"), &url), &|_| {
                blackbox_cpu_us(dir, "{ prober: http }", &url, PROBES_PER_SECOND)
            }]);
        println!("{agent_us} {blackbox_us}");
    }
}

/// Makes the certificate of a CA, and the one that it issues to the website.
fn make_certificates(dir: &Dir) {
    let site = format!("-CA root.crt -CAkey root.key -addext subjectAltName=DNS:{HOST}");
    for (name, options) in [("root", ""), ("site", &*site)] {
        let arguments = format!(
            "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN={name} \
             -keyout {name}.key -out {name}.crt {options}"
        );
        let mut openssl = Command::new("openssl");
        let made = openssl.args(arguments.split_whitespace()).current_dir(dir.join("")).output();
        assert!(made.is_ok_and(|made| made.status.success()), "openssl made no certificate");
    }
}

/// Starts nginx with a page of 1,000 bytes, and the certificate in the working directory.
fn start_nginx(dir: &Dir) -> Running {
    for file in ["site.crt", "site.key"] {
        fs::copy(file, dir.join(file)).expect("copy the certificate");
    }
    let page = "x".repeat(1_000);
    let config = format!(
        "daemon off; master_process off; user root; pid nginx.pid; events {{ worker_connections 1000; }}
        http {{
          access_log off; client_body_temp_path .; proxy_temp_path .;
          fastcgi_temp_path .; scgi_temp_path .; uwsgi_temp_path .;
          ssl_certificate site.crt; ssl_certificate_key site.key; ssl_protocols TLSv1.2 TLSv1.3;
          server {{ listen 80; listen 443 ssl; return 200 {page}; }}
        }}"
    );
    fs::write(dir.join("nginx.conf"), config).expect("write the configuration");
    let prefix = dir.join("");
    let args = ["-p", arg(&prefix), "-c", "nginx.conf", "-e", "stderr"];
    let nginx = Running::start("nginx", &args, &dir.join("nginx"));
    until("nginx listens", SCRIPT_TIMEOUT, || TcpStream::connect((ADDRESS, 80)).ok());
    nginx
}

/// Returns the agent's CPU time per probe of `url`, in microseconds.
fn agent_cpu_us(dir: &Dir, name: &str, url: &str) -> f64 {
    let mut site = Site::start(dir, name, None, &[]);
    let targets: Vec<String> = (0..PROBES_PER_SECOND).map(|n| format!("\"t{n} {url}\"")).collect();
    let fleet = format!(
        r#"{{"agents":[{{"name":"{NAME}","address":"{}"}}],"defaults":{{"interval":"1s"}},"targets":[{}]}}"#,
        site.agent_addr,
        targets.join(","),
    );
    site.manage(dir, name, &fleet);
    site.until_rows(PROBES_PER_SECOND.into());
    clock::sleep(WARM_UP);
    let cpu_us = Stretch::watch(&site, SECONDS.into()).cpu_us_per_probe();

    let args = ["status", "--json", "--data", arg(&site.manager_data)];
    let status = Running::start(MANAGER, &args, &dir.join("status")).wait();
    assert!(!status.contains(r#""state":"down""#), "the probes failed");
    cpu_us
}
