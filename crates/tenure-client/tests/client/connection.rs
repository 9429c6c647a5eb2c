//! TLS, access tokens and invalid options.

use std::sync::Arc;

use rcgen::{CertifiedKey, KeyPair, generate_simple_self_signed};
use tenure_client::{Client, ConnectOptions, Error, v1};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpListener;
use tokio_rustls::TlsAcceptor;
use tokio_rustls::rustls::pki_types::PrivateKeyDer;
use tokio_rustls::rustls::server::WebPkiClientVerifier;
use tokio_rustls::rustls::{RootCertStore, ServerConfig};

use crate::node::{Node, in_time};

fn certificate() -> CertifiedKey<KeyPair> {
    generate_simple_self_signed(["127.0.0.1".to_owned()]).unwrap()
}

/// Starts a node that shows `own`, and accepts only a client that shows `client`.
#[expect(deprecated, reason = "ring is the only provider")]
async fn secured(own: &CertifiedKey<KeyPair>, client: &CertifiedKey<KeyPair>) -> Node {
    let mut roots = RootCertStore::empty();
    roots.add(client.cert.der().clone()).unwrap();
    let verifier = WebPkiClientVerifier::builder(Arc::new(roots)).build().unwrap();
    let key = PrivateKeyDer::Pkcs8(own.signing_key.serialize_der().into());
    let config = ServerConfig::builder().with_client_cert_verifier(verifier);
    let config = config.with_single_cert(vec![own.cert.der().clone()], key).unwrap();
    Node::start_secured(TlsAcceptor::from(Arc::new(config))).await
}

/// The first endpoint shows a certificate that the client does not trust. It must get no call, and so no
/// token. The second must get the token, without its line break.
#[tokio::test]
async fn token_reaches_only_trusted_node() {
    let (trusted, bot) = (certificate(), certificate());
    let (stranger, mut node) = (secured(&certificate(), &bot).await, secured(&trusted, &bot).await);
    let (own, key) = (bot.cert.pem(), bot.signing_key.serialize_pem());
    let options = ConnectOptions::default().with_token("secret\n").unwrap();
    let options = options.with_tls(trusted.cert.pem().as_bytes(), Some((own.as_bytes(), key.as_bytes())));
    let client = Client::new([&stranger.address, &node.address], options.unwrap()).unwrap();

    let answer = async {
        let call = node.expect("Get").await;
        call.send(v1::GetResponse::default());
        call.authorization.clone()
    };
    let get = async |node| Client::leases(node).get(v1::GetRequest::default()).await;
    let (lease, authorization) = tokio::join!(in_time(client.call_any(get)), answer);
    lease.unwrap();
    assert_eq!((authorization.as_deref(), stranger.is_unasked()), (Some("Bearer secret"), true));
}

#[tokio::test]
async fn token_stays_at_home_unless_node_answers_in_plain_text() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let options = ConnectOptions::default().with_token("secret").unwrap();
    let client = Client::new([listener.local_addr().unwrap().to_string()], options).unwrap();

    // A node with TLS answers with an alert. A request could be on its way by then.
    let node = tokio::spawn(async move {
        let (mut socket, _) = listener.accept().await.unwrap();
        let mut preface = [0; 33];
        socket.read_exact(&mut preface).await.unwrap();
        socket.write_all(&[0x15]).await.unwrap();

        let mut rest = Vec::new();
        socket.read_to_end(&mut rest).await.unwrap();
        rest
    });

    let get = async |node| Client::leases(node).get(v1::GetRequest::default()).await;
    in_time(client.call_any(get)).await.unwrap_err();
    assert_eq!(node.await.unwrap(), b"");
}

#[tokio::test]
async fn invalid_options_fail_at_once() {
    let options = ConnectOptions::default;
    for error in [
        Client::new(Vec::<String>::new(), options()).err(),
        Client::new(["no host"], options()).err(),
        options().with_token("two\nlines").err(),
        options().with_tls(b"not PEM", None).err(),
    ] {
        assert!(matches!(error, Some(Error::Config(_))), "{error:?}");
    }
}
