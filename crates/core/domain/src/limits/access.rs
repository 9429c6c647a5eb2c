//! Limits of users and their tokens.

use super::ACCOUNTS_MAX;

/// Maximum number of users and of access tokens: some hundred times what a desk has. All nodes hold them in
/// memory.
pub const USERS_MAX: usize = 1024;
pub const ACCESS_TOKENS_MAX: usize = 4096;

/// Maximum total size of users, their permissions and their tokens. They are written as one row at each
/// change, and its parts must be fewer than the store deletes (`wire/src/long_rows.rs`).
pub const ACCESS_BYTES_MAX: usize = 2 * 1024 * 1024;

/// Maximum number of lease prefixes and of accounts of one user, and maximum length of a prefix in bytes.
pub const USER_LEASE_PREFIXES_MAX: usize = 64;
pub const USER_ACCOUNTS_MAX: usize = ACCOUNTS_MAX;
pub const LEASE_PREFIX_BYTES_MAX: usize = 256;

/// Maximum length of a password hash in bytes. One of argon2id with a salt of 16 bytes has 97.
pub const PASSWORD_HASH_BYTES_MAX: usize = 256;
