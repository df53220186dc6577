//! Attends to a manager that has connected. One thread reads its messages, a second one sends.

use std::net::{SocketAddr, TcpStream};
use std::sync::Arc;
use std::time::Duration;

use super::sender::Sender;
use super::session::{Session, admit};
use crate::agent::Agent;
use crate::base::error::{Context, Result};
use crate::model::key::Key;
use crate::net::connection_limiter::ConnectionLimiter;
use crate::net::link::channel::{self, Channel, ChannelReader, ChannelWriter, NoChannel};
use crate::net::link::protocol::handshake;
use crate::net::link::protocol::{Hello, Open};
use crate::sys::clock;
use crate::sys::log;
use crate::sys::threads::{self, STACK_BYTES, lock};

/// A manager acknowledges records sooner than this, if they reach it.
const UNDELIVERED_AFTER: Duration = Duration::from_secs(20);

/// Serves a manager that has connected, until its session ends. Logs the beginning and the end.
pub fn serve(
    agent: &Arc<Agent>,
    door: &Arc<ConnectionLimiter>,
    stream: TcpStream,
    peer: SocketAddr,
) {
    let stream = Arc::new(stream);
    let Some(pass) = door.admit(&stream, peer) else {
        return;
    };
    let pick = |open: &Open| handshake::pick(agent.keys.as_deref(), open);
    let admit = |hello: &Hello, key: Option<&Key>, _: &_| admit(agent, hello, key, Some(peer.ip()));
    match channel::answer(stream, &agent.me(), pick, admit) {
        Ok((channel, session)) => {
            pass.proved(channel.key.is_some());
            drop(pass);
            attend(session, channel, &format!("from {peer}"));
        }
        Err(NoChannel::Left) => {}
        Err(NoChannel::Failed(error)) => pass.failed(&error),
        Err(NoChannel::Refused(error)) => {
            log::line(format_args!("connection from {peer}: {error}"));
        }
    }
}

/// Runs a session until it ends. Returns whether the manager began to work, and did not refuse the
/// agent. `whence` is the manager's address for the log.
pub fn attend(session: Arc<Session>, channel: Channel, whence: &str) -> bool {
    let name = &channel.peer.name;
    let agent = Arc::clone(&session.agent);
    agent.say(format_args!("manager {name} connected {whence}"));
    let ended = run(&session, channel.reader, channel.writer);
    let ended = ended.unwrap_or_else(|error| error.to_string());
    let has_resumed = lock(&session.shared).resumed;
    let is_undelivered = has_delivered_nothing(&session);
    drop(session);
    agent.say(format_args!("manager {name} {whence}: {ended}"));
    if is_undelivered {
        log::line(format_args!(
            "manager {name} acknowledged none of the results sent to it; if this repeats, check \
             whether the path drops large packets (MTU)"
        ));
    }
    has_resumed
}

/// Returns whether a session had long enough to deliver records, and delivered none.
fn has_delivered_nothing(session: &Session) -> bool {
    let flow = &lock(&session.shared).flow;
    let waited = flow.unacknowledged_for(clock::mono());
    !flow.has_delivered() && waited.is_some_and(|waited| waited >= UNDELIVERED_AFTER)
}

/// Reads until the session ends; the text says why.
fn run(session: &Arc<Session>, mut reader: ChannelReader, writer: ChannelWriter) -> Result<String> {
    let closer = writer.stream.try_clone().context(|| "set up the connection".to_string())?;
    let sending = Arc::clone(session);
    let sender = threads::start("send", STACK_BYTES, move || send(&sending, writer))?;
    let ended = session.read(&mut reader);
    lock(&session.shared).ended = true;
    session.agent.bell.ring();
    channel::cut(&closer);
    sender.join();
    Ok(ended)
}

/// Sends until the session ends, then closes the connection.
fn send(session: &Arc<Session>, mut writer: ChannelWriter) {
    let mut sender = Sender::new(Arc::clone(session));
    while !session.over() {
        let heard = session.agent.bell.heard();
        let mut out = Vec::new();
        sender.fill(&mut out);
        if out.is_empty() {
            session.agent.bell.wait(heard, sender.wake_at());
        } else if let Err(error) = writer.write(&out) {
            // If the session was ended from here, the reason was logged.
            if !session.over() {
                log::line(format_args!("send to manager {}: {error}", session.manager.name));
            }
            break;
        }
    }
    channel::cut(&writer.stream);
}
