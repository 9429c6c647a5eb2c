//! The switches that stop trading: kill switches, trading modes and circuit breakers.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use utoipa::openapi::{RefOr, Schema};
use utoipa::{PartialSchema, ToSchema};
use wire::reason::Cause;
use wire::switch::{Mode, Scope, breaker_word, scope_of};
use wire::v1;

use crate::convert::{list, non_empty, optional, rfc3339};
use crate::record::record;
use crate::words::{PositionSide, Side};

/// Actor, reason and time of a switch's last change. Null if it has its default state.
#[derive(Clone, Debug, Default, Serialize, ToSchema)]
pub struct Note {
    pub actor: Option<String>,
    pub reason: Option<String>,
    pub serial: Option<u64>,
    pub at: Option<String>,
}

impl From<v1::Switch> for Note {
    fn from(switch: v1::Switch) -> Self {
        let v1::Switch { actor, reason, serial, at_ms, .. } = switch;
        Self { actor: Some(actor), reason: Some(reason), serial: Some(serial), at: rfc3339(at_ms) }
    }
}

#[derive(Debug, Serialize, ToSchema)]
pub struct KillSwitch {
    pub scope: String,
    pub engaged: bool,
    #[serde(flatten)]
    pub note: Note,
    #[serde(flatten)]
    #[schema(value_type = Progress)]
    pub mass_cancel: Option<MassCancel>,
}

record! {
    /// The progress of a kill switch that cancels orders.
    #[derive(Clone, Debug, PartialEq, Eq, Serialize, ToSchema)]
    pub struct MassCancel from v1::MassCancel {
        /// `engaged`; `drained` when no order of the scope is being sent; `canceled` when all are closed.
        pub stage: String,
        pub canceled: u64,
        pub filled: u64,
        pub never_placed: u64,
        pub open: u64,
        pub unknown: u64,
        pub not_canceled: u64,
        pub not_canceled_orders: Vec<u64>,
        /// Protective stops that stay.
        pub stops_kept: u64,
        /// Kept stops that their bots can still cancel.
        pub stops_unguarded: u64,
        /// Protective stops among the orders to cancel.
        pub stops_canceled: u64,
        /// Null unless the kill switch also closes positions.
        pub flatten: Option<Flatten> = optional(flatten),
    }
}

impl MassCancel {
    /// Whether the cluster has nothing left to cancel or to close.
    pub fn is_finished(&self) -> bool {
        self.stage == "canceled"
            && self.flatten.as_ref().is_none_or(|flatten| flatten.pending_accounts.is_empty())
    }
}

record! {
    /// The progress of closing positions.
    #[derive(Clone, Debug, PartialEq, Eq, Serialize, ToSchema)]
    pub struct Flatten from v1::Flatten {
        /// The gateway accounts on which the cluster is still closing positions.
        pub pending_accounts: Vec<String>,
        /// The number of market orders so far.
        pub orders: u64,
        /// The positions that the cluster has given up.
        pub rests: Vec<LeftPosition> = list(rests),
        /// The positions of direct accounts, which only their bots can close.
        pub direct: Vec<LeftPosition> = list(direct),
    }
}

record! {
    /// A position, or a part of one, that a kill switch does not close.
    #[derive(Clone, Debug, PartialEq, Eq, Serialize, ToSchema)]
    pub struct LeftPosition from v1::LeftPosition {
        pub account: String,
        pub symbol: String,
        #[schema(value_type = PositionSide)]
        pub position_side: &'static str = PositionSide::or_both(position_side),
        /// Negative if it is short.
        pub quantity: String,
        pub cause: String,
        /// The cause, for programs: `dust` or `no_strategy`. Absent for any other.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub cause_code: Option<String> = non_empty(cause_code),
    }
}

impl LeftPosition {
    pub fn typed_cause(&self) -> Option<Cause> {
        Cause::named(self.cause_code.as_deref()?)
    }
}

/// The market orders that a kill switch with `flatten` would send now, and the positions that it would leave.
#[derive(Debug, Serialize, ToSchema)]
pub struct FlattenPlan {
    pub orders: Vec<PlannedClose>,
    pub left: Vec<LeftPosition>,
    /// Known obstacles that would delay the orders, and sales that take an account further from zero.
    pub warnings: Vec<String>,
}

record! {
    /// A market order that closes a position.
    #[derive(Debug, Serialize, ToSchema)]
    pub struct PlannedClose from v1::PlannedClose {
        pub account: String,
        pub strategy: String,
        pub symbol: String,
        #[schema(value_type = PositionSide)]
        pub position_side: &'static str = PositionSide::or_both(position_side),
        #[schema(value_type = Option<Side>)]
        pub side: Option<&'static str> = Side::word(side),
        pub quantity: String,
    }
}

impl From<v1::PlanFlattenResponse> for FlattenPlan {
    fn from(v1::PlanFlattenResponse { header: _, orders, left, warnings }: v1::PlanFlattenResponse) -> Self {
        Self { orders: list(orders), left: list(left), warnings }
    }
}

/// The schema of a [`MassCancel`] that is flattened into another object, or missing: none of its fields is
/// required.
pub(crate) enum Progress {}

impl ToSchema for Progress {
    fn schemas(schemas: &mut Vec<(String, RefOr<Schema>)>) {
        MassCancel::schemas(schemas);
    }
}

impl PartialSchema for Progress {
    fn schema() -> RefOr<Schema> {
        let mut schema = MassCancel::schema();
        if let RefOr::T(Schema::Object(object)) = &mut schema {
            object.required.clear();
        }
        schema
    }
}

impl KillSwitch {
    /// Returns all engaged kill switches.
    pub fn engaged(switches: v1::SwitchesResponse) -> Vec<Self> {
        switches.kill_switches.into_iter().map(Self::from).collect()
    }

    /// Returns the view of a kill switch that is not engaged. The cluster lists only engaged ones.
    pub fn released(scope: String) -> Self {
        Self { scope, engaged: false, note: Note::default(), mass_cancel: None }
    }
}

impl From<v1::Switch> for KillSwitch {
    fn from(mut switch: v1::Switch) -> Self {
        let mass_cancel = switch.mass_cancel.take().map(MassCancel::from);
        Self { scope: scope_of(&switch), engaged: true, note: switch.into(), mass_cancel }
    }
}

#[derive(Debug, Serialize, ToSchema)]
pub struct TradingMode {
    pub scope: String,
    pub mode: String,
    #[serde(flatten)]
    pub note: Note,
    /// Only while `tenure stop` cancels the entries of the scope.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub entries: Option<OpenEntries>,
}

record! {
    /// The open orders of a stopped scope that would open or enlarge a position.
    #[derive(Clone, Copy, Debug, Serialize, ToSchema)]
    pub struct OpenEntries from v1::OpenEntries {
        /// Those that the cluster is canceling.
        pub open: u64,
        /// Those that it cannot cancel, such as on direct accounts.
        pub not_canceled: u64,
    }
}

impl From<v1::Switch> for TradingMode {
    fn from(switch: v1::Switch) -> Self {
        let (mode, entries) = (Mode(switch.mode()).to_string(), optional(switch.entries));
        Self { scope: scope_of(&switch), mode, note: switch.into(), entries }
    }
}

impl TradingMode {
    /// Returns all modes other than normal.
    pub fn set(switches: v1::SwitchesResponse) -> Vec<Self> {
        switches.modes.into_iter().map(Self::from).collect()
    }

    /// Returns the view of a scope in the normal mode. The cluster lists only other modes.
    pub fn normal(scope: String) -> Self {
        Self { scope, mode: Mode(v1::TradingMode::Normal).to_string(), note: Note::default(), entries: None }
    }
}

#[derive(Debug, Serialize, ToSchema)]
pub struct Breaker {
    pub venue: String,
    /// Only in the breaker of a direct account, which is listed while it is not closed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub account: Option<String>,
    /// `forced_open` by a person, or a state set by the elected node: `closed`, `throttled`, `open`,
    /// `half_open`, `banned` or `authentication_failed`.
    pub state: String,
    /// Time until orders can pass again. Null while they pass, and if only a person can decide that.
    pub retry_after_ms: Option<u64>,
    #[serde(flatten)]
    pub note: Note,
}

impl Breaker {
    /// Returns the breakers of all venues, and of removed venues that would be stopped if they were added
    /// again.
    pub fn all(configuration: v1::Configuration, switches: v1::SwitchesResponse) -> Vec<Self> {
        // A venue whose breaker has never changed has no record, and counts as closed.
        let untouched = |venue: String| Self {
            venue,
            account: None,
            state: breaker_word(v1::BreakerState::Closed),
            retry_after_ms: None,
            note: Note::default(),
        };
        let venues = configuration.venues.into_iter().map(|it| ((it.id.clone(), None), untouched(it.id)));
        let mut all = BTreeMap::from_iter(venues);

        // The leader sets the automatic states. An operator's forced opening comes later in the chain, so it
        // overrides them. `turn` has the actor, the reason and the time of a breaker's last change.
        let automatic = switches.turned_breakers.into_iter().map(|breaker| {
            (breaker.turn.clone().unwrap_or_default(), breaker.state(), breaker.retry_after_ms)
        });
        let forced = switches.breakers.into_iter().map(|switch| (switch, v1::BreakerState::ForcedOpen, None));
        for (switch, state, retry_after_ms) in automatic.chain(forced) {
            let subject = switch.subject.clone().unwrap_or_default();
            let is_subject = |id: &String| subject.scope() == v1::Scope::Account && subject.name == *id;
            let (venue, account) = match configuration.accounts.iter().find(|it| is_subject(&it.id)) {
                Some(account) => (account.venue.clone(), Some(account.id.clone())),
                None => (subject.name, None),
            };

            all.insert(
                (venue.clone(), account.clone()),
                Self { venue, account, state: breaker_word(state), retry_after_ms, note: switch.into() },
            );
        }
        all.into_values().collect()
    }
}

/// The new state of a kill switch.
#[derive(Debug, Serialize, ToSchema)]
pub struct SwitchedKillSwitch {
    pub scope: String,
    pub engaged: bool,
    /// Whether the state changed. If not, the actor and reason of the earlier change stay.
    pub changed: bool,
    /// A warning that the switch may stop nobody.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub warning: String,
    #[serde(flatten)]
    #[schema(value_type = Progress)]
    pub mass_cancel: Option<MassCancel>,
}

impl SwitchedKillSwitch {
    /// Combines a request with its response. Adds a warning if orders were to be canceled, and the nodes have
    /// only engaged the switch.
    pub fn new(
        scope: &Scope,
        request: &v1::SetKillSwitchRequest,
        response: v1::SetKillSwitchResponse,
    ) -> Self {
        let v1::SetKillSwitchResponse { header: _, changed, mut warning, mass_cancel } = response;

        if (request.cancel || request.cancel_except_stops) && mass_cancel.is_none() {
            warning = "no order is canceled: that needs `tenure upgrade finish`".into();
        }

        if request.all_stops && mass_cancel.as_ref().is_some_and(|progress| progress.stops_kept > 0) {
            warning = "the stops of futures positions stay until `tenure upgrade finish`; \
                       cancel each with `tenure order cancel ID --force`"
                .into();
        }

        let mass_cancel = mass_cancel.map(MassCancel::from);
        Self { scope: scope.to_string(), engaged: request.engaged, changed, warning, mass_cancel }
    }
}

#[derive(Debug, Serialize, ToSchema)]
pub struct SwitchedMode {
    pub scope: String,
    pub mode: String,
    pub changed: bool,
}

#[derive(Debug, Serialize, ToSchema)]
pub struct SwitchedBreaker {
    pub venue: String,
    pub state: String,
    pub changed: bool,
}

impl SwitchedBreaker {
    pub fn new(venue: String, response: &v1::SetBreakerResponse) -> Self {
        Self { venue, state: breaker_word(response.state()), changed: response.changed }
    }
}

#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct SetMode {
    #[schema(pattern = "^(normal|reduce-only|cancel-only|halted)$")]
    pub mode: String,
    #[serde(default)]
    pub actor: String,
    #[serde(default)]
    pub reason: String,
    pub request_id: Option<String>,
}

#[derive(Default, Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Engage {
    /// Also cancels the open orders of the scope, except for protective stops.
    pub cancel: bool,
    /// Names the default: protective stops stay.
    pub keep_stops: bool,
    /// Only with `cancel`: the protective stops are canceled too.
    pub all_stops: bool,
    /// Cancels the open orders, and then closes the positions of the scope with market orders. Not with
    /// `keep_stops` or `all_stops`.
    pub flatten: bool,
    pub actor: String,
    pub reason: String,
    pub request_id: Option<String>,
}

/// The trading day after `desk set-day`.
#[derive(Debug, Serialize, ToSchema)]
pub struct TradingDay {
    pub day: String,
    /// False if the trading day was not ahead.
    pub changed: bool,
}
