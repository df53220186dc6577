//! The integration tests. They start the real programs on loopback, on port 0, and wait for what
//! these print. `support` starts and watches programs; every other module tests one subject.

mod account;
mod agent;
mod alerts;
mod bugs;
mod check;
mod first;
mod fleet;
mod guest;
mod guide;
mod help;
mod history;
mod protocol;
mod reference;
mod rehearse;
mod scenario;
mod script;
mod server;
mod silence;
mod sites;
mod support;
mod target;
mod tidy;
mod torture;
mod trust;
mod unchecked;
mod web;
