//! In-process fake agents that connect to a real manager and send synthetic records at any rate.

use std::net::{SocketAddr, TcpListener};

use tcpmon::model::record::Body;
use tcpmon::model::{Epoch, Failure, FailureKind, Mono, Name, Phases, Sample, Wall, record};
use tcpmon::sys::clock;
use tcpmon::testing::{
    Channel, ChannelWriter, EpochRange, Identity, LocalEndpoint, Message, Role, SeqSpan, Status,
    channel,
};

use crate::support::{SCRIPT_TIMEOUT, name};

/// A fake agent that is connected to a manager.
pub struct Fake {
    epoch: Epoch,
    /// The last number sent.
    pub seq: u64,
    writer: ChannelWriter,
    lines: String,
}

/// A fake agent that waits for a manager to connect.
pub struct Waiting {
    name: Name,
    identity: Identity,
    listener: TcpListener,
}

impl Waiting {
    pub fn new(number: usize) -> Waiting {
        Waiting {
            name: name(&format!("agent-{number:03}")),
            identity: Identity::new([1 + number as u8; 32]),
            listener: TcpListener::bind("127.0.0.1:0").expect("listen"),
        }
    }

    pub fn addr(&self) -> SocketAddr {
        self.listener.local_addr().expect("bound")
    }

    pub fn entry(&self) -> String {
        let (name, addr) = (&self.name, self.addr());
        format!(r#"{{"name":"{name}","address":"{addr}"}}"#)
    }

    /// Waits for the manager, says that there are `backlog` records, and waits until the manager
    /// asks for them. Later messages of the manager are read and ignored.
    pub fn greet(&self, backlog: u64) -> Fake {
        let (stream, _) = self.listener.accept().expect("a connection");
        let me = LocalEndpoint {
            identity: &self.identity,
            role: Role::Agent,
            name: &self.name,
            instance: self.identity.id,
        };
        let answered = channel::accept_handshake(stream, &me, |_| Ok(None), |_, _, _| Ok(()));
        let (channel, ()) = answered.unwrap_or_else(|_| panic!("{}: no greeting", self.name));
        let Channel { mut reader, mut writer, .. } = channel;
        let epoch = Epoch(self.identity.id.0);
        let beat = beat(epoch, backlog);
        writer.write(beat.line().as_bytes()).expect("a beat");
        let until = clock::mono().after(SCRIPT_TIMEOUT);
        loop {
            assert!(reader.wait(until, "manager").expect("a line"));
            if let Ok(Message::Resume(_)) = Message::parse(reader.line()) {
                break;
            }
        }
        std::thread::spawn(move || while reader.wait(Mono(u64::MAX), "manager").is_ok() {});
        let line = Message::Epoch(epoch).line();
        writer.write(line.as_bytes()).expect("its epoch");
        Fake { epoch, seq: 0, writer, lines: String::new() }
    }
}

fn beat(epoch: Epoch, last: u64) -> Message {
    let first = 1;
    let epochs = vec![EpochRange { epoch, first, last }];
    let status = Some(Status { more: false, epochs, ..Status::default() });
    let at = clock::wall();
    Message::Beat { at, status: status.map(Box::new) }
}

impl Fake {
    /// Adds a result of the target to what is sent next.
    pub fn result(&mut self, target: &Name, at: Wall) {
        self.seq += 1;
        write_at(&mut self.lines, target, at, self.seq);
    }

    /// How many bytes wait to be sent.
    pub fn waiting(&self) -> usize {
        self.lines.len()
    }

    /// Sends what waits.
    pub fn send(&mut self) {
        self.writer.write(self.lines.as_bytes()).expect("send records");
        self.lines.clear();
    }

    pub fn beat(&mut self) {
        let beat = beat(self.epoch, self.seq);
        self.writer.write(beat.line().as_bytes()).expect("a beat");
    }

    /// Says that the manager now has every state up to the last number. Later results are live.
    pub fn now(&mut self) {
        let now = Message::Now { epoch: self.epoch, seq: self.seq, targets: Vec::new() };
        self.writer.write(now.line().as_bytes()).expect("a state");
    }
}

/// Writes a result with this number. Its time is ten seconds after that of the number before.
pub fn write(out: &mut String, target: &Name, seq: u64) {
    write_at(out, target, Wall(1_763_820_000_000 + seq * 10_000), seq);
}

fn write_at(out: &mut String, target: &Name, at: Wall, seq: u64) {
    let body = Body::Result(sample(target, at, seq));
    record::write_line(out, SeqSpan { first: seq, seq }, at, &body);
}

/// A result of a target that answers.
pub fn answer(target: &Name) -> Body {
    Body::Result(sample(target, Wall(1_763_820_000_000), 1))
}

/// A result as a real agent would have it: mostly answers of varying speed, sometimes a refusal.
pub fn sample(target: &Name, at: Wall, seq: u64) -> Sample {
    let noise = seq.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 40;
    let us = 800 + noise % 400 + (noise % 17) * (noise % 13) * 10;
    let failure = noise.is_multiple_of(200).then(|| Failure {
        why: FailureKind::Refused,
        text: "connect to 10.0.0.7:5432: refused".to_string(),
    });
    Sample {
        target: target.clone(),
        at,
        us,
        phases: Phases {
            connect: failure.is_none().then_some(us - 20),
            close: failure.is_none().then_some(90),
            ..Phases::default()
        },
        failure,
        tries: 1,
        late_us: 0,
        network: None,
        slow_addr: None,
        other_server: None,
        addr: None,
        tls: None,
    }
}
