//! Accepts agents that connect to this manager. Agents that are not in the fleet file, or that have
//! no valid key, are refused. Repeated refusals are logged only once.

use std::cell::OnceCell;
use std::net::{IpAddr, SocketAddr, TcpStream};
use std::sync::Arc;

use crate::base::error::{Error, Result};
use crate::fleet::{Contact, KeyRule};
use crate::link::channel::{self, AcceptError};
use crate::link::protocol::Open;
use crate::link::protocol::handshake::Refusal;
use crate::manager::collect::link::Link;
use crate::manager::runtime::Core;
use crate::manager::store::invitations;
use crate::model::Name;
use crate::model::key::Key;
use crate::net::connection_limiter::{self, ConnectionLimiter};
use crate::net::listen;
use crate::sys::clock;

/// Starts accepting agents on `addr`, and returns the bound address.
pub fn start(core: &Arc<Core>, addr: SocketAddr) -> Result<SocketAddr> {
    let acceptor = Arc::clone(core);
    let notifier = Arc::clone(core);
    let limiter = ConnectionLimiter::for_links(move |line| notifier.notice(line));
    let bound =
        listen::start(addr, "join", connection_limiter::THREADS_MAX, move |stream, peer| {
            handle_connection(&acceptor, &limiter, stream, peer);
        })?;
    core.listens_on.get_or_init(|| bound);
    Ok(bound)
}

/// Runs the handshake, and then hands the connection over to the `Link` that manages the agent. If
/// the agent presents an invitation instead, it is exchanged for a permanent key and the connection
/// is closed.
fn handle_connection(
    core: &Arc<Core>,
    limiter: &Arc<ConnectionLimiter>,
    stream: TcpStream,
    peer: SocketAddr,
) {
    let stream = Arc::new(stream);
    let Some(pass) = limiter.admit(&stream, peer) else {
        return;
    };
    // These cells are filled in during the handshake. `link` stays empty for an agent that is
    // joining with an invitation.
    let agent_name = OnceCell::new();
    let link = OnceCell::new();
    let handshake = channel::accept_handshake(
        stream,
        &core.me(),
        |open| {
            let name = open.agent.as_ref();
            let name =
                name.ok_or_else(|| Refusal::without_reply("it did not send an agent name"))?;
            let name = agent_name.get_or_init(|| name.clone());
            if let Some(key) = find_invitation(core, name, open) {
                return Ok(Some(key));
            }
            let (agent_link, key) = find_link(core, name, open, peer.ip())?;
            link.get_or_init(|| agent_link);
            Ok(key)
        },
        |remote, key, session_secret| {
            if let Some(link) = link.get() {
                return link.check_instance(remote);
            }
            redeem_invitation(core, &remote.name, key, *session_secret)
                .map_err(|error| Refusal::with_reply(error.to_string()))
        },
    );
    match (handshake, agent_name.get()) {
        (Ok((channel, ())), Some(name)) => {
            pass.record_authenticated(channel.key.is_some());
            match link.get() {
                Some(link) => link.accept_connection(channel),
                None => core.notice(format!("agent {name} has joined with its invitation")),
            }
        }
        (Err(AcceptError::Failed(error)), None) => pass.log_failure(&error),
        // `report_failure` logs the error only once, no matter how often the agent retries.
        (Err(AcceptError::Failed(error) | AcceptError::Refused(error)), Some(name)) => {
            core.report_failure(format!("agent {name} asks to join: {error}"));
        }
        _ => {}
    }
}

/// Replaces an agent's invitation with a permanent key. The handshake's session secret becomes that
/// key.
fn redeem_invitation(
    core: &Arc<Core>,
    name: &Name,
    key: Option<&Key>,
    secret: [u8; 32],
) -> Result<()> {
    let data = core.data();
    core.change_keys(|| {
        // Check the invitation again, because another connection may have used it since this
        // handshake began.
        if key.and_then(|key| invitations::find(data, name, key.id(), clock::wall())).is_none() {
            return Err(Error::new("its invitation is not valid"));
        }
        invitations::accept(data, name, secret)
    })
}

/// Returns the invitation key that the agent presents, provided that the key is valid and the agent
/// is in the fleet file.
fn find_invitation(core: &Core, name: &Name, open: &Open) -> Option<Key> {
    core.fleet().all_agents().find(|agent| agent.name == *name)?;
    invitations::find(core.data(), name, open.key?, clock::wall())
}

/// Returns the named agent's `Link` and key, or the reason for refusing the connection.
fn find_link(
    core: &Core,
    name: &Name,
    open: &Open,
    peer_ip: IpAddr,
) -> Result<(Arc<Link>, Option<Key>), Refusal> {
    let Some(link) = core.link_named(name).filter(|link| !link.is_leaving()) else {
        let is_invited = core.fleet().invited.iter().any(|agent| agent.name == *name);
        let reason =
            if is_invited { "its invitation is not valid" } else { "it is not in the fleet file" };
        return Err(Refusal::unauthenticated(reason));
    };
    if link.contact != Contact::DialsIn {
        let text = "the fleet file has an address for it, not \"dials_in\": true";
        return Err(Refusal::unauthenticated(text));
    }
    let may_lack_key =
        peer_ip.to_canonical().is_loopback() || core.options.key_rule == KeyRule::Waived;
    if link.key_file.is_none() && !may_lack_key {
        return Err(Refusal::unauthenticated(format!(
            "it connects from another host without a key: run tcpmon-manager invite {name}"
        )));
    }
    let key = link.select_key(open)?;
    Ok((link, key))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::link::protocol::VERSION;
    use crate::manager::shared::ManagerOptions;
    use crate::sys::clock::simulated as time;
    use crate::sys::files;

    #[test]
    fn a_damaged_key_locks_out_only_its_agent() {
        let _time = time::start(1);
        for damaged in ["", "tcpmon-key agent attic own AAAA"] {
            let dir = tempfile::tempdir().unwrap();
            let attic: Name = "attic".parse().unwrap();
            invitations::lock_out(dir.path(), &attic).unwrap();
            let key_file = invitations::key_file(dir.path(), &attic);
            files::replace(&key_file, damaged.as_bytes()).unwrap();
            let path = dir.path().join("fleet.json");
            files::replace(
                &path,
                br#"{"local":false,"agents":[{"name":"attic","dials_in":true}]}"#,
            )
            .unwrap();

            let core = Core::assemble(ManagerOptions::of_test(dir.path()), None).unwrap();
            core.load(&path).unwrap();
            assert!(core.link_named(&attic).unwrap().key_file.is_some());
            assert_eq!(
                std::fs::read(key_file.with_extension("key.bad")).unwrap(),
                damaged.as_bytes()
            );
            let events = core.board().events_after(0);
            assert!(events.iter().any(|event| event.text.ends_with("invite attic")), "{events:?}");
        }
    }

    #[test]
    fn an_invited_agent_is_on_the_board_once_it_has_joined() {
        let _time = time::start(1);
        let dir = tempfile::tempdir().unwrap();
        let core = Core::assemble(ManagerOptions::of_test(dir.path()), None).unwrap();
        let (path, attic) = (dir.path().join("fleet.json"), "attic".parse::<Name>().unwrap());
        invitations::invite(dir.path(), &attic, false).unwrap();
        let own = invitations::key_file(dir.path(), &attic);
        let by_hand = dir.path().join("by-hand.key");
        files::replace(&by_hand, &std::fs::read(&own).unwrap()).unwrap();
        let on_board = || {
            let now = core.snapshot(core.now());
            let agents: Vec<Name> = now.agents.into_iter().map(|agent| agent.name).collect();
            let rows: Vec<Name> = now.rows.into_iter().map(|row| row.agent).collect();
            assert_eq!(rows, agents);
            (agents.contains(&attic), now.invited.contains(&(attic.clone(), true)))
        };
        let by_hand = format!(r#","key_file":{by_hand:?}"#);
        for (key_file, expected) in [(&*by_hand, (true, false)), ("", (false, true))] {
            let text = format!(
                r#"{{"agents":[{{"name":"attic","dials_in":true{key_file}}}],
                    "local":true,"targets":["web h:80"]}}"#
            );
            files::replace(&path, text.as_bytes()).unwrap();
            core.load(&path).unwrap();
            assert_eq!(on_board(), expected, "{key_file:?}");
        }
        core.change_keys(|| invitations::accept(dir.path(), &attic, [7; 32])).unwrap();
        assert_eq!(on_board(), (true, false));
    }

    #[test]
    fn an_agent_without_a_key_must_be_local_unless_keys_are_waived() {
        let _time = time::start(1);
        let dir = tempfile::tempdir().unwrap();
        let fleet = dir.path().join("fleet.json");
        let text = r#"{"agents":[{"name":"attic","dials_in":true}]}"#;
        files::replace(&fleet, text.as_bytes()).unwrap();
        let attic: Name = "attic".parse().unwrap();
        let open =
            Open { version: VERSION, agent: Some(attic.clone()), key: None, public: [7; 32] };
        for (key_rule, elsewhere) in [(KeyRule::Required, false), (KeyRule::Waived, true)] {
            let options = ManagerOptions { key_rule, ..ManagerOptions::of_test(dir.path()) };
            let core = Core::assemble(options, None).unwrap();
            core.load(&fleet).unwrap();
            for (from, expected) in [
                ("127.0.0.1", true),
                ("::ffff:127.0.0.1", true),
                ("192.0.2.7", elsewhere),
                ("::ffff:192.0.2.7", elsewhere),
            ] {
                let link = find_link(&core, &attic, &open, from.parse().unwrap());
                assert_eq!(link.is_ok(), expected, "{from} {key_rule:?}");
            }
        }
    }
}
