//! Certificates for `tenure dev --tls`: a CA in the data directory, and a certificate for each node.
//!
//! The CA stays the same for as long as the data directory is kept.

use std::path::{Path, PathBuf};
use std::time::SystemTime;

use anyhow::Result;
use tenure_client::Client;
use tls::Owner;
use wire::v1;

use crate::access::cert;

/// Validity of the certificates. Every start renews them.
const CERTIFICATE_DAYS: u32 = 365;

/// Returns the directory of the CA for `--tls`.
fn authority(data: &Path) -> PathBuf {
    data.join("authority")
}

/// Issues new certificates for all nodes, from the CA of the first start.
pub(super) fn issue(nodes: u16, data: &Path) -> Result<()> {
    let authority = authority(data);
    let now = SystemTime::now();
    if !authority.exists() {
        cert::init(&authority, "tenure dev", now)?;
    }
    let hosts = ["localhost", "127.0.0.1"].map(String::from);
    for id in 1..=nodes {
        cert::issue(&authority, &Owner::Node(id.into()), &hosts, now, CERTIFICATE_DAYS)?;
    }
    Ok(())
}

/// Returns the file by which clients verify the nodes.
pub(super) fn trusted(data: &Path) -> PathBuf {
    authority(data).join("authority.crt")
}

/// Returns the section `[tls]` of a node.
pub(super) fn settings(data: &Path, id: u16) -> String {
    let file = |name| authority(data).join(format!("node{id}")).join(name);
    format!(
        "[tls]\ncertificate = {:?}\nkey = {:?}\nauthority = {:?}\n",
        file("node.crt"),
        file("node.key"),
        file("authority.crt")
    )
}

/// Records that this cluster is meant to be open. With TLS it would be a critical problem otherwise.
pub(super) async fn accept_open_cluster(client: &Client) -> Result<()> {
    let reason = v1::Reason { actor: "tenure dev".into(), text: "a cluster for development".into() };
    let request =
        v1::AcceptAbsenceRequest { safeguard: v1::Safeguard::Permissions.into(), reason: Some(reason) };
    client.call(|channel| async { Client::cluster(channel).accept_absence(request.clone()).await }).await?;
    Ok(())
}
