//! [`ThisNode`]: the state and the operations of this node that are not in the log, such as the clocks of the
//! exchanges, API keys and certificates.

use std::sync::Arc;
use std::time::UNIX_EPOCH;

use access::Gate;
use api::cluster::{Exposure, LocalFacts, LocalNode};
use api::venue::{LeaderRelay, LocalVenues, MarginSender};
use consensus::Replica;
use consensus::environment::BoxFuture;
use controller::{Controller, Keys, Note, ReachabilityStatus};
use diagnosis::repetition::{recent_crashes, recent_failures};
use redis::{RefusalCount, RefusalReason};
use tls::CertificateInfo;
use wire::v1;

use crate::disk_space::DiskSpace;
use crate::exchanges::Exchanges;
use crate::hazards::Hazards;
use crate::host;
use crate::inspector::Inspector;
use crate::notifications::Notifications;
use crate::passwords::NodePasswords;
use crate::peer_reports::PeerReports;
use crate::security::Security;
use crate::self_checks::SelfChecks;

pub(crate) struct ThisNode {
    pub controller: Controller,
    pub keys: Keys,
    pub exchanges: Arc<Exchanges>,
    pub notifications: Arc<Notifications>,
    pub inspector: Inspector,
    pub security: Security,
    pub health: Health,
    pub hazards: Hazards,
    pub redis: redis::Server<Replica>,
    pub sentinel: redis::Server<Replica>,
    pub gate: Gate,
    pub passwords: NodePasswords,
    /// Whether `tenure setup` has written the config file.
    pub is_set_up: bool,
    pub exposure: Exposure,
    pub revoked_tokens: Vec<String>,
}

/// The node's observations of itself and its peers.
pub(crate) struct Health {
    pub self_checks: Arc<SelfChecks>,
    /// The crashes that were recent at the start.
    pub crashes_ms: Vec<i64>,
    pub disk_space: DiskSpace,
    pub peer_reports: PeerReports,
    pub raft: Arc<consensus::Metrics>,
    /// The times for which work had to wait for the main thread.
    pub pauses: Arc<observe::Histogram>,
}

impl LocalNode for ThisNode {
    fn facts(&self) -> LocalFacts {
        let now_ms = host::wall_ms();
        let refused_writes = refused_writes_note(&self.redis.metrics().refused_writes.recent(now_ms));
        let restart = restart_note(&self.exchanges.pending_edits());
        LocalFacts {
            exchange_clocks: self.controller.clock_differences(now_ms),
            key_faults: self.keys.faults(),
            ways: self.controller.reachability().into_iter().map(reachability_to_wire).collect(),
            notes: self.controller.notes().into_iter().map(note_to_wire).collect(),
            node_notes: refused_writes
                .into_iter()
                .chain(restart)
                .chain(self.hazards.notes())
                .chain(self.passwords.rotation_note([&self.redis, &self.sentinel]))
                .chain(lost_history_note(self.health.raft.history_files_lost.get()))
                .chain(self.notifications.notifier.notes())
                .collect(),
            certificates: self.security.certificates().into_iter().map(certificate_to_wire).collect(),
            optional_tls: self.security.half_open().collect(),
            latent_faults: self.health.self_checks.list(),
            crashes_ms: recent_crashes(&self.health.crashes_ms, now_ms),
            disk: self.health.disk_space.latest(),
            peer_reports: self.health.peer_reports.list(now_ms),
            stream_drops: recent_failures(self.controller.stream_drops(), now_ms),
            set_up_name: self.is_set_up.then(|| self.cluster_name().unwrap_or_default()),
            token_uses: self.gate.token_uses(),
            passwords: Some(self.passwords.checksums()),
            revoked_tokens: self.revoked_tokens.clone(),
        }
    }

    fn cluster_name(&self) -> Option<String> {
        self.notifications.notifier.cluster_name()
    }

    fn exposure(&self) -> Exposure {
        Exposure { is_unheard: self.hazards.is_unheard(), ..self.exposure.clone() }
    }

    fn venues(&self) -> Option<&dyn LocalVenues> {
        Some(&self.inspector)
    }

    fn relay(&self) -> Option<&dyn LeaderRelay> {
        Some(self)
    }

    fn margin_sender(&self) -> Option<&dyn MarginSender> {
        Some(self)
    }

    fn reload_certificates(&self) -> Result<(), String> {
        if self.security.certificates().is_empty() {
            return Err("this node has no certificates: its file names none in [tls]".into());
        }
        self.health.self_checks.reload_certificates()
    }

    fn test_notifications(&self, receiver: String) -> BoxFuture<'_, Vec<v1::NotificationTest>> {
        Box::pin(self.notifications.test(receiver))
    }
}

fn note_to_wire(Note { kind, what, next, account, subject }: Note) -> v1::TradingNote {
    let account = account.map(|account| account.to_string());
    v1::TradingNote { is_warning: kind.is_warning(), code: kind.code().into(), what, next, account, subject }
}

/// Returns the note about the commands that were refused lately, if there are any. They are a closed list, so
/// it is short.
fn refused_writes_note(recent: &[RefusalCount]) -> Option<v1::TradingNote> {
    if recent.is_empty() {
        return None;
    }

    let describe = |RefusalCount { command, reason, count }: &RefusalCount| {
        let reason = match reason {
            RefusalReason::Limit => "beyond a limit",
            RefusalReason::UnknownCommand => "unknown",
        };
        format!("{} ({reason}, {count} in all)", command.to_ascii_uppercase())
    };
    let commands = Vec::from_iter(recent.iter().map(describe)).join(", ");

    Some(v1::TradingNote {
        is_warning: false,
        code: "writes_refused".into(),
        what: format!("writes of Redis clients were refused in the last hour: {commands}"),
        next: "docs/redis.md#refused-writes".into(),
        account: None,
        subject: String::new(),
    })
}

/// Returns the warning about the history files that neither this node nor its peers have, if there are any.
fn lost_history_note(files: u64) -> Option<v1::TradingNote> {
    (files > 0).then(|| v1::TradingNote {
        is_warning: true,
        code: "history_incomplete".into(),
        what: format!(
            "history files that no peer sends: {files}; their orders and journal rows cannot be read"
        ),
        next: "start a node that has them, or restore a backup; see docs/problems.md#history_incomplete"
            .into(),
        account: None,
        subject: String::new(),
    })
}

/// Returns the note about the edits of the config file that a reload could not apply, if there are any.
fn restart_note(edits: &[String]) -> Option<v1::TradingNote> {
    if edits.is_empty() {
        return None;
    }

    Some(v1::TradingNote {
        is_warning: false,
        code: "restart_needed".into(),
        what: format!("the old settings stay in use until a restart: {}", edits.join(", ")),
        next: "restart one node after the other, or undo the edit and send SIGHUP".into(),
        account: None,
        subject: String::new(),
    })
}

fn reachability_to_wire(
    ReachabilityStatus { venue, endpoint, fault, weight, slow_round_trip, throttled }: ReachabilityStatus,
) -> v1::Way {
    v1::Way {
        venue: venue.to_string(),
        address: endpoint.to_string(),
        fault,
        weight_used: weight.used,
        weight_per_minute: weight.weight_per_minute,
        tls: endpoint.is_encrypted,
        slow_round_trip_ms: slow_round_trip.map(|time| time.as_millis() as u64),
        throttled_strategies: throttled.iter().map(ToString::to_string).collect(),
    }
}

fn certificate_to_wire(certificate: CertificateInfo) -> v1::Certificate {
    let CertificateInfo { file, subject, ends_at } = certificate;
    let since_epoch = ends_at.duration_since(UNIX_EPOCH).unwrap_or_default();
    let ends_unix_ms = i64::try_from(since_epoch.as_millis()).unwrap_or(i64::MAX);
    v1::Certificate { file: file.display().to_string(), subject, ends_unix_ms }
}
