//! Leases, and the requests that change them.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use wire::v1;

/// A lease as scripts read it. The holder is null if the lease is free.
#[derive(Serialize, ToSchema)]
#[schema(as = Lease)]
pub struct View {
    pub name: String,
    pub holder: Option<String>,
    /// The fencing token of the grant. Below 2^53.
    pub token: Option<u64>,
    /// The duration of the last grant or renewal. Null if the lease does not expire.
    pub ttl_ms: Option<u64>,
    /// Time until the lease expires.
    pub remaining_ms: Option<u64>,
    /// The clients that wait for the lease. Only where a lease is read or listed.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub standbys: Option<Vec<Standby>>,
    /// The last report of the holder, if it makes any. Only where a lease is read or listed.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub report: Option<HolderReport>,
    /// Time since a value of its state was last written, if it has state. Only where a lease is read or
    /// listed.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub state_age_ms: Option<u64>,
    /// Only in the reply to an acquire: whether the caller got the lease.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub acquired: Option<bool>,
}

/// A client that waits for a lease.
#[derive(Deserialize, Serialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct Standby {
    /// The name under which it would hold the lease.
    #[schema(min_length = 1, examples("bot-2"))]
    pub holder: String,
    /// The reason why it could not start its bot. Absent if it is fit.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub unfit: String,
    /// Stands for the configuration and the code of its bot; at most 64 bytes. Absent if they are not known.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub fingerprint: String,
}

/// The condition of a holder's bot.
#[derive(Default, Deserialize, Serialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
pub struct HolderReport {
    /// Time since the bot's last sign of life. Null without a watchdog.
    pub silence_ms: Option<u64>,
    /// The words with which the bot calls itself stopped. Empty while it trades.
    pub stopped: String,
    /// Time for which its machine has not reached the exchange. Null while it does.
    pub cut_off_ms: Option<u64>,
    /// The reason why its state files are not saved. Empty while they are.
    pub save_fault: String,
    pub phase: BotPhase,
    /// As that of a standby.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub fingerprint: String,
    /// The bot has given its second sign of life, so it has finished a turn. Absent if nobody counts them.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub has_started: Option<bool>,
}

/// The phase of a holder's bot. The reliability report times each take-over by its changes.
#[derive(Clone, Copy, Default, Deserialize, Serialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum BotPhase {
    Starting,
    #[default]
    Working,
    Stopping,
    Hung,
    CutOff,
}

#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ReportHolder {
    /// The token of the grant.
    pub token: u64,
    #[serde(default)]
    pub report: HolderReport,
}

#[derive(Serialize, ToSchema)]
pub struct HolderReported {
    /// An operator has asked this holder to stop and to release the lease.
    pub hand_over: bool,
}

impl From<v1::HolderReport> for HolderReport {
    fn from(report: v1::HolderReport) -> Self {
        let phase = match report.phase() {
            v1::BotPhase::Starting => BotPhase::Starting,
            v1::BotPhase::Unspecified => BotPhase::Working,
            v1::BotPhase::Stopping => BotPhase::Stopping,
            v1::BotPhase::Hung => BotPhase::Hung,
            v1::BotPhase::CutOff => BotPhase::CutOff,
        };
        let v1::HolderReport {
            silence_ms,
            stopped,
            cut_off_ms,
            save_fault,
            fingerprint,
            has_started,
            phase: _,
        } = report;
        Self { silence_ms, stopped, cut_off_ms, save_fault, fingerprint, has_started, phase }
    }
}

impl From<HolderReport> for v1::HolderReport {
    fn from(report: HolderReport) -> Self {
        let HolderReport { silence_ms, stopped, cut_off_ms, save_fault, fingerprint, has_started, phase } =
            report;
        let phase = match phase {
            BotPhase::Starting => v1::BotPhase::Starting,
            BotPhase::Working => v1::BotPhase::Unspecified,
            BotPhase::Stopping => v1::BotPhase::Stopping,
            BotPhase::Hung => v1::BotPhase::Hung,
            BotPhase::CutOff => v1::BotPhase::CutOff,
        };
        Self { silence_ms, stopped, cut_off_ms, save_fault, fingerprint, has_started, phase: phase.into() }
    }
}

impl View {
    /// Creates the view without standbys. A missing lease counts as free, although the service always returns
    /// one.
    pub fn new(name: String, lease: Option<v1::Lease>) -> Self {
        let v1::Lease { holder, token, ttl_ms, remaining_ms, .. } = lease.unwrap_or_default();
        Self {
            name,
            holder,
            token,
            ttl_ms,
            remaining_ms,
            standbys: None,
            report: None,
            state_age_ms: None,
            acquired: None,
        }
    }
}

impl From<v1::Lease> for View {
    /// Creates the full view of a lease that was read or listed: with its standbys, its holder's report and
    /// the age of its state.
    fn from(mut lease: v1::Lease) -> Self {
        let standbys = std::mem::take(&mut lease.standbys).into_iter();
        let standbys = standbys
            .map(|v1::Standby { holder, unfit, fingerprint, .. }| Standby { holder, unfit, fingerprint })
            .collect();
        let report = lease.report.take().map(Into::into);
        let state_age_ms = lease.state_age_ms;
        Self { standbys: Some(standbys), report, state_age_ms, ..Self::new(lease.name.clone(), Some(lease)) }
    }
}

#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = AcquireLease)]
pub struct Acquire {
    /// Identifies the client. 1 to 65536 bytes.
    #[schema(min_length = 1, examples("bot-1"))]
    pub holder: String,
    /// Time to live: 1 to 2^40.
    #[schema(minimum = 1, examples(10000))]
    pub ttl_ms: u64,
    /// Acquires the lease although this holder has it, under a new token that fences the old one.
    #[serde(default)]
    pub take_over: bool,
    pub request_id: Option<String>,
}

#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = RenewLease)]
pub struct Renew {
    pub holder: String,
    /// The token of the grant.
    pub token: u64,
    /// Time to live. Default: as before.
    pub ttl_ms: Option<u64>,
    pub request_id: Option<String>,
}

#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = ReleaseLease)]
pub struct Release {
    pub holder: String,
    /// The token of the grant.
    pub token: u64,
    /// The holder's program has failed. A short grant then does not restart `cancel_after_lease_loss_ms`.
    #[serde(default)]
    pub failed: bool,
    pub request_id: Option<String>,
}
