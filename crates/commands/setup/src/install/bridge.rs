//! The systemd unit of a bridge. It runs as a user of its own, and gets only its own keys: ccxt and its
//! libraries must not be able to read those of the node.

use std::path::{Path, PathBuf};

use node::config::bridge::{Bridge, KeyFile};

use super::{CONFIG_DIRECTORY, File, Installation, OnChange, Unit};
use crate::bot::unit::quote;
use crate::disk::Owner;
use crate::node_file::DATA;

/// Returns the socket on which the unit of a venue's bridge may listen.
pub(crate) fn socket(venue: &str) -> PathBuf {
    format!("/run/tenure-bridge-{venue}/socket").into()
}

/// Adds the unit of a bridge that has a service.
pub(super) fn add(installation: &mut Installation, venue: &str, bridge: &Bridge) {
    let name = format!("tenure-bridge-{venue}.service");
    let Some(text) = text(&name, venue, bridge) else { return };

    // At the front, so that the config file stays the last one that is written.
    let path = Path::new("/etc/systemd/system").join(&name);
    installation.files.insert(0, File { path, text, owner: Owner::ROOT, mode: 0o644 });

    // A bridge has no state, and the node repeats its reads.
    installation.units.push(Unit { name, on_change: OnChange::RestartNow });
}

fn text(unit: &str, venue: &str, bridge: &Bridge) -> Option<String> {
    let mut bridge = bridge.clone();

    let mut credentials = String::new();
    for (account, KeyFile { file }) in &mut bridge.service.as_mut()?.keys {
        let installed = Path::new(CONFIG_DIRECTORY).join(&file);
        credentials += &format!("LoadCredential={account}:{}\n", installed.display());
        *file = format!("/run/credentials/{unit}/{account}").into();
    }

    let command = Vec::from_iter(bridge.command()?.iter().map(|word| quote(word))).join(" ");
    Some(format!(
        "# The bridge through which this node reads {venue}. `tenure setup install` writes this file.
# Settings of your own belong into a drop-in: `systemctl edit {unit}`.
[Unit]
Description=Tenure bridge to {venue}
Documentation=file:/usr/share/doc/tenure/docs/ccxt.md
After=network-online.target time-sync.target
Wants=network-online.target
StartLimitIntervalSec=0

[Service]
Type=exec
ExecStart={command}
Restart=always
RestartSec=2
WatchdogSec=30
MemoryMax=1G
{credentials}
# The node's group may use the socket. The bridge may use nothing else of that group.
DynamicUser=yes
Group=tenure
RuntimeDirectory=tenure-bridge-{venue}
RuntimeDirectoryMode=0750
InaccessiblePaths={CONFIG_DIRECTORY} -{DATA}
ProtectHome=yes
ProtectProc=invisible
PrivateDevices=yes
RestrictAddressFamilies=AF_INET AF_INET6 AF_UNIX
CapabilityBoundingSet=
LimitCORE=1

[Install]
WantedBy=multi-user.target
"
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn bridge(service: &str) -> Bridge {
        let table = format!("exchange = 'bybit'\nsocket = '/run/b/socket'\naccounts = ['far']\n{service}");
        toml::from_str(&table).unwrap()
    }

    #[test]
    fn unit_gets_its_key_as_a_credential() {
        let bridge = bridge("service = { python = '/opt/my env/python', keys.far.file = 'keys/far.ccxt' }");
        let text = text("b.service", "bybit", &bridge).unwrap();

        let command = "ExecStart=\"/opt/my env/python\" -m tenure.bridge --exchange=bybit \
                       --socket=/run/b/socket --key=far=/run/credentials/b.service/far";
        for line in [command, "LoadCredential=far:/etc/tenure/keys/far.ccxt"] {
            assert!(text.lines().any(|it| it == line), "{line} is missing from {text}");
        }
    }

    #[test]
    fn foreign_bridge_has_no_unit() {
        assert_eq!(text("b.service", "bybit", &bridge("")), None);
    }
}
