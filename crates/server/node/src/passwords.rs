//! The passwords of the Redis port and of the Sentinel. A node reads them at its start and at each SIGHUP.

use std::collections::BTreeSet;

use consensus::Replica;
use redis::{Passwords, Server};
use wire::v1;

use crate::config::{Config, ConfigError};

/// Most addresses in the reminder of a rotation, so that it stays one line.
const NAMED_CLIENTS_MAX: usize = 8;

#[derive(Clone)]
pub(crate) struct NodePasswords {
    pub redis: Passwords,
    pub sentinel: Passwords,
}

impl NodePasswords {
    pub(crate) fn read(config: &Config) -> Result<Self, ConfigError> {
        let (redis, sentinel) = (config.redis_passwords()?, config.sentinel_passwords()?);
        Ok(Self { redis: Passwords::new(redis), sentinel: Passwords::new(sentinel) })
    }

    /// Reads the files again. If one is wrong, both listeners keep their passwords.
    pub(crate) fn reload(&self, config: &Config) -> Result<(), ConfigError> {
        let (redis, sentinel) = (config.redis_passwords()?, config.sentinel_passwords()?);
        self.redis.replace(redis);
        self.sentinel.replace(sentinel);
        Ok(())
    }

    pub(crate) fn checksums(&self) -> v1::PasswordChecksums {
        v1::PasswordChecksums {
            redis: self.redis.checksum().into(),
            sentinel: self.sentinel.checksum().into(),
        }
    }

    /// Returns the reminder of a rotation that is not finished. It names the clients that its end would
    /// disconnect.
    pub(crate) fn rotation_note(&self, listeners: [&Server<Replica>; 2]) -> Option<v1::TradingNote> {
        if !self.redis.has_old_one() && !self.sentinel.has_old_one() {
            return None;
        }

        let clients = BTreeSet::from_iter(listeners.into_iter().flat_map(Server::clients_of_old_password));
        let named =
            Vec::from_iter(clients.iter().take(NAMED_CLIENTS_MAX).map(ToString::to_string)).join(", ");
        let what = match clients.len() {
            0 => {
                "the old Redis password is still valid; withdraw it when all clients have the new one".into()
            }
            1..=NAMED_CLIENTS_MAX => format!("the old Redis password is still in use at {named}"),
            all => format!("the old Redis password is still in use at {all} addresses, such as {named}"),
        };
        Some(v1::TradingNote {
            is_warning: false,
            code: "old_password_valid".into(),
            what,
            next: "tenure setup password DIR --finish".into(),
            account: None,
            subject: named,
        })
    }
}
