//! The desk as its people use it, for all three loads: its [`configuration`], the operator's [`commands`],
//! and the [`reads`].
//!
//! Commands and reads are *calls*: functions of a channel. A load decides when to make one, and how to repeat
//! it at which node, because that is what the loads differ in.

pub(super) mod commands;
pub(super) mod configuration;
pub(super) mod reads;

use tonic::transport::Channel;
use tonic::{Response, Status};

/// One request, which can be sent to any node, any number of times.
pub(super) trait Call<T>: AsyncFn(Channel) -> Result<Response<T>, Status> {}

impl<T, F: AsyncFn(Channel) -> Result<Response<T>, Status>> Call<T> for F {}
