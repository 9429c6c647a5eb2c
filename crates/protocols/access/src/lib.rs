//! Logins and permissions, for all edges: gRPC, HTTP and Redis. An edge passes on who sent a request and what
//! it is about, and never decides by itself.
//!
//! The records are in the replicated state ([`domain::access`]), and so is the decision,
//! `domain::access::allows`. While rights are not enforced, every request passes, and those that would be
//! refused are counted.
//!
//! In reading order: [`table`] (the permission of each request), [`endpoint`] (health checks and metrics),
//! [`caller`] (who sent it), [`gate`] (may it pass), [`read_scope`], [`password`], [`token`], [`token_uses`],
//! [`refusals`] (the dry run, and audit records of denials), [`limits`].
//!
//! Architecture invariant: a secret is hashed where it arrives, and is never stored, logged or part of a
//! `Debug` text.

pub mod caller;
pub mod endpoint;
pub mod gate;
pub mod limits;
pub mod password;
pub mod read_scope;
pub mod refusals;
pub mod table;
pub mod token;
pub mod token_uses;

pub use caller::{Caller, Login, Proof};
pub use endpoint::Endpoint;
pub use gate::{Gate, Refused};
pub use password::{PasswordCheck, Verdict, Verification};
pub use read_scope::ReadScope;
pub use refusals::WouldBeRefused;
pub use table::permission;
pub use token_uses::TokenUse;
