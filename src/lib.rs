//! tcpmon: a distributed TCP monitor in three programs.
//!
//! A layer may use only those above it in this list; only the edges touch the
//! clock, sockets, files and threads. The middle is pure: time is an argument.
//!
//! ```text
//! ground    error  text  json  words  units  crc32  crypto
//! model     script  model  key  invitation  record  muted  alert  influx  config
//! logic     network  schedule  stats  metrics  talk  tls
//! protocol  proto
//! edges     clock  bell  threads  log  files  cli  net  channel  journal  probe  term  http  deliver
//! agent     agent
//! programs  server  manager
//! ```
#![forbid(unsafe_code)]

pub mod crc32;
pub mod crypto;
pub mod error;
pub mod json;
pub mod text;
pub mod units;
pub mod words;

pub mod alert;
pub mod config;
pub mod influx;
pub mod invitation;
pub mod key;
pub mod model;
pub mod muted;
pub mod record;
pub mod script;

pub mod metrics;
pub mod network;
pub mod schedule;
pub mod stats;
pub mod talk;
pub mod tls;

pub mod proto;

pub mod bell;
pub mod channel;
pub mod cli;
pub mod clock;
pub mod deliver;
pub mod files;
pub mod http;
pub mod journal;
pub mod log;
pub mod net;
pub mod probe;
pub mod term;
pub mod threads;

pub mod agent;
pub mod manager;
pub mod server;

#[cfg(test)]
mod sim;
