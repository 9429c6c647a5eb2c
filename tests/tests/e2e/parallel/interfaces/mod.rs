//! gRPC, HTTP and monitoring, and compatibility with the data and the replies of released builds.

pub(crate) mod formats;
mod grpc;
mod health;
mod http_api;
mod monitoring;
mod people;
mod python;
mod readme;
pub(crate) mod recorded_replies;
pub(crate) mod released_backup;
