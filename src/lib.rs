//! tcpmon: a distributed network monitor in three programs.
//!
//! The library is the code of those programs, and little of it is public. Use
//! [`probe::tcp::probe_tcp`] to check a service, [`manager::store::replay`] to read what a manager
//! has stored, and [`fleet::parse_fleet`] to read a fleet file.
//!
//! # Probing a target
//!
//! ```
//! use std::time::Duration;
//! use tcpmon::base::units::AddressFilter;
//! use tcpmon::model::{ProbeSettings, Target};
//! use tcpmon::net::resolve::Resolver;
//! use tcpmon::probe::tcp::probe_tcp;
//! use tcpmon::sys::clock;
//!
//! let server = std::net::TcpListener::bind("127.0.0.1:0")?;
//! let address = server.local_addr()?.to_string().parse()?;
//! let settings = ProbeSettings { timeout: Duration::from_secs(10), ..ProbeSettings::default() };
//! let target = Target::new("web".parse()?, address, settings);
//!
//! // A target that is down is a sample with a `failure`. An error means that this host can't probe.
//! let anywhere = AddressFilter::default();
//! let (sample, _connection) = probe_tcp(&Resolver::default(), &anywhere, &target, 0, clock::mono())?;
//! assert_eq!(sample.failure, None);
//! println!("{} answered in {} µs", sample.target, sample.us);
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! # Reading a history
//!
//! `data` is a manager's data directory. The manager may be running.
//!
//! ```
//! use tcpmon::manager::store::agent_state::AgentState;
//! use tcpmon::manager::store::clock_correction::Clocks;
//! use tcpmon::manager::store::replay::{histories, replay};
//! use tcpmon::model::Wall;
//! use tcpmon::model::record::Body;
//! # use tcpmon::model::{Epoch, Id};
//! # let temporary = tempfile::tempdir()?;
//! # let data = temporary.path();
//! # let dir = tcpmon::manager::store::agent_state::history_dir(data, Id(1));
//! # let header = tcpmon::sys::journal::SegmentHeader::new(Id(1), Epoch(1), 1);
//! # let mut line = String::from(r#"{"seq":1,"at":1763820000000,"target":"web","ok":true,"us":870}"#);
//! # tcpmon::model::record::add_checksum(&mut line, 0);
//! # std::fs::create_dir_all(&dir)?;
//! # std::fs::write(dir.join(header.file_name()), header.line() + &line)?;
//!
//! let mut results = Vec::new();
//! for (agent, id, dir) in histories(data)? {
//!     // A record has the time of its agent's clock, which may have been wrong.
//!     let clocks = Clocks::new(&AgentState::load(data, &agent)?, id);
//!     replay(&dir, &clocks, Wall(0), |epoch, record| {
//!         // Older successes may have been merged into a `Body::Summary`.
//!         if let Body::Result(sample) = record.body {
//!             results.push((clocks.manager_time(epoch, record.seq, record.at), sample));
//!         }
//!     })?;
//! }
//! let (at, sample) = &results[0];
//! assert_eq!((*at, sample.target.as_str(), sample.us), (Wall(1_763_820_000_000), "web", 870));
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! # Listing the targets of a fleet file
//!
//! ```
//! use tcpmon::fleet::{KeyRule, parse_fleet};
//!
//! let text = r#"{"targets": ["nas 192.168.1.10:445"]}"#;
//! let fleet = parse_fleet(text.as_bytes(), KeyRule::Required).expect("a valid file");
//! let targets: Vec<_> = fleet.targets().collect();
//! assert_eq!(targets[0].name.as_str(), "nas");
//! assert_eq!(targets[0].address.to_string(), "192.168.1.10:445");
//! ```
//!
//! `docs/inside/architecture.md` describes the layers behind these.
#![forbid(unsafe_code)]

pub mod agent;
pub mod base;
mod config;
pub mod fleet;
mod line;
mod link;
pub mod manager;
pub mod model;
pub mod net;
pub mod probe;
pub mod server;
pub mod sys;
#[doc(hidden)]
pub mod testing;

#[cfg(test)]
mod sim;
