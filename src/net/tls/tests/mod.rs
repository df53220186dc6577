//! Tests the TLS client against the RFC 8448 trace, the test server and corrupted input.

pub mod server;

use std::io::{self, Cursor, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::thread::JoinHandle;

use super::bytes::{frame_record, message};
use super::hello::{Client, Offer};
use super::keys::{Cipher, DATA, TrafficKeys};
use super::names::labels;
use super::path::{CertPath, Chain};
use super::records::{HANDSHAKE, RecordLayer};
use super::x509::covers;
use super::{TlsSession, is_refusal};
use crate::base::units::parse_utc;
use crate::model::script::unhex;
use crate::model::{Flaw, Trust, Wall};
use crate::sim::fuzz::fuzz;
use server::{Served, certificate, certificate_message, finish, serve, serve_old};

/// A server that sends fixed bytes, and keeps what the client sends.
struct Replay {
    sent: Cursor<Vec<u8>>,
    received: Vec<u8>,
}

impl Replay {
    fn new(sent: Vec<u8>) -> Replay {
        Replay { sent: Cursor::new(sent), received: Vec::new() }
    }
}

impl Read for Replay {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.sent.read(buffer)
    }
}

impl Write for Replay {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.received.write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// A line of the trace.
fn traced(name: &str) -> Vec<u8> {
    let lines = include_str!("../rfc8448.txt").lines();
    let mut found = lines.filter_map(|line| line.strip_prefix(name)?.strip_prefix(' '));
    unhex(found.next().expect(name)).unwrap()
}

/// The client of the trace.
fn client(now: Wall) -> Client<'static> {
    let secret = [traced("secret"), vec![0; 16]].concat().try_into().unwrap();
    let (random, session) = ([0; 32], [0; 32]);
    Client { wants_proof: true, random, session, secret, ..Client::new("", &[0; 32], now, &alone) }
}

/// Judges a chain on a host that knows no authorities.
fn alone(chain: &Chain<'_>) -> CertPath {
    chain.path(&[])
}

/// All bytes that the server sends in the trace.
fn server_bytes() -> Vec<u8> {
    ["server_hello", "server_flight", "ticket", "server_data", "server_close"].map(traced).concat()
}

fn utc(text: &str) -> Wall {
    parse_utc(text).unwrap()
}

#[test]
fn a_connection_matches_the_trace_of_rfc_8448() {
    let mut server = Replay::new(server_bytes());
    let client = client(utc("2020-01-01"));
    let (seen, session) = client.connect_with(traced("client_hello"), &mut server);
    let seen = seen.unwrap();
    assert_eq!((&*seen.version, &*seen.cipher), ("TLS 1.3", "TLS_AES_128_GCM_SHA256"));
    let certificate = seen.certificate.unwrap();
    assert_eq!(certificate.until, utc("2026-07-30T01:23:59Z"));
    assert_eq!((&*certificate.issuer, certificate.flaw), ("rsa", None));
    let mut session = session.unwrap();
    let data: Vec<u8> = (0..50).collect();
    session.write(&mut server, &data).unwrap();
    assert_eq!(session.read(&mut server).unwrap(), data);
    assert_eq!(session.read(&mut server).unwrap(), []);
    session.close(&mut server).unwrap();
    let hello = [&[22, 3, 1, 0, 196][..], &traced("client_hello")].concat();
    let change_cipher = vec![20, 3, 3, 0, 1, 1];
    let rest = ["client_finished", "client_data", "client_close"].map(traced).concat();
    assert!(server.received == [hello, change_cipher, rest].concat());
}

#[test]
fn missing_or_changed_bytes_are_detected() {
    let sent = server_bytes();
    let data_from = |sent: Vec<u8>| {
        let mut server = Replay::new(sent);
        let hello = traced("client_hello");
        let (_, session) = client(Wall(0)).connect_with(hello, &mut server);
        session?.read(&mut server)
    };
    let data: Vec<u8> = (0..50).collect();
    assert_eq!(data_from(sent.clone()).unwrap(), data);
    // A stream that was cut, or a record with a length that is too great, just ends without data.
    let is_detected = |sent: Vec<u8>| data_from(sent).map_or(true, |data| data.is_empty());
    let close = traced("server_close").len();
    for at in (0..sent.len() - close).step_by(17) {
        assert!(is_detected(sent[..at].to_vec()), "cut at {at}");
        let mut flipped = sent.clone();
        flipped[at] ^= 1 << (at % 8);
        assert!(is_detected(flipped), "flipped at {at}");
    }
}

#[test]
fn a_certificates_dates_and_names_are_checked() {
    let (www, later, old) = (certificate("www"), certificate("later"), certificate("old"));
    let (wrong, expired, early) = (Flaw::OtherName, Flaw::Expired, Flaw::NotYet);
    for (certificate, host, now, issuer, until, flaw) in [
        (&www, "www.example.org", "2025-01-01", "Example CA", "2030-01-01", None),
        (&www, "WWW.Example.com", "2025-01-01", "Example CA", "2030-01-01", None),
        (&www, "", "2025-01-01", "Example CA", "2030-01-01", None),
        (&www, "example.com", "2025-01-01", "Example CA", "2030-01-01", Some(wrong)),
        (&www, "", "2030-01-01", "Example CA", "2030-01-01", Some(expired)),
        (&www, "", "2019-12-31", "Example CA", "2030-01-01", Some(early)),
        (&later, "", "2050-01-01", "bare", "2055-01-02T03:04:05Z", None),
        (&later, "", "2025-01-01", "bare", "2055-01-02T03:04:05Z", Some(early)),
        (&old, "", "2025-01-01", "Example CA", "2030-01-01", None),
        (&old, "www.example.org", "2025-01-01", "Example CA", "2030-01-01", Some(wrong)),
    ] {
        let message = certificate_message(certificate);
        let chain = Chain::read(&message[4..], true).unwrap();
        let found = chain.summary(host, utc(now), alone(&chain));
        let case = format!("{host} at {now}");
        assert_eq!((&*found.issuer, found.until, found.flaw), (issuer, utc(until), flaw), "{case}");
    }
    assert!(Chain::read(&certificate_message(b"0")[4..], true).is_none());
    assert!(Chain::read(&[0; 4], true).is_none());
}

#[test]
fn a_certificate_is_told_from_others() {
    let [(_, digest), issuer, subject, hosts] = labels(&certificate("www")).unwrap();
    assert_eq!((digest.len(), issuer.0, subject.0), (64, "issuer", "subject"));
    assert_eq!(hosts, ("subjectalternative", "www.example.org,*.example.com".to_string()));
    assert_eq!(labels(b"0"), None);
}

#[test]
fn a_wildcard_matches_exactly_one_part_of_a_name() {
    for (name, host, is_covered) in [
        ("www.example.org", "www.example.org.uk", false),
        ("*.example.org", "a.example.org", true),
        ("*.example.org", "a.b.example.org", false),
        ("*.example.org", ".example.org", false),
        ("*.example.org", "example.org", false),
        ("*", "localhost", false),
        ("w*.example.org", "www.example.org", false),
    ] {
        assert_eq!(covers(name.as_bytes(), host), is_covered, "{name} {host}");
    }
}

/// Starts a server for one connection, and connects to it.
fn connected(
    serve: impl FnOnce(TcpStream) -> io::Result<()> + Send + 'static,
) -> (TcpStream, JoinHandle<io::Result<()>>) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    let server = std::thread::spawn(move || serve(listener.accept()?.0));
    (TcpStream::connect(address).unwrap(), server)
}

/// Connects to a server that calls `act` after its handshake. Returns the client's session, its
/// connection, and the server's thread.
fn client_of(
    act: impl FnOnce(&mut Served<TcpStream>) -> io::Result<()> + Send + 'static,
) -> (TlsSession, TcpStream, JoinHandle<io::Result<()>>) {
    let (mut stream, server) = connected(|stream| act(&mut serve(stream, &[])?));
    let (_, session) = Client::new("", &[1; 32], Wall(0), &alone).connect(&mut stream);
    (session.unwrap(), stream, server)
}

#[test]
fn both_sides_change_keys_when_the_server_asks() {
    let (mut session, mut stream, server) = client_of(|served| {
        served.say(b"before")?;
        served.send(HANDSHAKE, &[24, 0, 0, 1, 1])?;
        served.writing = served.writing.next();
        served.say(b"after")?;
        assert_eq!(served.heard()?, [24, 0, 0, 1, 0]);
        served.reading.update_keys()?;
        assert_eq!(served.heard()?, b"thanks");
        Ok(())
    });
    assert_eq!(session.read(&mut stream).unwrap(), b"before");
    assert_eq!(session.read(&mut stream).unwrap(), b"after");
    session.write(&mut stream, b"thanks").unwrap();
    server.join().unwrap().unwrap();
}

#[test]
fn endless_handshake_messages_are_rejected() {
    let (mut session, mut stream, server) = client_of(|served| {
        served.say(b"hello")?;
        assert_eq!(served.heard()?, b"thanks");
        // Sends tickets until the client closes the connection.
        let ticket = message(4, &[0; 1000]);
        while served.send(HANDSHAKE, &ticket).is_ok() {}
        Ok(())
    });
    assert_eq!(session.read(&mut stream).unwrap(), b"hello");
    session.write(&mut stream, b"thanks").unwrap();
    let error = session.read(&mut stream).unwrap_err();
    assert_eq!(error.to_string(), "TLS handshake longer than 512 KiB");
    drop(stream);
    server.join().unwrap().unwrap();
}

#[test]
fn a_handshake_may_have_several_messages_of_the_size_that_openssl_accepts() {
    for (len, is_accepted) in [(70_000, true), (102_400, true), (102_401, false)] {
        let messages = message(11, &vec![0; len]).repeat(2);
        let records =
            messages.chunks(1 << 14).flat_map(|part| frame_record([HANDSHAKE, 3, 3], part));
        let mut stream = Cursor::new(Vec::from_iter(records));
        let mut layer = RecordLayer::default();
        let outcome = layer.next(&mut stream).and_then(|_| layer.next(&mut stream));
        let outcome = outcome.map(|found| found.unwrap().1.len()).map_err(|error| error.kind());
        let expected = if is_accepted { Ok(4 + len) } else { Err(io::ErrorKind::InvalidData) };
        assert_eq!(outcome, expected, "{len}");
    }
}

#[test]
fn damaged_server_messages_never_crash_the_client() {
    let messages = ["www", "later", "old"].map(certificate);
    let messages = messages.map(|bytes| certificate_message(&bytes)[4..].to_vec());
    fuzz("certificates", &messages, |input| {
        for is_new in [false, true] {
            if let Some(chain) = Chain::read(input, is_new) {
                chain.summary("www.example.org", Wall(0), alone(&chain));
            }
        }
    });
}

/// A connection that keeps what it reads.
struct Kept(TcpStream, Vec<u8>);

impl Read for Kept {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.0.read(buffer)?;
        self.1.extend_from_slice(&buffer[..count]);
        Ok(count)
    }
}

impl Write for Kept {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Talks to a server of TLS 1.2. Returns all that it sends. The client is always the same.
fn old_server_bytes(suite: (u16, Cipher), is_extended: bool) -> Vec<u8> {
    let (stream, server) = connected(move |stream| {
        let mut served = serve_old(stream, suite, is_extended, finish)?;
        assert_eq!(served.heard()?, b"hello");
        served.say(b"welcome")?;
        served.send(HANDSHAKE, &[0; 4])
    });
    let mut stream = Kept(stream, Vec::new());
    let (seen, session) = Client::new("", &[1; 32], Wall(0), &alone).connect(&mut stream);
    let (seen, mut session) = (seen.unwrap(), session.unwrap());
    assert_eq!(
        (&*seen.version, seen.certificate.unwrap().issuer),
        ("TLS 1.2", "Example CA".into())
    );
    session.write(&mut stream, b"hello").unwrap();
    assert_eq!(session.read(&mut stream).unwrap(), b"welcome");
    let error = session.read(&mut stream).unwrap_err();
    assert_eq!(error.to_string(), "the server wants to renegotiate");
    server.join().unwrap().unwrap();
    stream.1
}

#[test]
fn all_ciphers_of_tls_1_2_work_with_either_master_secret() {
    for suite in [
        (0xc02f, Cipher::Aes128Gcm),
        (0xc02c, Cipher::Aes256Gcm),
        (0xcca8, Cipher::ChaCha20Poly1305),
    ] {
        for is_extended in [false, true] {
            old_server_bytes(suite, is_extended);
        }
    }
}

/// What a client reads from a server of TLS 1.2 that sends these bytes.
fn read_old(sent: &[u8]) -> io::Result<Vec<u8>> {
    let mut server = Replay::new(sent.to_vec());
    Client::new("", &[1; 32], Wall(0), &alone).connect(&mut server).1?.read(&mut server)
}

#[test]
fn changed_bytes_of_tls_1_2_are_detected() {
    let sent = old_server_bytes((0xc02f, Cipher::Aes128Gcm), true);
    assert_eq!(read_old(&sent).unwrap(), b"welcome");
    let is_detected = |sent: &[u8]| read_old(sent).map_or(true, |data| data.is_empty());
    let change = sent.windows(6).position(|bytes| bytes == [20, 3, 3, 0, 1, 1]).unwrap();
    let versions = [2, change + 2];
    // The last record asks to renegotiate, and is not read.
    let end = sent.len() - (5 + 8 + 4 + 16);
    for at in (0..end).step_by(17).chain([change + 3, change + 5]) {
        let mut flipped = sent.clone();
        flipped[at] ^= 1 << (at % 8);
        // The minor versions of records in clear mean nothing.
        assert!(versions.contains(&at) || is_detected(&flipped), "flipped at {at}");
    }
    assert!(is_detected(&[&sent[..change], &sent[change + 6..]].concat()));
}

#[test]
fn a_server_of_tls_1_2_has_to_encrypt_before_it_finishes() {
    let (mut stream, server) = connected(|stream| {
        let in_clear =
            |_: &mut TrafficKeys, finished: &[u8]| frame_record([HANDSHAKE, 3, 3], finished);
        serve_old(stream, (0xc02f, Cipher::Aes128Gcm), true, in_clear).map(drop)
    });
    let (_, session) = Client::new("", &[1; 32], Wall(0), &alone).connect(&mut stream);
    assert_eq!(session.unwrap_err().to_string(), "the handshake was modified in transit");
    server.join().unwrap().unwrap();
}

#[test]
fn a_server_has_to_prove_that_its_certificate_is_its_own() {
    let certificate = certificate_message(&certificate("www"));
    // A signature in the right form, which somebody else has made.
    let proof = message(15, &[4, 3, 0, 8, 0x30, 6, 2, 1, 1, 2, 1, 1]);
    let unknown = message(15, &[2, 1, 0, 0]);
    let (lacks, wrong) = ("did not prove", "signature does not match its certificate");
    for (messages, error) in [
        (certificate.clone(), lacks),
        ([&certificate[..], &proof].concat(), wrong),
        ([&proof[..], &certificate].concat(), lacks),
        ([&certificate[..], &unknown, &certificate].concat(), lacks),
    ] {
        for wants_proof in [false, true] {
            let messages = messages.clone();
            let (mut stream, server) = connected(move |stream| serve(stream, &messages).map(drop));
            let mut client = Client::new("", &[1; 32], Wall(0), &alone);
            client.wants_proof = wants_proof;
            let found = client.connect(&mut stream).1.err().map(|error| error.to_string());
            assert_eq!(found.is_some(), wants_proof, "{error}");
            assert!(found.is_none_or(|found| found.contains(error)), "{error}");
            drop(stream);
            // The client may have left.
            let _ = server.join().unwrap();
        }
    }
    let (mut stream, server) =
        connected(|stream| serve_old(stream, (0xc02f, Cipher::Aes128Gcm), true, finish).map(drop));
    let mut client = Client::new("", &[1; 32], Wall(0), &alone);
    client.wants_proof = true;
    let error = client.connect(&mut stream).1.unwrap_err();
    assert!(error.to_string().contains(wrong), "{error}");
    drop(stream);
    assert!(server.join().unwrap().is_err());
}

#[test]
fn a_certificate_is_not_trusted_if_the_servers_proof_cannot_be_verified() {
    let messages = [certificate_message(&certificate("www")), message(15, &[2, 1, 0, 0])].concat();
    let trusts_all = |chain: &Chain<'_>| CertPath { trust: Trust::Trusted, ..alone(chain) };
    for (wants_proof, trust) in [(false, Trust::Trusted), (true, Trust::Unsupported)] {
        let messages = messages.clone();
        let (mut stream, server) = connected(move |stream| serve(stream, &messages).map(drop));
        let client = Client { wants_proof, ..Client::new("", &[1; 32], Wall(0), &trusts_all) };
        let (seen, session) = client.connect(&mut stream);
        assert!(session.is_ok());
        assert_eq!(seen.unwrap().certificate.unwrap().trust, Some(trust));
        server.join().unwrap().unwrap();
    }
}

#[test]
fn a_warning_about_the_name_does_not_end_the_handshake() {
    let sent = old_server_bytes((0xc02f, Cipher::Aes128Gcm), true);
    let with_alert = |level: u8| [&[21, 3, 3, 0, 2, level, 112], &sent[..]].concat();
    assert_eq!(read_old(&with_alert(1)).unwrap(), b"welcome");
    assert!(read_old(&with_alert(2)).is_err());
}

#[test]
fn a_downgrade_is_detected() {
    let mut sent = old_server_bytes((0xc02f, Cipher::Aes128Gcm), true);
    // The end of the server's random bytes, after the headers of record and message, and the version.
    sent[5 + 4 + 2 + 24..][..8].copy_from_slice(b"DOWNGRD\x01");
    assert_eq!(read_old(&sent).unwrap_err().to_string(), "a TLS downgrade was detected");
}

#[test]
fn damaged_records_of_tls_1_2_never_crash_the_client() {
    // Without the last message, the client has no reason to compute a key.
    let sent = old_server_bytes((0xcca8, Cipher::ChaCha20Poly1305), true);
    let len = 5 + usize::from(u16::from_be_bytes([sent[3], sent[4]]));
    let hello = Client::new("", &[1; 32], Wall(0), &alone).hello((29, &[0; 32]), &[]);
    fuzz("TLS 1.2 in clear", &[sent[..len - 4].to_vec()], |input| {
        let client = Client::new("", &[1; 32], Wall(0), &alone);
        assert!(client.connect_with(hello.clone(), &mut Replay::new(input.to_vec())).1.is_err());
    });
    let keys = || TrafficKeys::for_tls12(Cipher::ChaCha20Poly1305, &[1; 32], &[2; 12]);
    let mut writing = keys();
    let mut sent = vec![20, 3, 3, 0, 1, 1];
    sent.extend(writing.seal(HANDSHAKE, &message(20, &[3; 12])));
    sent.extend(writing.seal(DATA, b"welcome"));
    fuzz("encrypted TLS 1.2", &[sent], |input| {
        let mut stream = Replay::new(input.to_vec());
        let mut reading = RecordLayer::default();
        reading.pending_keys = Some(keys());
        while let Ok(Some((kind, content))) = reading.next(&mut stream) {
            assert!(reading.pending_keys.is_some() || kind == HANDSHAKE || content == b"welcome");
        }
    });
}

fn fatal_alert(code: u8) -> Vec<u8> {
    vec![21, 3, 3, 0, 2, 2, code]
}

/// Returns the error of a handshake with a server that sends these bytes and closes.
fn handshake_error(offer: Offer, sent: Vec<u8>) -> io::Error {
    let mut client = Client::new("", &[1; 32], Wall(0), &alone);
    client.offer = offer;
    client.connect(&mut Replay::new(sent)).1.unwrap_err()
}

#[test]
fn only_a_server_that_refuses_the_full_offer_is_broken() {
    for (offer, alert, kind) in [
        (Offer::Usable, 40, io::ErrorKind::Unsupported),
        (Offer::Full, 40, io::ErrorKind::InvalidData),
        (Offer::Full, 70, io::ErrorKind::Unsupported),
        (Offer::Full, 120, io::ErrorKind::Unsupported),
        (Offer::Usable, 80, io::ErrorKind::InvalidData),
    ] {
        let error = handshake_error(offer, fatal_alert(alert));
        assert_eq!(error.kind(), kind, "{offer:?} {error}");
        assert!(is_refusal(&error), "{offer:?} {error}");
    }
    assert!(is_refusal(&handshake_error(Offer::Usable, Vec::new())));
    assert!(!is_refusal(&handshake_error(Offer::Usable, b"HTTP/1.1 400 Bad Request".to_vec())));
}

#[test]
fn a_hello_names_http_and_pure_ml_kem_only_on_request() {
    let alpn = b"\x00\x10\x00\x0b\x00\x09\x08http/1.1";
    let ml_kem = [2, 0, 2, 1, 2, 2];
    for (offers_http, offer) in [(false, Offer::Full), (true, Offer::Usable)] {
        let client = Client { offers_http, offer, ..Client::new("", &[1; 32], Wall(0), &alone) };
        let hello = client.hello((29, &[7; 32]), &[]);
        let contains = |part: &[u8]| hello.windows(part.len()).any(|window| window == part);
        assert_eq!((contains(alpn), contains(&ml_kem)), (offers_http, offer == Offer::Full));
    }
}

#[test]
fn a_server_that_chooses_a_rare_cipher_is_unsupported() {
    let tls_1_3 = [0, 6, 0, 43, 0, 2, 3, 4];
    for (suite, extensions) in [([0x00, 0x9e], &[][..]), ([0x13, 0x04], &tls_1_3)] {
        let hello = [&[3, 3][..], &[5; 32], &[0], &suite, &[0], extensions].concat();
        let flight = [message(2, &hello), message(14, &[])].concat();
        let error = handshake_error(Offer::Full, frame_record([HANDSHAKE, 3, 3], &flight));
        assert_eq!(error.to_string(), "the server chose an unsupported cipher");
    }
}

#[test]
fn any_refusal_after_a_certificate_request_is_unsupported_in_tls_1_2() {
    let sent = old_server_bytes((0xc02f, Cipher::Aes128Gcm), true);
    let len = usize::from(u16::from_be_bytes([sent[3], sent[4]]));
    let (messages, done) = sent[5..5 + len].split_at(len - 4);
    let request = message(13, &[1, 1, 0, 2, 4, 1, 0, 0]);
    for (request, ending, kind) in [
        (&request[..], fatal_alert(40), io::ErrorKind::Unsupported),
        (&request, fatal_alert(42), io::ErrorKind::Unsupported),
        (&request, fatal_alert(50), io::ErrorKind::Unsupported),
        (&request, Vec::new(), io::ErrorKind::Unsupported),
        (&request, fatal_alert(80), io::ErrorKind::InvalidData),
        (&[], fatal_alert(42), io::ErrorKind::InvalidData),
        (&[], Vec::new(), io::ErrorKind::UnexpectedEof),
    ] {
        let flight = frame_record([HANDSHAKE, 3, 3], &[messages, request, done].concat());
        let error = handshake_error(Offer::Full, [&flight[..], &ending].concat());
        assert_eq!(error.kind(), kind, "{request:?} {ending:?}: {error}");
    }
}

#[test]
fn an_alert_after_a_certificate_request_is_unsupported_until_data_arrives_in_tls_1_3() {
    for (asks, sends_data, kind) in [
        (true, false, io::ErrorKind::Unsupported),
        (true, true, io::ErrorKind::InvalidData),
        (false, false, io::ErrorKind::InvalidData),
    ] {
        let (mut stream, server) = connected(move |stream| {
            let request = if asks { message(13, &[0, 0, 0]) } else { Vec::new() };
            let mut served = serve(stream, &request)?;
            if sends_data {
                served.say(b"welcome")?;
            }
            served.send(21, &[2, 42])
        });
        let mut session =
            Client::new("", &[1; 32], Wall(0), &alone).connect(&mut stream).1.unwrap();
        if sends_data {
            assert_eq!(session.read(&mut stream).unwrap(), b"welcome");
        }
        assert_eq!(session.read(&mut stream).unwrap_err().kind(), kind, "{asks} {sends_data}");
        server.join().unwrap().unwrap();
    }
}
