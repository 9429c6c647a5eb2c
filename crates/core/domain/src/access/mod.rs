//! Users, their rights and their access tokens, and whether rights are enforced.
//!
//! The state holds only hashes of secrets. Only `State::apply` changes these records; the crate `access`
//! reads them at each request, and no edge decides by itself.
//!
//! In reading order: [`role`] (roles and permissions), [`user`] (users and their scopes), [`token`],
//! [`records`] (everything together), [`decision`] (whether a user may do something), [`command`] (changes
//! and their answers), [`change`] (their effect).

mod change;
pub mod command;
pub mod decision;
pub mod records;
pub mod role;
pub mod token;
pub mod user;

pub use command::{AccessAction, AccessAnswer, Credential};
pub use decision::{Denial, Subject, allows};
pub use records::Access;
pub use role::{DRILL_LEASE, Permission, Role};
pub use token::{AccessToken, Issuer, TokenHash};
pub use user::{Accounts, DEFAULT_USER, LeasePrefix, PasswordHash, Rights, RightsChange, User};
