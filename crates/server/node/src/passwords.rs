//! The passwords of the Redis port and of the Sentinel. A node reads them at its start and at each SIGHUP.

use redis::Passwords;
use wire::v1;

use crate::config::{Config, ConfigError};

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

    /// Returns the reminder of a rotation that is not finished.
    pub(crate) fn rotation_note(&self) -> Option<v1::TradingNote> {
        (self.redis.has_old_one() || self.sentinel.has_old_one()).then(|| v1::TradingNote {
            is_warning: false,
            code: "old_password_valid".into(),
            what: "the old Redis password is still valid; withdraw it when all clients have the new one"
                .into(),
            next: "tenure setup password DIR --finish".into(),
            account: None,
            subject: String::new(),
        })
    }
}
