//! The config file of a node in the set-up folder: its first text, and the edits that keep the operator's
//! own.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use node::config::{Config, Listener, host};
use toml::{Table, Value};
use toml_edit::{DocumentMut, Item, TableLike};

use crate::names::bracketed;
use crate::settings::{NodeSettings, Settings};

/// The data directory that the package's unit provides.
pub(crate) const DATA: &str = "/var/lib/tenure";

pub(crate) const CERTIFICATE: &str = "tls/node.crt";
pub(crate) const KEY: &str = "tls/node.key";
pub(crate) const REDIS_PASSWORD: &str = "redis.password";
pub(crate) const OLD_REDIS_PASSWORD: &str = "old-redis.password";

/// The hashes of the first users' access tokens.
pub(crate) struct FirstHashes {
    pub admin: String,
    pub backup: String,
}

/// Returns the first text of a node's file.
pub(crate) fn first(settings: &Settings, node: &NodeSettings, hashes: &FirstHashes) -> DocumentMut {
    let Settings { cluster, data, profile, round_trip, .. } = settings;
    let NodeSettings { name, id, .. } = node;
    let data = Value::from(data.as_str());
    let round_trip = round_trip.as_ref().map(|time| format!("round_trip = \"{time}\"\n")).unwrap_or_default();
    let FirstHashes { admin, backup } = hashes;

    let text = format!(
        r#"# Edit this file in the set-up folder, then copy the node's folder to its machine and run `tenure setup install` there.
# All settings: /usr/share/doc/tenure/docs/settings.md

[node]
id = {id}
name = "{name}"
cluster = "{cluster}"
data = {data}
# Relative paths start at this file.
relative_to = "file"

# `tenure setup move` changes the host, together with the certificate.
[listen]

[tls]
certificate = "{CERTIFICATE}"
key = "{KEY}"
authority = "tls/authority.crt"

[access]
# Nothing answers without a login. A load balancer can need "readyz", and Prometheus "metrics".
without_login = []

# SHA-256 of the access tokens in the operator's folder. `tenure init` creates these users.
[access.first_admins]
admin = "{admin}"

[access.first_users]
backup = {{ role = "backup", token_sha256 = "{backup}" }}
# The user of the Redis password. It has all keys but the leases of strategies.
default = {{ role = "client" }}

[redis]
password_file = "{REDIS_PASSWORD}"

[sentinel]
password_file = "{REDIS_PASSWORD}"

# The same on every node: lan, robust for busy or virtual machines, or wan.
[raft]
profile = "{profile}"
{round_trip}"#
    );
    let mut document: DocumentMut = text.parse().expect("the names were checked, and the path is quoted");

    for listener in Listener::ALL {
        let port = settings.ports.get(listener.name()).copied().unwrap_or(listener.default_port());
        let address = |host: &str| format!("{}:{port}", bracketed(host));
        let listen = address(node.listen.as_deref().unwrap_or(&node.host));
        set_addresses(&mut document, listener, &listen, &address(&node.host));
    }
    document
}

/// Gives a file the identity and the hosts of a node. Ports stay, and so do listeners on other hosts than
/// gRPC's.
pub(crate) fn assign(document: &mut DocumentMut, old: &Config, node: &NodeSettings) {
    set(&mut document["node"], "id", node.id.cast_signed());
    set(&mut document["node"], "name", node.name.as_str());

    // Gives an address the new host if it had the host of `api`, the old gRPC address.
    let moved = |address: String, api: String, new_host: &str| match address.rsplit_once(':') {
        Some((_, port)) if host(&address) == host(&api) => format!("{}:{port}", bracketed(new_host)),
        _ => address,
    };
    for listener in Listener::ALL {
        let listen_host = node.listen.as_deref().unwrap_or(&node.host);
        let listen = moved(old.listen(listener), old.listen(Listener::Api), listen_host);
        let advertise = moved(old.advertise(listener), old.advertise(Listener::Api), &node.host);

        // An unchanged listener keeps the operator's own spelling.
        if (&listen, &advertise) != (&old.listen(listener), &old.advertise(listener)) {
            set_addresses(document, listener, &listen, &advertise);
        }
    }
}

/// Sets the addresses of a listener. `[advertise]` has an entry only if it differs from the listen address.
fn set_addresses(document: &mut DocumentMut, listener: Listener, listen: &str, advertise: &str) {
    set(document.entry("listen").or_insert(toml_edit::table()), listener.name(), listen);
    if advertise != listen {
        set(document.entry("advertise").or_insert(toml_edit::table()), listener.name(), advertise);
    } else if let Some(advertised) = document.get_mut("advertise").and_then(Item::as_table_like_mut) {
        TableLike::remove(advertised, listener.name());
    }
}

/// Sets the hash of a first user's token, if the file has that user. A file of 0.4.0 has `backup` among its
/// admins.
pub(crate) fn set_first_token(document: &mut DocumentMut, user: &str, hash: &str) {
    let is_in =
        |table: &str| document.get("access").and_then(|access| access.get(table)?.get(user)).is_some();
    if is_in("first_users") {
        set(&mut document["access"]["first_users"][user], "token_sha256", hash);
    } else if is_in("first_admins") {
        set(&mut document["access"]["first_admins"], user, hash);
    }
}

/// Sets a value, and keeps the comments around it.
pub(crate) fn set(table: &mut Item, key: &str, value: impl Into<toml_edit::Value>) {
    let mut value = value.into();
    if let Some(old) = table.get(key).and_then(Item::as_value) {
        *value.decor_mut() = old.decor().clone();
    }
    table[key] = Item::Value(value);
}

/// Returns the files that a config file names by a relative path. They belong to the node's folder.
pub(crate) fn relative_files(settings: &Table) -> BTreeSet<PathBuf> {
    let mut files = BTreeSet::new();
    for (key, value) in settings {
        let names_file = matches!(
            key.as_str(),
            "file" | "password_file" | "old_password_file" | "certificate" | "key" | "authority"
        );
        match value {
            // A first admin can have any name.
            Value::Table(_) if key == "first_admins" => {}
            Value::Table(table) => files.extend(relative_files(table)),
            Value::String(path) if names_file && Path::new(path).is_relative() => {
                files.insert(Path::new(path).components().filter(|part| part.as_os_str() != ".").collect());
            }
            _ => {}
        }
    }
    files
}
