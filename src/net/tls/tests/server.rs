//! A server for tests. It accepts any client.

use std::io::{self, Read, Write};

use crate::base::crypto::{Hash, sha256};
use crate::model::Wall;
use crate::model::script::unhex;
use crate::net::tls::bytes::{Bytes, frame_record, message, write_length_prefixed};
use crate::net::tls::hello::{Client, X25519};
use crate::net::tls::keys::{Cipher, DATA, TrafficKeys, derive, secrets};
use crate::net::tls::records::{CHANGE_CIPHER, HANDSHAKE, RecordLayer};
use crate::net::tls::session::tls12::MasterSecret;

/// One of the certificates in `certificates.txt`.
pub fn certificate(name: &str) -> Vec<u8> {
    let mut lines = include_str!("../certificates.txt").lines();
    let found = lines.find_map(|line| line.strip_prefix(name)?.strip_prefix(' '));
    unhex(found.expect(name)).unwrap()
}

/// The message with this certificate.
pub fn certificate_message(certificate: &[u8]) -> Vec<u8> {
    let mut body = vec![0];
    write_length_prefixed(&mut body, 3, |out| {
        write_length_prefixed(out, 3, |out| out.extend(certificate));
        out.extend([0, 0]);
    });
    message(11, &body)
}

/// Returns the first record of a TLS 1.2 server that chooses `suite`, up to its certificate.
pub fn old_greeting(suite: [u8; 2]) -> Vec<u8> {
    let hello = [&[3, 3][..], &[5; 32], &[0], &suite, &[0]].concat();
    let certificate = message(11, &certificate_message(&certificate("www"))[5..]);
    frame_record([HANDSHAKE, 3, 3], &[message(2, &hello), certificate].concat())
}

/// The server's side of a connection.
pub struct Served<S> {
    stream: S,
    pub reading: RecordLayer,
    pub writing: TrafficKeys,
}

/// Does the handshake. It sends these messages before its last one.
pub fn serve<S: Read + Write>(mut stream: S, messages: &[u8]) -> io::Result<Served<S>> {
    let mut reading = RecordLayer::default();
    let (_, hello) = reading.next(&mut stream)?.ok_or(io::ErrorKind::UnexpectedEof)?;
    let mut own = Client::new("", &[7; 32], Wall(0), &|chain| chain.path(&[]));
    let session = Bytes(&hello[38..]).length_prefixed(1).unwrap_or_default();
    own.session.copy_from_slice(session);
    let answer = {
        let mut body = [&[3, 3][..], &[5; 32], &[32], &own.session, &[0x13, 3, 0]].concat();
        write_length_prefixed(&mut body, 2, |out| {
            out.extend([0, 43, 0, 2, 3, 4, 0, 51, 0, 36, 0, 29, 0, 32]);
            out.extend(own.share(X25519).expect("a share"));
        });
        message(2, &body)
    };
    let at = hello.windows(4).position(|bytes| bytes == [0, 29, 0, 32]).expect("a share");
    let shared = own.shared(X25519, &hello[at + 4..at + 36]).expect("a share");
    let (handshake, master) = secrets(Hash::Sha256, &shared);
    let mut transcript = [hello, answer.clone()].concat();
    let hash = sha256(&transcript);
    let keys = |secret: &[u8], label, hash: &[u8]| {
        TrafficKeys::new(Cipher::ChaCha20Poly1305, derive(Hash::Sha256, secret, label, hash))
    };
    let mut writing = keys(&handshake, "s hs traffic", &hash);
    reading.change_keys(keys(&handshake, "c hs traffic", &hash))?;
    transcript.extend(messages);
    let finished = message(20, &writing.finished(&transcript));
    let flight = writing.seal(HANDSHAKE, &[messages, &finished].concat());
    stream.write_all(&[frame_record([HANDSHAKE, 3, 3], &answer), flight].concat())?;
    transcript.extend(finished);
    let hash = sha256(&transcript);
    while reading.next(&mut stream)?.is_some_and(|(_, message)| message[0] != 20) {}
    reading.change_keys(keys(&master, "c ap traffic", &hash))?;
    Ok(Served { stream, reading, writing: keys(&master, "s ap traffic", &hash) })
}

/// The end of a server's handshake in TLS 1.2: from here on, all is encrypted.
pub fn finish(keys: &mut TrafficKeys, finished: &[u8]) -> Vec<u8> {
    [frame_record([CHANGE_CIPHER, 3, 3], &[1]), keys.seal(HANDSHAKE, finished)].concat()
}

/// Does the handshake of TLS 1.2 with this cipher suite. `is_extended`: with an extended master secret.
/// `finish` makes its last records.
pub fn serve_old<S: Read + Write>(
    mut stream: S,
    (code, cipher): (u16, Cipher),
    is_extended: bool,
    finish: fn(&mut TrafficKeys, &[u8]) -> Vec<u8>,
) -> io::Result<Served<S>> {
    let mut reading = RecordLayer::default();
    let next = |stream: &mut S, reading: &mut RecordLayer| {
        let (_, message) = reading.next(stream)?.ok_or(io::ErrorKind::UnexpectedEof)?;
        io::Result::Ok(message)
    };
    let hello = next(&mut stream, &mut reading)?;
    let own = Client::new("", &[7; 32], Wall(0), &|chain| chain.path(&[]));
    let [high, low] = code.to_be_bytes();
    let mut answer = [&[3, 3][..], &[5; 32], &[0, high, low, 0]].concat();
    if is_extended {
        answer.extend([0, 4, 0, 23, 0, 0]);
    }
    let share = own.share(X25519).expect("a share");
    let signature = [4, 3, 0, 2, 1, 1];
    let flight = [
        message(2, &answer),
        // There is no context before the list. The extensions stay: two bytes are too few to be read as
        // another certificate.
        message(11, &certificate_message(&certificate("www"))[5..]),
        message(12, &[&[3, 0, 29, 32], &share[..], &signature].concat()),
        message(14, &[]),
    ];
    let flight = flight.concat();
    stream.write_all(&frame_record([HANDSHAKE, 3, 3], &flight))?;
    let exchange = next(&mut stream, &mut reading)?;
    let shared = own.shared(X25519, &exchange[5..]).expect("a shared secret");
    let mut transcript = [&hello[..], &flight, &exchange].concat();
    let randoms = [&hello[6..38], &[5; 32]];
    let secret =
        MasterSecret::new(cipher, &shared, randoms, is_extended.then_some(&transcript[..]));
    let [theirs, mut writing] = secret.keys(randoms);
    reading.pending_keys = Some(theirs);
    let finished = next(&mut stream, &mut reading)?;
    assert_eq!(finished[4..], secret.finished("client finished", &transcript));
    transcript.extend(finished);
    let finished = message(20, &secret.finished("server finished", &transcript));
    stream.write_all(&finish(&mut writing, &finished))?;
    Ok(Served { stream, reading, writing })
}

impl<S: Read + Write> Served<S> {
    /// The client's next data or message; empty at the end.
    pub fn heard(&mut self) -> io::Result<Vec<u8>> {
        Ok(self.reading.next(&mut self.stream)?.unwrap_or_default().1)
    }

    pub fn say(&mut self, text: &[u8]) -> io::Result<()> {
        self.send(DATA, text)
    }

    /// Sends a record of any type.
    pub fn send(&mut self, kind: u8, content: &[u8]) -> io::Result<()> {
        self.stream.write_all(&self.writing.seal(kind, content))
    }
}
