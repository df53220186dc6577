//! The interface to the operating system, apart from the network: the clock, threads, the log,
//! files, the journal, child processes, services, the terminal and the command line.

pub(crate) mod boot_time;
pub(crate) mod budget;
pub(crate) mod cancellation;
pub(crate) mod child_process;
pub(crate) mod cli;
pub mod clock;
pub(crate) mod container;
pub(crate) mod environment;
pub(crate) mod files;
pub(crate) mod host;
pub mod journal;
pub(crate) mod line_reader;
pub(crate) mod log;
pub(crate) mod notifier;
pub(crate) mod service;
pub(crate) mod terminal;
pub(crate) mod threads;
