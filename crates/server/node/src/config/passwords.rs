//! Reads the files with the passwords of the Redis port and of the Sentinel.

use std::path::{Path, PathBuf};

use redis::limits::UNAUTHENTICATED_BULK_BYTES_MAX;

use super::{Config, ConfigError};

impl Config {
    /// Returns the valid passwords of the Redis port: none, one, or two during a rotation.
    pub fn redis_passwords(&self) -> Result<Vec<String>, ConfigError> {
        [&self.redis.password_file, &self.redis.old_password_file].into_iter().flatten().map(read).collect()
    }

    /// Returns those of the Sentinel.
    pub fn sentinel_passwords(&self) -> Result<Vec<String>, ConfigError> {
        [&self.sentinel.password_file, &self.sentinel.old_password_file]
            .into_iter()
            .flatten()
            .map(read)
            .collect()
    }

    /// Returns the files of all passwords, with the names of their settings.
    pub(super) fn password_files(&self) -> impl Iterator<Item = (&'static str, &PathBuf)> {
        let settings = [
            ("redis.password_file", &self.redis.password_file),
            ("redis.old_password_file", &self.redis.old_password_file),
            ("sentinel.password_file", &self.sentinel.password_file),
            ("sentinel.old_password_file", &self.sentinel.old_password_file),
        ];
        settings.into_iter().filter_map(|(name, file)| Some((name, file.as_ref()?)))
    }
}

/// Reads a password: the file without its byte order mark and its last line break.
pub(super) fn read(file: impl AsRef<Path>) -> Result<String, ConfigError> {
    let file = file.as_ref();
    let text =
        text::file::read(file).map_err(|source| ConfigError::Unreadable { file: file.to_owned(), source })?;

    let password = text.trim_end_matches(['\r', '\n']);
    let why = match password.len() {
        0 => "the file is empty; write the password into it".into(),
        1..=UNAUTHENTICATED_BULK_BYTES_MAX => return Ok(password.to_owned()),
        bytes => {
            format!("the password has {bytes} bytes, and AUTH takes at most {UNAUTHENTICATED_BULK_BYTES_MAX}")
        }
    };
    Err(ConfigError::Wrong { file: file.to_owned(), why })
}
