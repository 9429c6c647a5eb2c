//! gRPC API of Tenure: the messages and stubs of the package `tenure.v1` ([`v1`]), and the reason codes of
//! refusals ([`reason`]) with their finer causes ([`cause`]).
//!
//! The server and its clients share this crate. It does no I/O, and builds without protoc. `tenure-client`
//! adds failover, request ids, a lease guard and watches that resume.

// A new public type must be able to grow without breaking a program: see "Public types" in CONTRIBUTING.md.
#![warn(clippy::exhaustive_enums, clippy::exhaustive_structs)]

pub mod cause;
mod codec;
pub mod reason;

pub use cause::Cause;
pub use reason::{Reason, reason_of};

/// Messages, client stubs and service traits, generated from `proto/tenure/v1`.
///
/// Any release can add fields and enum values. Build a message with `..Default::default()`, and match with
/// `..` and `_`.
#[allow(
    clippy::all,
    clippy::exhaustive_enums,
    clippy::exhaustive_structs,
    unreachable_pub,
    unused_qualifications
)]
pub mod v1 {
    tonic::include_proto!("tenure.v1");
}
