//! The interface to the operating system, apart from the network: the clock, threads, the log,
//! files, the journal, child processes, services, the terminal and the command line.

pub(crate) mod boot_time;
pub(crate) mod budget;
pub(crate) mod cancellation;
pub(crate) mod child_process;
pub mod cli;
pub mod clock;
pub(crate) mod container;
pub(crate) mod environment;
pub mod files;
pub(crate) mod host;
pub mod journal;
pub mod line_reader;
pub mod log;
pub mod notifier;
pub(crate) mod service;
pub mod terminal;
pub mod threads;
