//! JSON format of the test of notifications.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use wire::v1;

/// A request for test messages.
#[derive(Default, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct TestNotifications {
    /// The name of one receiver. Default: all.
    pub receiver: Option<String>,
}

/// The result of a test message from one node to one receiver.
#[derive(Serialize, ToSchema)]
pub struct NotificationTest {
    pub node: String,
    pub receiver: String,
    /// `json`, `slack`, `discord`, `telegram`, `pagerduty` or `heartbeat`.
    pub kind: String,
    pub delivered: bool,
    pub error: Option<String>,
}

impl From<v1::NotificationTest> for NotificationTest {
    fn from(v1::NotificationTest { node, receiver, kind, error }: v1::NotificationTest) -> Self {
        Self { node, receiver, kind, delivered: error.is_none(), error }
    }
}
