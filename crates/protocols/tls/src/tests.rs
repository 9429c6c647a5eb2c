//! Handshakes over loopback: every kind of wrong certificate at every protocol, optional TLS, and replaced
//! files.

use std::cell::Cell;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, SystemTime};

use rcgen::{
    BasicConstraints, CertificateParams, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair, KeyUsagePurpose,
    PKCS_ECDSA_P256_SHA256,
};
use tempfile::TempDir;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::Instant;
use tokio_rustls::TlsConnector;
use tokio_rustls::rustls::ClientConfig;
use tokio_util::either::Either;

use crate::acceptor::Secured;
use crate::authority::{self, Pair, Request};
use crate::dialer::{Client, Dialer};
use crate::limits::{HANDSHAKE_TIMEOUT, HANDSHAKES_MAX};
use crate::{
    Acceptor, CertificateInfo, Closer, Credentials, Files, Keyring, Mode, Owner, Protocol, Purpose, node_name,
};

const DAY: Duration = Duration::from_secs(86_400);

/// A CA with a directory for the files of nodes and clients.
struct Authority {
    pair: Pair,
    directory: TempDir,
    issued: Cell<u32>,
}

impl Authority {
    fn new(name: &str) -> Self {
        let pair = authority::create(name, SystemTime::now(), 10 * DAY).unwrap();
        Self { pair, directory: TempDir::new().unwrap(), issued: Cell::default() }
    }

    /// Issues a certificate that is valid from `now` for a day.
    fn issue_at(&self, owner: Owner, now: SystemTime) -> Files {
        let hosts = ["127.0.0.1".to_owned()];
        let request = Request { owner: &owner, hosts: &hosts, now, valid_for: DAY };
        let pair = authority::issue(&self.pair, &request).unwrap();
        self.write(&owner.to_string(), &pair, &self.pair.certificate)
    }

    fn issue(&self, owner: Owner) -> Files {
        self.issue_at(owner, SystemTime::now())
    }

    /// Writes a certificate, its key and the PEM of the trusted CA to new files.
    fn write(&self, name: &str, pair: &Pair, authority: &str) -> Files {
        // Two certificates of one owner have different files.
        let number = self.issued.replace(self.issued.get() + 1);
        let file = |kind: &str, text: &str| -> PathBuf {
            let file = self.directory.path().join(format!("{name} {number}.{kind}"));
            fs::write(&file, text).unwrap();
            file
        };
        Files {
            certificate: file("crt", &pair.certificate),
            key: file("key", &pair.key),
            authority: file("ca", authority),
        }
    }
}

fn user() -> Owner {
    Owner::User("alice".into())
}

/// Returns a keyring whose listeners require a client certificate.
fn keyring(files: &Files) -> Arc<Keyring> {
    Arc::new(
        Keyring::open(files.clone(), Purpose { needs_client_certificates: true, ..Purpose::default() })
            .unwrap(),
    )
}

/// Returns the server side of a listener with TLS.
fn secured(protocol: Protocol, mode: Mode, keyring: Arc<Keyring>) -> Arc<Secured> {
    Acceptor::new("test", protocol, mode, keyring, None).0.unwrap()
}

/// Returns both ends of a new connection.
async fn connection() -> (TcpStream, TcpStream) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let client = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
    (client, listener.accept().await.unwrap().0)
}

/// Lets a client with these files connect, and returns the server's result: the owner of the certificate, or
/// the reason of its refusal.
async fn handshake_result(server: &Secured, own: Option<&Files>, trusted: &Path) -> String {
    let client = Client::load(trusted, own.map(|files| (files.certificate.as_path(), files.key.as_path())));
    let (ours, theirs) = connection().await;
    let name = "127.0.0.1".try_into().unwrap();
    let mut config = ClientConfig::clone(&client.unwrap().0);
    config.alpn_protocols = server.protocol.alpn();
    let connector = TlsConnector::from(Arc::new(config));
    let (_client, accepted) = tokio::join!(connector.connect(name, ours), server.accept(theirs));
    match accepted {
        Ok((_, owner)) => owner.map_or("accepted".into(), |owner| owner.to_string()),
        Err(why) => why,
    }
}

#[tokio::test]
async fn wrong_certificate_is_refused_with_reason() {
    let (ours, other) = (Authority::new("ours"), Authority::new("other"));
    let server = keyring(&ours.issue(Owner::Node(1)));
    let trusted = &ours.issue(Owner::Node(1)).authority;
    let two_days_ago = SystemTime::now() - 2 * DAY;
    let (node, alice) = (ours.issue(Owner::Node(2)), ours.issue(user()));
    let expired = ours.issue_at(Owner::Node(3), two_days_ago);
    let self_signed = authority::create("node-4", SystemTime::now(), DAY).unwrap();
    let self_signed = ours.write("self-signed", &self_signed, &ours.pair.certificate);
    let foreign = other.issue(Owner::Node(2));
    let unknown = "the certificate of the other end is not signed by a CA in tls.authority";

    // Each row: the client's certificate, and the owner that the server finds or the reason of its refusal.
    for protocol in Protocol::ALL {
        let server = secured(protocol, Mode::Required, server.clone());
        let of_user = match protocol {
            Protocol::Peer => "the certificate belongs to user alice, not to a node",
            _ => "user alice",
        };
        for (own, expected) in [
            (Some(&node), "node 2"),
            (Some(&alice), of_user),
            (Some(&expired), "the certificate of the other end has expired"),
            (Some(&self_signed), "the certificate of the other end cannot be used: CaUsedAsEndEntity"),
            (Some(&foreign), unknown),
            (None, "the other end has shown no certificate"),
        ] {
            assert_eq!(handshake_result(&server, own, trusted).await, expected, "{protocol:?}");
        }
    }
}

/// Node 1 dials node 2. Each row has the certificate of the server that answers, and a part of the error if
/// it must be refused.
#[tokio::test]
async fn node_accepts_only_the_node_it_dials() {
    let (ours, other) = (Authority::new("ours"), Authority::new("other"));
    let dialer = Dialer::new(Mode::Required, keyring(&ours.issue(Owner::Node(1))));
    let two_days_ago = SystemTime::now() - 2 * DAY;
    for (files, expected) in [
        (ours.issue(Owner::Node(2)), None),
        (ours.issue(Owner::Node(3)), Some("not valid for")),
        (ours.issue_at(Owner::Node(2), two_days_ago), Some("has expired")),
        (other.issue(Owner::Node(2)), Some("not signed by a CA")),
    ] {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let server = secured(Protocol::Peer, Mode::Required, keyring(&files));
        let accept = async { server.accept(listener.accept().await.unwrap().0).await.is_ok() };
        let (connected, _) = tokio::join!(dialer.connect(2, &address), accept);
        match (connected, expected) {
            (Ok(Either::Right(_)), None) => {}
            (Err(error), Some(expected)) => assert!(error.to_string().contains(expected), "{error}"),
            (connected, _) => panic!("{expected:?}: {}", connected.is_ok()),
        }
    }
}

/// Starts a server that repeats the first byte of each connection, and returns its address.
async fn echo(acceptor: Acceptor) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let answer = async |acceptor: Acceptor, socket| {
        let mut stream = acceptor.accept(socket).await?.stream;
        let byte = stream.read_u8().await.ok()?;
        stream.write_u8(byte).await.and(stream.flush().await).ok()
    };
    tokio::spawn(async move {
        while let Ok((socket, _)) = listener.accept().await {
            tokio::spawn(answer(acceptor.clone(), socket));
        }
    });
    address
}

/// Returns whether a byte comes back from an `echo` server.
async fn is_echoed(mut stream: crate::Stream) -> bool {
    stream.write_u8(b'*').await.is_ok() && stream.read_u8().await.is_ok_and(|byte| byte == b'*')
}

#[tokio::test]
async fn optional_tls_serves_both_kinds_of_clients() {
    let ours = Authority::new("ours");
    let (server, client) = (keyring(&ours.issue(Owner::Node(2))), keyring(&ours.issue(Owner::Node(1))));
    let address = echo(Acceptor::new("test", Protocol::Peer, Mode::Optional, server, None)).await;
    for dialer in [Dialer::plain(), Dialer::new(Mode::Optional, client.clone())] {
        assert!(is_echoed(dialer.connect(2, &address).await.unwrap()).await);
    }

    // A node whose peers do not know TLS yet.
    let old = echo(Acceptor::plain()).await;
    let dialer = Dialer::new(Mode::Optional, client.clone());
    assert!(matches!(dialer.connect(2, &old).await, Ok(Either::Left(_))));
    assert!(Dialer::new(Mode::Required, client).connect(2, &old).await.is_err());
}

#[tokio::test(start_paused = true)]
async fn silent_client_is_disconnected() {
    let server =
        secured(Protocol::Redis, Mode::Required, keyring(&Authority::new("ours").issue(Owner::Node(1))));
    let (_client, accepted) = connection().await;
    let begun = Instant::now();
    let refused = server.accept(accepted).await.err().unwrap();
    assert!(refused.contains("no complete handshake"), "{refused}");
    assert_eq!(begun.elapsed().as_secs(), HANDSHAKE_TIMEOUT.as_secs());
}

/// Clients that send one byte and then nothing take all turns of the listener. A proper client must connect
/// long before they time out.
#[tokio::test]
async fn stalled_clients_let_others_connect() {
    let ours = Authority::new("ours");
    let (server, client) = (keyring(&ours.issue(Owner::Node(2))), keyring(&ours.issue(Owner::Node(1))));
    let here = Some(tokio::runtime::Handle::current());
    let address = echo(Acceptor::new("test", Protocol::Peer, Mode::Required, server, here)).await;
    let mut stalled = Vec::new();
    for _ in 0..HANDSHAKES_MAX {
        let mut socket = TcpStream::connect(&address).await.unwrap();
        // The first byte of a TLS handshake.
        socket.write_u8(22).await.unwrap();
        stalled.push(socket);
    }
    let begun = Instant::now();
    assert!(is_echoed(Dialer::new(Mode::Required, client).connect(2, &address).await.unwrap()).await);
    assert!(begun.elapsed() < HANDSHAKE_TIMEOUT / 2, "{:?}", begun.elapsed());
}

#[tokio::test]
async fn replaced_files_take_effect_once_they_fit_together() {
    let ours = Authority::new("ours");
    let files = ours.issue(Owner::Node(1));
    let keyring = keyring(&files);
    let shown = || keyring.server(Protocol::Grpc);
    let (now, first) = (SystemTime::now(), shown());
    assert!(!keyring.reload(now).unwrap(), "nothing has changed");

    // In the middle of a renewal the certificate is new, and the key still old. `renewed` is the same CA with
    // another directory.
    let renewed = Authority { pair: Pair { ..ours.pair }, ..Authority::new("unused") };
    let new = renewed.issue(Owner::Node(1));
    fs::copy(&new.certificate, &files.certificate).unwrap();
    let refused = keyring.reload(now).unwrap_err().to_string();
    assert!(refused.contains("does not belong to the certificate"), "{refused}");
    assert!(Arc::ptr_eq(&first, &shown()), "the old certificate stays");
    fs::copy(&new.key, &files.key).unwrap();
    assert!(keyring.reload(now).unwrap() && !Arc::ptr_eq(&first, &shown()));

    // Files that fit together are refused all the same if the certificate has expired.
    let expired = renewed.issue_at(Owner::Node(1), now - 2 * DAY);
    fs::copy(&expired.certificate, &files.certificate).unwrap();
    fs::copy(&expired.key, &files.key).unwrap();
    assert!(keyring.reload(now).unwrap_err().to_string().contains("has expired"));
}

impl Closer for AtomicBool {
    fn close(&self) {
        self.store(true, Ordering::Relaxed);
    }
}

#[tokio::test]
async fn dropped_authority_ends_only_its_connections() {
    let (old, new) = (Authority::new("old"), Authority::new("new"));
    let files = new.issue(Owner::Node(1));
    fs::write(&files.authority, format!("{}{}", new.pair.certificate, old.pair.certificate)).unwrap();
    let keyring = keyring(&files);
    let acceptor = Acceptor::new("test", Protocol::Redis, Mode::Required, keyring.clone(), None);

    let closed = [(); 2].map(|()| Arc::new(AtomicBool::new(false)));
    for (own, closed) in [old.issue(user()), new.issue(user())].iter().zip(&closed) {
        let client = Client::load(&files.authority, Some((&own.certificate, &own.key))).unwrap();
        let (ours, theirs) = connection().await;
        let connecting = TlsConnector::from(client.0).connect("127.0.0.1".try_into().unwrap(), ours);
        let (_client, accepted) = tokio::join!(connecting, acceptor.accept(theirs));
        acceptor.follow(&accepted.unwrap(), Arc::<AtomicBool>::downgrade(closed));
    }

    fs::write(&files.authority, &new.pair.certificate).unwrap();
    assert!(keyring.reload(SystemTime::now()).unwrap());
    assert_eq!(closed.map(|closed| closed.load(Ordering::Relaxed)), [true, false]);
}

#[test]
fn wrong_file_is_named() {
    let ours = Authority::new("ours");
    let files = ours.issue(user());
    let refused = |files: &Files| Credentials::load(files).err().unwrap().to_string();
    let swapped = Files { key: files.certificate.clone(), ..files.clone() };
    assert!(refused(&swapped).contains(".crt: no private key"), "{}", refused(&swapped));
    let swapped = Files { certificate: files.key.clone(), ..files.clone() };
    assert!(refused(&swapped).contains(".key: no certificate"), "{}", refused(&swapped));
    let missing = Files { authority: "/no/such/file".into(), ..files };
    assert!(refused(&missing).contains("/no/such/file"));
}

/// Copies a new certificate and its key over the files in use.
fn install(new: &Files, files: &Files) {
    fs::copy(&new.certificate, &files.certificate).unwrap();
    fs::copy(&new.key, &files.key).unwrap();
}

/// Opens the files for node 1, which advertises `host` to clients.
fn keyring_of_node_1(files: &Files, host: &str) -> Keyring {
    Keyring::open(files.clone(), Purpose { node: Some(1), hosts: vec![host.into()], ..Purpose::default() })
        .unwrap()
}

/// Each row has a new certificate for node 1 that peers or clients would refuse, and a part of the message.
/// The old one must stay in use. `namesake` is another CA with the same name.
#[test]
fn renewal_that_others_refuse_is_refused() {
    let (ours, other, now) = (Authority::new("ours"), Authority::new("other"), SystemTime::now());
    let (files, namesake) = (ours.issue(Owner::Node(1)), Authority::new("ours"));
    let keyring = keyring_of_node_1(&files, "127.0.0.1");
    let first = keyring.client();
    let nameless = Request { owner: &Owner::Node(1), hosts: &[], now, valid_for: DAY };
    let nameless = ours.write("nameless", &authority::issue(&ours.pair, &nameless).unwrap(), "");
    for (new, cause) in [
        (other.issue(Owner::Node(1)), "not signed by a CA"),
        (namesake.issue(Owner::Node(1)), "not signed by a CA"),
        (ours.issue(Owner::Node(2)), "belongs to node 2, not to node 1"),
        (ours.issue(user()), "lacks the extended key usage serverAuth"),
        (ours.issue_at(Owner::Node(1), now + DAY), "not valid yet"),
        (nameless, "lacks the name 127.0.0.1"),
    ] {
        install(&new, &files);
        let refused = keyring.reload(now).unwrap_err().to_string();
        assert!(refused.contains(cause) && Arc::ptr_eq(&first, &keyring.client()), "{cause}: {refused}");
        let started = keyring_of_node_1(&files, "127.0.0.1").verify(now).unwrap_err().to_string();
        assert_eq!(started, refused, "a node starts with it, and reports the same");
    }
}

/// The certificate in use has expired, is from an untrusted CA, and lacks the node's host. Its renewal still
/// has the last two faults, and must be loaded all the same.
#[test]
fn known_fault_does_not_block_renewal() {
    let (ours, now) = (Authority::new("ours"), SystemTime::now());
    let authority = Authority::new("other");
    let files = Files {
        authority: authority.issue(user()).authority,
        ..ours.issue_at(Owner::Node(1), now - 2 * DAY)
    };
    let keyring = keyring_of_node_1(&files, "10.0.0.1");
    install(&ours.issue(Owner::Node(1)), &files);
    assert!(keyring.reload(now).unwrap() && keyring.verify(now).is_err());
}

/// Two files are concatenated, each with a byte order mark, CRLF and no last line break.
#[test]
fn joined_files_keep_every_certificate() {
    let (old, new) = (Authority::new("old"), Authority::new("new"));
    let [first, second] =
        [&old, &new].map(|ca| format!("\u{feff}{}", ca.pair.certificate.trim().replace('\n', "\r\n")));
    let joined = old.write("joined", &old.pair, &(first + &second)).authority;
    let subjects = CertificateInfo::read(&joined).unwrap().into_iter().map(|certificate| certificate.subject);
    assert_eq!(Vec::from_iter(subjects), ["old", "new"]);
}

/// Every line is indented, and has non-breaking spaces, an invisible character and a CR as its end.
#[test]
fn pasted_certificate_is_accepted() {
    let ours = Authority::new("ours");
    let pasted = ours.pair.certificate.replace('\n', "\u{200b} \r  ").replace(' ', "\u{a0}");
    let file = ours.write("pasted", &ours.pair, &pasted).authority;
    assert_eq!(CertificateInfo::read(&file).unwrap()[0].subject, "ours");
}

/// The second dialer trusts the server, but its own certificate is from another CA. With TLS 1.3 its
/// handshake succeeds, and only the probe's read shows the refusal.
#[tokio::test]
async fn probe_notices_refusal_of_own_certificate() {
    let (ours, other) = (Authority::new("ours"), Authority::new("other"));
    let server = ours.issue(Owner::Node(2));
    let address = echo(Acceptor::new("test", Protocol::Peer, Mode::Required, keyring(&server), None)).await;
    Dialer::new(Mode::Required, keyring(&ours.issue(Owner::Node(1)))).probe(2, &address).await.unwrap();
    let foreign = Files { authority: server.authority, ..other.issue(Owner::Node(1)) };
    let refused = Dialer::new(Mode::Required, keyring(&foreign)).probe(2, &address).await.unwrap_err();
    assert!(refused.to_string().contains("the other end"), "{refused}");
}

/// Returns the keyring of node 1 with a chain of root, intermediate and own certificate. `change` gets the
/// last two before they are signed. The intermediate one is valid for a day.
fn with_intermediate(change: fn(&mut CertificateParams, &mut CertificateParams)) -> Keyring {
    let root = Authority::new("root");
    let issuer = Issuer::from_ca_cert_pem(&root.pair.certificate, KeyPair::from_pem(&root.pair.key).unwrap());
    let [middle_key, key] = [(); 2].map(|()| KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256).unwrap());
    let mut middle = CertificateParams::default();
    middle.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    middle.not_after = (SystemTime::now() + DAY).into();
    let mut own = CertificateParams::new([node_name(1), "127.0.0.1".into()]).unwrap();
    change(&mut middle, &mut own);
    let middle_pem = middle.signed_by(&middle_key, &issuer.unwrap()).unwrap().pem();
    let own = own.signed_by(&key, &Issuer::new(middle, middle_key)).unwrap().pem();
    let pair = Pair { certificate: own + &middle_pem, key: key.serialize_pem() };
    keyring_of_node_1(&root.write("chain", &pair, &root.pair.certificate), "127.0.0.1")
}

#[test]
fn whole_chain_and_usage_are_verified() {
    let (sound, now) = (with_intermediate(|_, _| {}), SystemTime::now());
    sound.verify(now).unwrap();
    assert!(
        sound.certificates().iter().any(|certificate| certificate.ends_at < now + 2 * DAY),
        "the intermediate one expires first"
    );
    for (keyring, cause) in [
        (with_intermediate(|middle, _| middle.not_after = (SystemTime::now() - DAY).into()), "has expired"),
        (with_intermediate(|middle, _| middle.key_usages = vec![KeyUsagePurpose::CrlSign]), "keyCertSign"),
        (with_intermediate(|_, own| own.key_usages = vec![KeyUsagePurpose::CrlSign]), "digitalSignature"),
        (
            with_intermediate(|_, own| own.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth]),
            "clientAuth",
        ),
    ] {
        let refused = keyring.verify(now).unwrap_err().to_string();
        assert!(refused.contains(cause), "{cause}: {refused}");
    }
}
