//! Tests the meter by itself.

mod meter;
mod symptoms;

use std::net::IpAddr;

use crate::model::Mono;

const S: u64 = 1_000_000;
const MANAGER: &str = "198.19.0.1";
const NAS: &str = "192.168.1.10";
const WEB: &str = "203.0.113.10";
const ONE_HOSTER: [&str; 2] = [WEB, "203.0.113.20"];
const THREE_NETWORKS: [&str; 3] = [WEB, "192.0.2.10", "198.18.0.10"];

fn ip(text: &str) -> IpAddr {
    text.parse().unwrap()
}

fn at(second: u64) -> Mono {
    Mono(second * S)
}
