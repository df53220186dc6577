//! Checks that nothing crosses from one audience to another.
//!
//! Two customers share a manager. Every secret, and everything that belongs to a customer or to the
//! operator, contains a marker. After random edits and failures, no output may contain a marker that
//! its audience must not see. Routes come from [`ROUTES`] and fleet keys from the schema, so that new
//! ones are covered.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{BufReader, Write};
use std::net::TcpListener;

use super::super::simulated::ask_with_token;
use super::*;
use crate::base::json::Field;
use crate::base::text::truncate;
use crate::base::units::{AddressFilter, HostPort};
use crate::config::schema::Entry;
use crate::config::{agent_config_json, settings};
use crate::fleet::{FleetAgent, FleetGroup, FleetTarget};
use crate::manager::board::BoardView;
use crate::manager::command::export;
use crate::manager::history::report::{self, Format, ReportRequest};
use crate::manager::silences::select_past;
use crate::manager::store::replay::tests::made::{self, ONE_SEGMENT, Writing, called, epoch, name};
use crate::model::alert::{AlertRule, Notification};
use crate::model::influx::ExportRule;
use crate::model::line::{Hop, LineAddresses, LineEvidence, Trace};
use crate::model::maintenance::{Maintenance, Span};
use crate::model::record::ClockDetail;
use crate::model::{Certificate, Failure, FailureKind, Id, Tls};
use crate::net::delivery::{Attempt, deliver};
use crate::net::http::Dialer;
use crate::net::resolve::Resolver;
use crate::probe::ProbeRequest;

/// The customers' markers. The second customer is hidden from the public page.
const CUSTOMERS: [&str; 2] = ["quince", "walnut"];
/// Marks what only the operator and a customer's own receivers may see, such as addresses.
const INTERNAL: &str = "backstage";
const SECRET: &str = "hushhush";
/// The comment of a window that is sometimes for both customers, and sometimes for the first alone.
const SHARED_COMMENT: &str = "also for walnut-backstage";
/// The start of the addresses of targets that are named after their address. Nothing connects to them.
const NUMBERED: &str = "203.0.113.";
/// The start of the addresses of the agents' lines.
const LINE: &str = "198.51.100.";
/// A server in no group, which all agents probe. For the customers' own, it fails together with the first device.
const SERVER: &str = "crm";
const SCRIPT: &str = r#"{"preset":"http","user":"probe","password":"hushhush-1","path":"/?key=hushhush-2",
    "headers":{"X-Api-Key":"hushhush-3"},"request_body":"{\"pin\":\"hushhush-4\"}","json":{"said":"ok"}}"#;

/// What real probes and deliveries report when servers repeat the request in their errors.
struct Echoes {
    probes: Vec<Failure>,
    deliveries: Vec<String>,
}

/// Starts a server that fills the secret parts of each request into `response`.
fn echo_server(response: &'static str) -> u16 {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let port = listener.local_addr().unwrap().port();
    std::thread::spawn(move || {
        for mut stream in listener.incoming().flatten() {
            let from = [127, 0, 0, 1].into();
            let request =
                crate::net::http::request::tests::read(&mut BufReader::new(&stream), from).unwrap();
            let body = String::from_utf8_lossy(&request.body).replace('"', "");
            let key = request.header("x-api-key").unwrap_or_default();
            let echo = [key, request.query("key").unwrap_or_default(), &body].join("/");
            let _ = stream.write_all(response.replace('@', &echo).as_bytes());
        }
    });
    port
}

fn collect_echoes() -> Echoes {
    let resolver = Resolver::with(|_| Ok(Vec::new()));
    let mut echoes = Echoes { probes: Vec::new(), deliveries: Vec::new() };
    for response in [
        "@\r\n",
        "HTTP/1.0 400 @\r\n\r\n@",
        "HTTP/1.0 200 OK\r\n\r\n{\"said\":\"@\"}",
        "HTTP/1.0 302 Found\r\nLocation: gopher://@\r\n\r\n",
    ] {
        let address = format!("127.0.0.1:{}", echo_server(response));
        let text = format!(
            r#"{{"targets":[{{"name":"t","address":"{address}","script":{SCRIPT}}}],
                "alerts":[{{"name":"a","webhook":"http://{address}/?key={SECRET}-5","body":"slack",
                            "headers":{{"X-Api-Key":"{SECRET}-6"}}}}]}}"#
        );
        let fleet = parse_fleet(text.as_bytes(), KeyRule::Waived).unwrap();
        let outcome = crate::probe::run(ProbeRequest {
            resolver: &resolver,
            allowance: &crate::probe::allowance::Allowance::of_test(),
            heartbeats: &crate::probe::heartbeat::Inbox::new("".as_ref()),
            reach: &AddressFilter::default(),
            target: &fleet.resolved(&fleet.targets[0]),
            retries: 0,
            due: clock::mono(),
            is_first: false,
        });
        echoes.probes.extend(outcome.unwrap().sample.failure);

        let message = Notification {
            id: "1".to_string(),
            at: NOW,
            alert: name("a"),
            manager: name("m"),
            test: true,
            events: Vec::new(),
            listed_max: None,
            saved_subject: None,
        };
        let outcome = deliver(
            &Dialer::new(&resolver),
            &fleet.alerts[0],
            &Attempt::from(message),
            "".as_ref(),
        );
        echoes.deliveries.extend(outcome.err().map(|failed| failed.error.to_string()));
    }
    assert!(echoes.probes.len() >= 3 && echoes.deliveries.len() >= 2);
    echoes
}

/// Returns JSON members that give a marked value to every key of `T` that takes one, besides those
/// in `entry`. `@` stands for the marker. `file` is a fleet file with `#` in place of the entry.
fn marked_keys<T: Entry>(file: &str, entry: &str) -> String {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("fleet.json");
    let options =
        ManagerOptions { key_rule: KeyRule::Waived, ..ManagerOptions::of_test(dir.path()) };
    let core = Core::assemble(options, None).unwrap();
    let mut members = r#","comment":"@""#.to_string();
    for [key, ..] in settings(&T::default()) {
        for value in [r#""@""#, r#"["@"]"#, r#""http://@.test/""#, r#"{"X-Key":"hushhush@"}"#] {
            let member = format!(r#","{key}":{value}"#);
            let text =
                file.replace('#', &format!("{{{entry}{members}{member}}}")).replace('@', "marker");
            std::fs::write(&path, text).unwrap();
            if core.load(&path).is_ok() {
                members += &member;
                break;
            }
        }
    }
    members
}

/// The members that [`marked_keys`] found for each section of the fleet file.
struct Extras {
    agent: String,
    group: String,
    target: String,
    window: String,
    alert: String,
    export: String,
}

const WINDOW: &str = r#""from":"2026-11-24T20:02Z","to":"2026-11-24T20:03Z""#;

impl Extras {
    fn find() -> Extras {
        let with_target = |section: &str| format!(r#"{{"targets":["t h:1"],"{section}":[#]}}"#);
        let target = format!(
            r#""name":"t","title":"t","address":"h:1","group":"g","tags":[],"was":"u","agents":["local"],"script":{SCRIPT}"#
        );
        let alert = r#""name":"a","webhook":"http://h/","body":"json","targets":["t"]"#;
        Extras {
            agent: marked_keys::<FleetAgent>(
                &with_target("agents"),
                r#""name":"a","dials_in":true"#,
            ),
            group: marked_keys::<FleetGroup>(
                &with_target("groups"),
                r#""name":"g","title":"t","token_file":"t","agents":[]"#,
            ),
            target: marked_keys::<FleetTarget>(r#"{"local":true,"targets":[#]}"#, &target),
            window: marked_keys::<Maintenance>(
                &with_target("maintenance"),
                &format!(r#""targets":["t"],"title":"t",{WINDOW}"#),
            ),
            alert: marked_keys::<AlertRule>(&with_target("alerts"), alert),
            export: marked_keys::<ExportRule>(
                &with_target("export"),
                r#""name":"e","influx":"http://h/write","targets":["t"]"#,
            ),
        }
    }
}

struct Device {
    customer: usize,
    name: String,
    was: Option<String>,
    host: String,
    port: u64,
    /// Whether the other customer's agent probes the device too.
    is_shared: bool,
    is_down: bool,
}

/// An agent, with the history that it writes and the targets that it is probing.
struct Prober {
    name: Name,
    history: Writing,
    probing: BTreeSet<(Name, HostPort)>,
    fault: u64,
}

struct World<'w> {
    core: Arc<Core>,
    extras: &'w Extras,
    echoes: &'w Echoes,
    devices: Vec<Device>,
    agents: Vec<Prober>,
    /// How many of the customers the shared maintenance window lists.
    sharing: usize,
    /// Every name that each customer's devices have had.
    names: [Vec<String>; 2],
    /// Everything that each audience was given.
    outputs: BTreeMap<String, String>,
}

fn below(bound: usize) -> usize {
    (clock::random() % bound as u64) as usize
}

fn token_of(holder: &str) -> String {
    format!("{SECRET}-token-of-{holder}")
}

/// Returns the name of a customer's agent or, for any other index, of the one that they share.
fn agent_of(customer: usize) -> String {
    format!("{}-{INTERNAL}", CUSTOMERS.get(customer).unwrap_or(&"hub"))
}

/// Draws patterns that select a customer's group and the shared server.
fn mixed_patterns(customer: &str) -> [String; 2] {
    let mut patterns = [format!("group:{customer}"), [SERVER, "cr*"][below(2)].to_string()];
    patterns.rotate_left(below(2));
    patterns
}

/// Removes the name of the holder's own site, which its report and its status page may show.
fn without_own_site(report: &str, holder: &str) -> String {
    let name = format!("{holder}-{INTERNAL}");
    // Other markers continue with a dash.
    ["<", "\"", " ", "\n", ")"]
        .into_iter()
        .fold(report.to_string(), |text, next| text.replace(&format!("{name}{next}"), next))
}

/// Returns a session whose certificate is due, and names `place` wherever it has text.
fn expiring_certificate(place: String) -> Tls {
    let certificate = Certificate {
        // The shared agent's is not the worst.
        until: NOW
            .after(Duration::from_secs(if place.starts_with("hub") { 3 } else { 2 } * 86_400)),
        from: None,
        issuer: place.clone(),
        flaw: None,
        trust: None,
        redirect: Some(place),
    };
    Tls { version: String::new(), cipher: String::new(), certificate: Some(certificate) }
}

/// Returns the records in which agent number `index` describes its line.
fn line_evidence(index: usize, fault: u64) -> Vec<Body> {
    let address = format!("{LINE}{index}").parse().unwrap();
    let evidence = match fault {
        0 => LineEvidence::Addresses(LineAddresses {
            provider: Some(address),
            public: Some(address),
            lan: Some(address),
        }),
        3 => LineEvidence::Trace(Trace {
            target: None,
            destination: address,
            hops: vec![Hop { hop: 2, address }],
        }),
        _ => return Vec::new(),
    };
    vec![Body::Clock {
        boot: "1".to_string(),
        up_ms: clock::mono().0 / 1_000,
        detail: ClockDetail::Line { path: Default::default(), evidence },
    }]
}

impl<'w> World<'w> {
    fn new(data: &Path, extras: &'w Extras, echoes: &'w Echoes) -> World<'w> {
        time::set_wall_at_zero(NOW.0 as i64);
        for holder in CUSTOMERS.iter().chain(&["operator"]) {
            files::write_password(&data.join(holder), token_of(holder).as_bytes()).unwrap();
        }
        let options = ManagerOptions { key_rule: KeyRule::Waived, ..ManagerOptions::of_test(data) };
        let core = Core::assemble(options, None).unwrap();
        let mut agents = Vec::new();
        for index in 0..3 {
            let id = index as u64 + 7;
            called(data, Id(id), &agent_of(index));
            let mut history = epoch(data, Id(id), 1, Epoch(id), ONE_SEGMENT);
            history.put(NOW, made::start());
            agents.push(Prober {
                name: name(&agent_of(index)),
                history,
                probing: BTreeSet::new(),
                fault: 0,
            });
        }
        let names = [Vec::new(), Vec::new()];
        let mut world = World {
            core,
            extras,
            echoes,
            devices: Vec::new(),
            agents,
            sharing: 2,
            names,
            outputs: BTreeMap::new(),
        };
        for customer in [0, 1, 0, 1, 0, 1] {
            world.add_device(customer);
        }
        world.load();
        world
    }

    fn new_name(&mut self, customer: usize) -> String {
        let name = format!("{}-{}", CUSTOMERS[customer], self.names[customer].len());
        self.names[customer].push(name.clone());
        name
    }

    fn add_device(&mut self, customer: usize) {
        let mut name = self.new_name(customer);
        let mut host = format!("{name}.{INTERNAL}.test");
        if self.devices.len() >= 2 && below(3) == 0 {
            host = format!("{NUMBERED}{}", 2 * self.names[customer].len() + customer);
            name = format!("{host}-80");
            self.names[customer].push(name.clone());
        }
        let is_shared = self.devices.len() >= 2 && below(4) == 0;
        self.devices.push(Device {
            customer,
            name,
            was: None,
            host,
            port: 80,
            is_shared,
            is_down: false,
        });
    }

    fn fleet_file(&self) -> String {
        let Extras { agent, group, target, window, alert, export } = self.extras;
        let hub = agent_of(2);
        // The first two devices are never edited.
        let anchors = [&self.devices[0].name, &self.devices[1].name];
        let mut sections: BTreeMap<&str, Vec<String>> = BTreeMap::new();
        let mut add = |section, customer: &str, members: String| {
            let entries = sections.entry(section).or_default();
            let marker = format!("{customer}-{INTERNAL}-{}", entries.len());
            entries.push(format!("{{{}}}", members.replace('@', &marker)));
        };
        add("agents", "hub", format!(r#""name":"{hub}","dials_in":true,"anchors":{anchors:?}"#));
        for (index, customer) in CUSTOMERS.into_iter().enumerate() {
            let own = agent_of(index);
            let targets = format!(r#""targets":["group:{customer}"]"#);
            add("agents", customer, format!(r#""name":"{own}","dials_in":true{agent}"#));
            add(
                "groups",
                customer,
                format!(
                    r#""name":"{customer}","title":"{customer} Ltd","token_file":"{customer}","agents":["{own}","{hub}"]{group}"#
                ),
            );
            add(
                "maintenance",
                customer,
                format!(r#"{targets},"title":"{customer} works",{WINDOW}{window}"#),
            );
            let mixed = format!(r#""targets":{:?}"#, mixed_patterns(customer));
            for (kind, targets) in [("own", &targets), ("mixed", &mixed)] {
                add(
                    "export",
                    customer,
                    format!(
                        r#""name":"{customer}-{kind}",{targets},"since":"1d","influx":"http://h/write?p={SECRET}"{export}"#
                    ),
                );
                for body in ["json", "alertmanager"] {
                    add(
                        "alerts",
                        customer,
                        format!(
                            r#""name":"{customer}-{kind}-{body}",{targets},"webhook":"http://h/api/v2/alerts?key={SECRET}","body":"{body}",
                       "group_wait":"0s","on":["down","up","certificate","agent","partly"]{alert}"#
                        ),
                    );
                }
            }
        }
        add(
            "targets",
            "hub",
            format!(r#""name":"{SERVER}","address":"{INTERNAL}.example.org:80""#),
        );
        let sharing = CUSTOMERS[..self.sharing].iter().map(|customer| format!("group:{customer}"));
        let sharing: Vec<String> = sharing.collect();
        add(
            "maintenance",
            CUSTOMERS[1],
            format!(
                r#""targets":{sharing:?},"from":"2026-11-24T20:05Z","to":"2026-11-24T20:06Z","comment":"{SHARED_COMMENT}""#
            ),
        );
        for Device { customer, name, was, host, port, is_shared, .. } in &self.devices {
            let customer = CUSTOMERS[*customer];
            let mut members = format!(
                r#""name":"{name}","title":"{customer}-device","address":"{host}:{port}","group":"{customer}","tags":["{customer}-tag"],"script":{SCRIPT}{target}"#
            );
            if let Some(was) = was {
                members += &format!(r#","was":"{was}""#);
            }
            if *is_shared {
                members += &format!(r#","agents":{:?}"#, [0, 1, 2].map(agent_of));
            }
            add("targets", customer, members);
        }
        let sections =
            sections.iter().map(|(key, entries)| format!(r#""{key}":[{}]"#, entries.join(",")));
        format!(
            r#"{{"defaults":{{"interval":"10s"}},"page":{{"hide":["group:{}"]}},{}}}"#,
            CUSTOMERS[1],
            sections.collect::<Vec<_>>().join(",")
        )
    }

    fn load(&self) {
        let path = self.core.data().join("fleet.json");
        std::fs::write(&path, self.fleet_file()).unwrap();
        self.core.load(&path).unwrap();
    }

    fn edit(&mut self) {
        let index = 2 + below(self.devices.len() - 2);
        let customer = self.devices[index].customer;
        self.sharing = 1 + index % 2;
        match below(6) {
            0 => self.add_device(below(2)),
            1 if self.devices.len() > 4 => drop(self.devices.remove(index)),
            1 | 2 => self.devices[index].port += 1,
            kind => {
                let new_customer = if kind == 3 { customer } else { 1 - customer };
                let name = self.new_name(new_customer);
                let device = &mut self.devices[index];
                if new_customer != customer {
                    device.customer = new_customer;
                    device.host = format!("{name}.{INTERNAL}.test");
                }
                device.was = Some(std::mem::replace(&mut device.name, name));
            }
        }
        self.load();
    }

    fn break_or_repair(&mut self) {
        let index = below(self.devices.len());
        self.devices[index].is_down ^= true;
        self.agents[below(3)].fault = below(10) as u64;
    }

    /// Lets ten seconds pass, in which each agent probes its targets once.
    fn probe(&mut self) {
        time::set_mono(clock::mono().after(Duration::from_secs(10)));
        let now = self.core.now();
        let fleet = self.core.fleet();
        for (index, agent) in self.agents.iter_mut().enumerate() {
            let targets = fleet.targets_for(&agent.name);
            let names: Vec<Name> = targets.iter().map(|target| target.name.clone()).collect();
            let mut link = LinkState {
                connected: true,
                since: NOW,
                offline: Some(Wall(0)),
                ..LinkState::default()
            };
            match agent.fault {
                1 => {
                    link.rejected =
                        Some(targets.iter().map(|target| format!("{} ", target.address)).collect())
                }
                2 => (link.unresolved, link.stale) = (names.len() as u64, names),
                3 => link.offline = Some(now),
                4 => {
                    (link.connected, link.last_error) =
                        (false, format!("agent {} has the same id", agent_of((index + 1) % 3)))
                }
                _ => {}
            }
            self.core.board().set_link(&agent.name, link, now);

            let probing: BTreeSet<_> =
                targets.into_iter().map(|target| (target.name, target.address)).collect();
            let mut bodies = line_evidence(index, agent.fault);
            for (target, address) in agent.probing.difference(&probing).cloned() {
                bodies.push(Body::Ended { target, address });
            }
            for (target, address) in probing.difference(&agent.probing).cloned() {
                bodies.push(Body::Began {
                    target,
                    address,
                    interval: Duration::from_secs(10),
                    resumed: false,
                });
            }
            for (target, address) in probing.iter().filter(|_| agent.fault != 4) {
                let is_down = self
                    .devices
                    .iter()
                    .any(|device| device.is_down && device.name == target.as_str())
                    || (target.as_str() == SERVER
                        && self.devices[0].is_down
                        && index < CUSTOMERS.len());
                let mut body = result(target.as_str(), now, true);
                let Body::Result(sample) = &mut body else { unreachable!() };
                // Whatever an agent reports may describe its own network.
                let place = format!("{}-network", agent.name);
                if is_down || matches!(agent.fault, 3 | 5) {
                    let text = format!("connect to {address}: refused by {place}");
                    let echo = self.echoes.probes.get(below(2 * self.echoes.probes.len()));
                    let echo = echo.filter(|_| target.as_str() != SERVER);
                    sample.failure =
                        echo.cloned().or(Some(Failure { why: FailureKind::Refused, text }));
                } else if agent.fault == 7 {
                    let text = format!("blocked by {place}");
                    sample.failure = Some(Failure { why: FailureKind::Local, text });
                } else if target.as_str() == SERVER {
                    sample.tls = Some(Box::new(expiring_certificate(place)));
                }
                bodies.push(body);
            }
            agent.probing = probing;
            for body in bodies {
                let record = Record { seq: agent.history.last() + 1, at: now, body };
                self.core.board().record(
                    &agent.name,
                    Epoch(index as u64 + 7),
                    &record,
                    |at| at,
                    now,
                );
                agent.history.take(record.seq, now, record.body);
            }
        }
        self.alert(now);
    }

    fn alert(&mut self, now: Wall) {
        let mut board = self.core.board();
        board.settle(now, &Muted::never());
        self.core.receivers.observe(&name("manager"), &BoardView { board: &board, now });
        drop(board);
        self.core.deliver_all(&mut |message| {
            let (customer, _) = message.alert.as_str().split_once('-').unwrap();
            *self.outputs.entry(format!("{customer} alerts")).or_default() +=
                &(message.json() + "\n");
            self.echoes
                .deliveries
                .get(below(8 * self.echoes.deliveries.len()))
                .cloned()
                .map_or(Ok(()), Err)
        });
    }

    fn record_output(&mut self, audience: String, text: &str) {
        *self.outputs.entry(audience).or_default() += &format!("{text}\n");
    }

    /// Requests every route as every audience.
    fn browse(&mut self) {
        let access = Access::of_test_with_login(self.core.data().join("operator"));
        let web = Arc::new(Web::new(&self.core, Trends::of(&self.core), access.into()));
        let [first, second] = self.names.clone();
        let agents = [0, 1, 2].map(agent_of);
        let current = self.devices.iter().map(|device| device.name.clone()).collect();
        for (holder, known) in [
            ("operator", &current),
            ("public", &first),
            (CUSTOMERS[0], &first),
            (CUSTOMERS[1], &second),
        ] {
            let token = (holder != "public").then(|| token_of(holder));
            for (route, _) in ROUTES {
                let mut paths = Vec::new();
                if let Some(prefix) = route.strip_suffix('*') {
                    for name in known.iter().chain(&agents) {
                        paths.extend(
                            ["", ".svg"]
                                .map(|suffix| (format!("{prefix}{name}{suffix}"), name.as_str())),
                        );
                    }
                } else {
                    let queries = ["", "&format=json", "&format=text", "&format=csv&outages=true"];
                    paths.extend(
                        queries.map(|query| (format!("{route}?since=1h&sites=true{query}"), "")),
                    );
                }
                for (path, name) in paths {
                    let body =
                        String::from_utf8(ask_with_token(&web, &path, token.as_deref()).body)
                            .unwrap();
                    // Badges and errors repeat the name that the client sent.
                    let repeats_name = !name.is_empty() && !body.contains("<footer>");
                    let body = if repeats_name { body.replace(name, "") } else { body };
                    let shows_sites = matches!(*route, "/" | "/report");
                    let body = if shows_sites { without_own_site(&body, holder) } else { body };
                    self.record_output(format!("{holder} web"), &body);
                }
            }
        }
    }

    /// Produces what the operator passes on to each customer, and what the customer's agent is sent.
    fn hand_over(&mut self) {
        let core = Arc::clone(&self.core);
        let fleet = core.fleet();
        let period = Span { from: NOW, until: core.now() };
        for (index, customer) in CUSTOMERS.into_iter().enumerate() {
            let pattern = format!("group:{customer}");
            for (kind, patterns) in
                [("own", vec![pattern.clone()]), ("mixed", mixed_patterns(customer).into())]
            {
                let selection = select_past(&patterns, &fleet).unwrap();
                let request = ReportRequest::new(period, period.until, fleet.zone_of(None));
                let report = report::build(core.data(), &fleet, request, &selection).unwrap();
                for format in Format::ALL {
                    // These are for the operator, who may read the comments of all windows.
                    let text = report.render(format).replace(SHARED_COMMENT, "");
                    self.record_output(format!("{customer} report"), &text);
                }
                let mut records = Vec::new();
                export::write_records(core.data(), &fleet, &selection, period, &mut records)
                    .unwrap();
                self.record_output(
                    format!("{customer} records"),
                    &String::from_utf8(records).unwrap(),
                );
                self.record_output(
                    format!("{customer} export"),
                    &core.exports.unsent(&core, &name(&format!("{customer}-{kind}"))),
                );
            }
            // The first two devices never move, so their names select one customer.
            for pattern in [pattern, self.devices[index].name.clone()] {
                let request = ReportRequest::new(period, period.until, fleet.zone_of(None));
                let subject = report::Subject::parse(&[pattern], &fleet).unwrap();
                let document =
                    subject.report(core.data(), &fleet, request, Format::Html, |_| Vec::new());
                let text = without_own_site(&document.unwrap().render(Format::Html), customer);
                self.record_output(format!("{customer} document"), &text);
            }

            let mut sent = fleet.targets_for(&name(&agent_of(index)));
            // The operator has named the agent in these targets.
            sent.retain(|target| {
                !self
                    .devices
                    .iter()
                    .any(|device| device.is_shared && device.name == target.name.as_str())
            });
            self.record_output(format!("{customer} agent"), &agent_config_json(&sent));
        }
        for event in core.board().events_after(0) {
            self.record_output("operator log".to_string(), &event.text);
        }
    }
}

/// Returns the markers that the output for `holder` on `channel` must not contain.
fn forbidden_markers(holder: &str, channel: &str) -> Vec<&'static str> {
    let mut markers = match holder {
        "operator" => Vec::new(),
        "public" => vec![CUSTOMERS[1], NUMBERED],
        _ => CUSTOMERS.into_iter().filter(|customer| *customer != holder).collect(),
    };
    if matches!(channel, "web" | "document") && holder != "operator" {
        markers.extend([INTERNAL, LINE]);
    }
    if channel != "agent" {
        markers.push(SECRET);
    }
    markers
}

#[test]
fn no_marker_reaches_another_audience() {
    let echoes = collect_echoes();
    let extras = {
        let _time = time::start(0);
        Extras::find()
    };
    let mut problems = Vec::new();
    for seed in 1..=crate::sim::runs(4) {
        let _time = time::start(seed);
        let dir = tempfile::tempdir().unwrap();
        let mut world = World::new(dir.path(), &extras, &echoes);
        for step in 1..=crate::sim::brief_or(8, 24) {
            world.break_or_repair();
            // Every run has an outage of the shared server.
            world.devices[0].is_down |= step == 2;
            (0..5).for_each(|_| world.probe());
            world.edit();
            if step % 8 == 0 {
                world.agents.iter_mut().for_each(|agent| agent.history.store());
                made::note(dir.path());
                world.browse();
                world.hand_over();
            }
        }

        assert_eq!(world.outputs.len(), 17, "{:?}", world.outputs.keys());
        for (audience, output) in &world.outputs {
            let (holder, channel) = audience.split_once(' ').unwrap();
            let own = if holder == CUSTOMERS[1] { holder } else { CUSTOMERS[0] };
            if !output.contains(&format!("{own}-")) {
                problems.push(format!("seed {seed}: {audience} has none of its own targets"));
            }
            for marker in forbidden_markers(holder, channel) {
                let Some((before, after)) = output.split_once(marker) else { continue };
                let before = before.get(before.len().saturating_sub(200)..).unwrap_or_default();
                problems.push(format!(
                    "seed {seed}: {audience}: {before}{marker}{}",
                    truncate(after, 100)
                ));
            }
        }
    }
    assert!(problems.is_empty(), "{}", problems.join("\n\n"));
}
