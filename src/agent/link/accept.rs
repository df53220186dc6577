//! Accepts connections from managers and runs sessions, with one thread to read and one to send.

use std::net::{SocketAddr, TcpStream};
use std::sync::Arc;
use std::time::Duration;

use super::sender::Sender;
use super::session::{Session, admit};
use crate::agent::Agent;
use crate::agent::known_managers::Activity;
use crate::base::error::{Context, Result};
use crate::link::channel::{self, AcceptError, Channel, ChannelReader, ChannelWriter};
use crate::link::protocol::{Hello, Message, Open, handshake};
use crate::model::key::Key;
use crate::net::connection_limiter::ConnectionLimiter;
use crate::sys::threads::{self, STACK_BYTES, lock};
use crate::sys::{clock, log};

/// Records that are still unacknowledged after this long have probably not reached the manager.
const UNDELIVERED_AFTER: Duration = Duration::from_secs(20);
/// How often to check whether a log line about a manager without contact is due.
const CONTACT_POLL_INTERVAL: Duration = Duration::from_secs(5);

/// Authenticates an incoming connection and runs its session to the end.
pub fn serve(
    agent: &Arc<Agent>,
    limiter: &Arc<ConnectionLimiter>,
    stream: TcpStream,
    peer: SocketAddr,
) {
    let stream = Arc::new(stream);
    let Some(permit) = limiter.admit(&stream, peer) else {
        return;
    };
    let select_key = |open: &Open| handshake::select_key(agent.keys.as_deref(), open);
    let admit = |hello: &Hello, key: Option<&Key>, _: &_| admit(agent, hello, key, Some(peer.ip()));
    let handshake = channel::accept_handshake(stream, &agent.me(), select_key, admit);
    match handshake {
        Ok((channel, session)) => {
            permit.record_authenticated(channel.key.is_some());
            drop(permit);
            run_session(session, channel, &format!("from {peer}"), false);
        }
        Err(AcceptError::ClosedEarly) => {}
        Err(AcceptError::Failed(error)) => permit.log_failure(&error),
        Err(AcceptError::Refused(error)) => {
            log::line(format_args!("connection from {peer}: {error}"));
        }
    }
}

/// Runs a session until it ends, and logs its start and end. `origin` describes the manager's
/// address, and `dials` says whether the agent made the connection.
///
/// Returns `true` if the manager asked for records, which shows that it accepted the agent.
pub fn run_session(session: Arc<Session>, channel: Channel, origin: &str, dials: bool) -> bool {
    let Channel { peer, mut reader, writer, .. } = channel;
    let name = &peer.name;
    let agent = Arc::clone(&session.agent);
    let mut last_contact = None;
    let observe = |line: &[u8]| {
        // A manager that begins with `bye` refuses the agent, or only looks at it.
        if last_contact.is_none() && matches!(Message::parse(line), Ok(Message::Bye { .. })) {
            return;
        }
        let activity = agent.activity(dials);
        if last_contact.replace(activity).is_none() {
            let line = format!("manager {name} connected {origin}");
            let line = lock(&agent.managers)
                .contact_log(peer.id)
                .and_then(|log| log.record_start(line, activity));
            line.inspect(|line| agent.log_info(format_args!("{line}")));
        }
    };
    let reason =
        run(&session, &mut reader, writer, observe).unwrap_or_else(|error| error.to_string());
    // A manager that closed the connection itself was reachable until now.
    let current = agent.activity(dials);
    let last_contact = last_contact.map(|last| {
        if reader.is_closed { current } else { Activity { targets: current.targets, ..last } }
    });

    let mut managers = lock(&agent.managers);
    let lost = last_contact.filter(|_| managers.is_current(session.serial));
    let lines = match managers.contact_log(peer.id) {
        _ if reason.is_empty() && lost.is_none() => Vec::new(),
        Some(log) => log.record_end(name, origin, &reason, lost),
        None => vec![format!("manager {name} {origin}: {reason}")],
    };
    drop(managers);
    let has_resumed = lock(&session.shared).resumed;
    let waited = lock(&session.shared).flow.undelivered_for(clock::mono());
    drop(session);
    for line in lines {
        agent.log_info(format_args!("{line}"));
    }
    if waited >= UNDELIVERED_AFTER {
        log::line(format_args!(
            "manager {name} acknowledged none of the results sent to it; if this repeats, check \
             whether the path drops large packets (MTU)"
        ));
    }
    has_resumed
}

/// Starts the thread that logs how many results are waiting for managers without contact.
/// `dials` says whether the agent connects to its managers.
pub fn start_contact_reports(agent: &Arc<Agent>, dials: bool) -> Result<()> {
    let agent = Arc::clone(agent);
    let report = move || {
        loop {
            clock::sleep(CONTACT_POLL_INTERVAL);
            let activity = agent.activity(dials);
            let lines = lock(&agent.managers).poll_contact_logs(activity);
            lines.into_iter().for_each(log::line);
            agent.retry_saving_config();
        }
    };
    threads::start("contact", STACK_BYTES, report).map(drop)
}

/// Spawns the sending thread, and reads messages on the current thread. Returns the reason why the
/// session ended.
fn run(
    session: &Arc<Session>,
    reader: &mut ChannelReader,
    writer: ChannelWriter,
    observe: impl FnMut(&[u8]),
) -> Result<String> {
    let closer = writer.stream.try_clone().context(|| "set up the connection")?;
    let sending = Arc::clone(session);
    let sender = threads::start("send", STACK_BYTES, move || send(&sending, writer))?;
    let ended = session.read(reader, observe);
    lock(&session.shared).ended = true;
    session.agent.notifier.notify();
    channel::shut_down(&closer);
    sender.join();
    Ok(ended)
}

/// Sends messages until the session ends, then closes the connection.
fn send(session: &Arc<Session>, mut writer: ChannelWriter) {
    let mut sender = Sender::new(Arc::clone(session));
    while !session.has_ended() {
        let generation = session.agent.notifier.generation();
        let mut out = Vec::new();
        sender.fill(&mut out);
        if out.is_empty() {
            session.agent.notifier.wait(generation, sender.wake_at());
        } else if let Err(error) = writer.write(&out) {
            // Don't log the error if we ended the session ourselves, because the reason is logged
            // elsewhere.
            let has_resumed = lock(&session.shared).resumed;
            if has_resumed && !session.has_ended() && !session.is_flapping() {
                log::line(format_args!("send to manager {}: {error}", session.manager.name));
            }
            break;
        }
    }
    channel::shut_down(&writer.stream);
}
