//! TLS of a node's listeners and connections, with certificates that can be replaced while the node runs.
//!
//! * [`Owner`]: the node or user that a certificate belongs to.
//! * [`Files`], [`Credentials`]: certificate, key and CAs, as read from their files.
//! * [`Keyring`]: the credentials in use; it loads changed files that are fit for their [`Purpose`].
//! * [`Acceptor`], [`Dialer`], [`Client`]: handshakes of listeners, between nodes, and of the operator's
//!   commands.
//! * [`resolve`]: the addresses of a host, also while the name server is slow or down.
//! * [`authority`]: issues certificates for clusters that have no CA of their own.
//!
//! `tenure` uses it for every listener, for the connections between nodes and for the operator's commands. A
//! failed handshake ends one connection and is logged with its reason.

mod acceptor;
pub mod authority;
mod credentials;
mod dialer;
mod failures;
mod handshakes;
mod keyring;
pub mod limits;
mod logins;
mod names;
mod owner;
mod purpose;
#[cfg(test)]
mod tests;

pub use acceptor::{Accepted, Acceptor, Mode, Protocol};
pub use credentials::{CertificateInfo, Credentials, Error, Files};
pub use dialer::{Client, Dialer};
pub use failures::is_due_to_expiry;
pub use keyring::Keyring;
pub use logins::Closer;
pub use names::resolve;
pub use owner::{Owner, node_name};
pub use purpose::Purpose;

use tokio::net::TcpStream;
use tokio_util::either::Either;

/// A connection with or without TLS.
pub type Stream = Either<TcpStream, Box<tokio_rustls::TlsStream<TcpStream>>>;
