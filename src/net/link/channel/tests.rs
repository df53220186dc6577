//! Tests of the addresses that a side without a key may connect to.

use super::*;
use crate::net::listen;
use std::net::Ipv4Addr;

/// A hosts file may give `localhost` another address. Here it is the unspecified address: that
/// is not a loopback address, but connections to it reach this host.
#[test]
fn without_a_key_localhost_must_resolve_to_loopback() {
    let listener = listen::bind("127.0.0.1:0".parse().unwrap()).unwrap();
    let port = listener.local_addr().unwrap().port();
    let resolver = Resolver::with(|_| Ok(vec![Ipv4Addr::UNSPECIFIED.into()]));
    let address = format!("localhost:{port}").parse().unwrap();
    let me = LocalEndpoint {
        identity: &Identity::new([1; 32]),
        role: Role::Agent,
        name: &"attic".parse().unwrap(),
        instance: Id(1),
    };
    let refused = dial(&resolver, &address, None, &mut 0, &me);
    let text = refused.err().unwrap().to_string();
    assert!(text.contains("is not a loopback address here"), "{text}");
}
