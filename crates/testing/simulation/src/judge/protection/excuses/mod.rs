//! Everything that the judge excuses.
//!
//! An excuse is a command or a setting that asks for the result, or a fact that no cluster could have known.
//! It must never describe a mistake of the product.
//!
//! A position is *bare* while its stops leave more than dust uncovered, and *dust* is a quantity too small
//! for an order. Each function of an excuse returns `Some(true)` if it applies, and `None` if the finding
//! lacks the order, request or command that it needs.

mod alone;
mod decision;
mod harm;
mod silence;
mod success;

use super::Finding;
use super::record::{Command, Record};

/// Exception under which a finding is no violation.
#[derive(Debug)]
pub struct Excuse {
    pub name: &'static str,
    /// Returns `None` if the finding lacks the evidence.
    applies: fn(&Record, &Finding<'_>) -> Option<bool>,
}

impl Excuse {
    pub const ALL: &[Self] = &[
        // No harm.
        Self {
            name: "an operator canceled the stop with --all-stops or --force",
            applies: harm::cancel_on_request,
        },
        Self {
            name: "a Spot stop exceeded its position, and would have sold the holdings",
            applies: harm::oversized_stop,
        },
        Self {
            name: "a flatten of one strategy can take away the hedge of another",
            applies: harm::narrow_flatten,
        },
        Self {
            name: "a flatten on Spot sold, or put the stop back, within 10 s of its cancel",
            applies: harm::prompt_sale,
        },
        Self {
            name: "a flatten on Spot met a new fault after its cancel, and ended within 30 s of it",
            applies: harm::surprised_flatten,
        },
        Self {
            name: "a stop that a flatten put back gave way to the bot's next order",
            applies: harm::stop_gave_way,
        },
        Self { name: "the obstacle began after the bot's cancel", applies: harm::later_obstacle },
        Self {
            name: "a limit refused an order for more than the position and its stop",
            applies: harm::oversized_successor,
        },
        Self {
            name: "a Spot sale was refused while an outage had left the outcome of another unknown",
            applies: harm::behind_unknown_sale,
        },
        // No silence.
        Self {
            name: "within the last 10 s status said that the cluster cannot see the exchange",
            applies: silence::blind,
        },
        Self { name: "an operator acknowledged the lost stop", applies: silence::acknowledged },
        Self {
            name: "the stop was lost before a restore, whose backup does not know that",
            applies: silence::lost_with_log,
        },
        Self {
            name: "an outage or a restore hid that an order had no event",
            applies: silence::silence_in_outage,
        },
        // Success means done.
        Self {
            name: "a position that a flatten reported as left keeps its stop",
            applies: success::kept_stop,
        },
        Self {
            name: "a restored order is in the scope of no strategy or trader until it is adopted",
            applies: success::restored_without_owner,
        },
        Self {
            name: "an adopted order, or a stop that a flatten put back, is not of the bot's trader",
            applies: success::of_other_trader,
        },
        // The last decision wins.
        Self {
            name: "a stand-in stop followed a flatten, an obstacle or a bot's price",
            applies: decision::stand_in,
        },
        Self { name: "a stop went that protected nothing", applies: decision::surplus_stand_in },
        Self {
            name: "a delayed command that no node had confirmed still restricts trading",
            applies: decision::delayed_switch,
        },
        Self {
            name: "a restore engages the kill switch, and has the controls of its backup",
            applies: decision::restored_control,
        },
        Self {
            name: "a cancel that began before the release went on, and took no position's stop",
            applies: decision::pending_cancel,
        },
        Self {
            name: "the desk cancels the entries of a bot without its lease",
            applies: decision::lost_lease,
        },
        Self { name: "`tenure stop` cancels the entries", applies: decision::stopped_entry },
        // Never worse off than alone.
        Self {
            name: "an operator has tripped the breaker, changed the desk, or sold by hand",
            applies: alone::operator_acts,
        },
        Self { name: "an unknown outcome adds the time of its proof", applies: alone::awaits_proof },
        Self {
            name: "an operator's command or a restore admits no stand-in stop",
            applies: alone::no_stand_in,
        },
        Self {
            name: "with long_only = false the cluster still never buys on Spot, and reports the stop",
            applies: alone::short_on_spot,
        },
    ];

    /// Returns the first excuse that applies to a finding.
    pub(super) fn of(record: &Record, finding: &Finding<'_>) -> Option<&'static Self> {
        Self::ALL.iter().find(|excuse| (excuse.applies)(record, finding) == Some(true))
    }
}

/// Returns whether a command is for one strategy or one trader only.
fn is_narrow(command: &Command) -> bool {
    command.scope.starts_with("strategy:") || command.scope.starts_with("trader:")
}
