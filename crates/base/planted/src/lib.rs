//! Planted bugs (fault seeding): a simulation that finds none of them has proven nothing.
//!
//! Code checks a site with `if planted::is_active(Bug::X)`. In a release build this is the constant `false`
//! and leaves nothing in the program. In a debug build at most one bug is active, which a checker chooses
//! with [`plant`] at its start. Each is a bug that a careful author could have written, and breaks a promise
//! that clients or operators can see.

pub mod branches;
pub mod limits;
mod sabotage;

use std::fmt;
use std::str::FromStr;
use std::sync::OnceLock;

pub use sabotage::Sabotage;

/// Whether this build contains planted bugs.
pub const ON: bool = cfg!(debug_assertions);

/// Declares [`Bug`] from two lists with a `;` between them: the bugs for the simulation, and those for the
/// checker of the risk rules.
macro_rules! bugs {
    ($($(#[$doc:meta])* $bug:ident = $name:literal,)+ ; $($(#[$risk_doc:meta])* $risk:ident = $risk_name:literal,)+) => {
        /// Planted bug, named after the rule that it breaks.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum Bug {
            $($(#[$doc])* $bug,)+
            $($(#[$risk_doc])* $risk,)+
        }

        impl Bug {
            /// All bugs that a simulated cluster must show.
            pub const ALL: &[Self] = &[$(Self::$bug,)+];

            /// Bugs that the checker of the risk rules must find.
            pub const OF_RISK_RULES: &[Self] = &[$(Self::$risk,)+];

            /// Returns the name that selects this bug, as [`FromStr`] reads it.
            pub const fn name(self) -> &'static str {
                match self {
                    $(Self::$bug => $name,)+
                    $(Self::$risk => $risk_name,)+
                }
            }
        }
    };
}

bugs! {
    // Log, snapshots and state store.
    /// The log reports entries as durable before they are synced.
    AckBeforeSync = "ack-before-sync",
    /// A vote is answered before it is synced.
    VoteNotSynced = "vote-not-synced",
    /// Recovery truncates a good write together with the torn one after it.
    TailCutTooMuch = "tail-cut-too-much",
    /// A snapshot is used, and the log before it purged, before its file is durable.
    PurgeBeforeSnapshot = "purge-before-snapshot",
    /// A snapshot omits the deduplication entries, and is consistent in itself.
    SnapshotWithoutOutcomes = "snapshot-without-outcomes",
    /// The state store may be ahead of the log, and is trusted whatever it contains.
    StateStoreTrusted = "state-store-trusted",

    // Reads.
    /// A read uses a quorum round that began before the read arrived.
    ReadJoinsOlderRound = "read-joins-older-round",
    /// A node that believes that it leads serves reads without a quorum round.
    ServeByAge = "serve-by-age",
    /// A read is answered before its index is applied.
    ReadBeforeApplied = "read-before-applied",
    /// A voter's answer to one quorum round counts for every later one of the term.
    AnswerOfAnyRound = "answer-of-any-round",
    /// A new leader takes the index of a read before it has applied an entry of its own term.
    IndexBeforeOwnEntry = "index-before-own-entry",

    // Time.
    /// A leader reuses the stopwatch of an earlier term in which it led.
    StopwatchGoesOn = "stopwatch-goes-on",
    /// A new leader continues from its own stopwatch instead of the log time.
    OwnTimeBase = "own-time-base",
    /// The stopwatch follows the wall clock.
    WallClockDecides = "wall-clock-decides",

    // Effects of commands.
    /// Tokens contain log indices, which all commands of an entry share.
    TokenFromIndex = "token-from-index",
    /// A key that another owner takes over keeps its token.
    TokenKept = "token-kept",
    /// A renewal returns the new expiry but keeps the old one.
    EndNotProlonged = "end-not-prolonged",
    /// Deduplication entries are removed while copies of their commands are still in flight.
    OutcomesTrimmed = "outcomes-trimmed",

    // Orders.
    /// An old token stays valid as long as anybody holds the lease.
    OldTokenTrades = "old-token-trades",
    /// A repeated key under another token is refused as that of another order.
    PayloadHoldsToken = "payload-holds-token",
    /// Reports on a closed order are ignored.
    LateFillIgnored = "late-fill-ignored",

    // Orders that the leader sends.
    /// A node sends every order that it applies, whichever node proposed it.
    SentWhileApplied = "sent-while-applied",
    /// A repeated answer starts another send.
    RepeatedAnswerSent = "repeated-answer-sent",
    /// An order without an answer is sent again.
    ResentWithoutAnswer = "resent-without-answer",
    /// One answer "not found" is taken as proof that an order was never placed.
    NotFoundIsAbsent = "not-found-is-absent",
    /// An order is signed with the time of sending instead of its authorisation.
    SignedAtSending = "signed-at-sending",
    /// An open order whose answer was lost is recorded as a foreign order, and its fills count for both.
    ListedByVenueName = "listed-by-venue-name",
    /// The filled quantity of an order is recorded as a trade of its own.
    CumulativeAsTrade = "cumulative-as-trade",
    /// A symbol opens after a take-over although one of its orders was filled unseen.
    OpenedUnseen = "opened-unseen",
    /// An order without an answer is repeated at the fallback URL.
    RepeatedAtFallback = "repeated-at-fallback",
    /// The fee of a fill is left out of positions and balances.
    FeeLeftOut = "fee-left-out",
    /// A fill counts again when a second report adds a field to it.
    FillCountedTwice = "fill-counted-twice",

    // State of leases.
    /// Any token writes the state of a lease that is held.
    FencedStateWritten = "fenced-state-written",
    /// A replacement is authorised without the state that it carries.
    OrderWithoutState = "order-without-state",

    // Forwarding of commands.
    /// A repeated command gets a new id.
    ForwardedUnderNewId = "forwarded-under-new-id",
    /// An attempt without an answer is reported as refused.
    UnknownToldAsRefused = "unknown-told-as-refused",

    // Futures.
    /// A limit on a position nets LONG against SHORT.
    HedgeSidesNetted = "hedge-sides-netted",
    /// A row of income counts each time that it is reported, and the verification overlooks that.
    FundingCountedTwice = "funding-counted-twice",
    /// The order that a stop has triggered is booked as an external order beside the stop.
    TriggeredStopBookedTwice = "triggered-stop-booked-twice",

    // Protection of positions, one for each outcome.
    /// A bot can cancel a stop that it cannot replace.
    LastStopCanceled = "last-stop-canceled",
    /// A stop that the exchange has expired is no problem.
    ExpiredStopUnreported = "expired-stop-unreported",
    /// A mass cancel is shown as finished while its cancels are under way.
    DrainedIsCanceled = "drained-is-canceled",
    /// A node without a quorum keeps a kill switch under an id of its own, so that it runs a second time.
    LateSwitchUnderNewId = "late-switch-under-new-id",

    // Books, one for each outcome.
    /// The verification books no deposit and no withdrawal, so two that cancel each other stay missing.
    TransfersUnverified = "transfers-unverified",
    /// A strategy gets assigned trades without their cost.
    AssignedWithoutCost = "assigned-without-cost",
    /// The report agrees on a comparison of any age.
    AgreesOnOldTotals = "agrees-on-old-totals",
    /// A correction changes a final statement under its old revision.
    RevisionKept = "revision-kept",
    ;

    // The risk rules of docs/desk.md.
    /// `daily_loss_max` refuses exits too.
    LossLimitTrapsExit = "loss-limit-traps-exit",
    /// The price in a trusted bot's report counts for every account of the exchange.
    BotSetsAllPrices = "bot-sets-all-prices",
    /// A sale by hand makes the account short, although its holdings cover it.
    SaleByHandIsShort = "sale-by-hand-is-short",
    /// Every grant restarts `cancel_after_lease_loss_ms`, however it ends.
    CrashRestartsDelay = "crash-restarts-delay",

    // OCO lists and rounded amounts.
    /// Both legs of a list count towards limits.
    ListCountsTwice = "list-counts-twice",
    /// `keep_stops` keeps only the stop leg of a list, so that the cancel of the target takes the stop with
    /// it.
    KeptListLosesTarget = "kept-list-loses-target",
    /// Balances count quantity × price, although the exchange has reported its amount.
    QuoteAmountIgnored = "quote-amount-ignored",
}

impl Bug {
    /// The bugs among [`Bug::ALL`] that the judge of the outcomes for positions must find.
    pub const OF_PROTECTION: [Self; 4] = [
        Self::LastStopCanceled,
        Self::ExpiredStopUnreported,
        Self::DrainedIsCanceled,
        Self::LateSwitchUnderNewId,
    ];

    /// The bugs among [`Bug::ALL`] that the checker of the books must find.
    pub const OF_BOOKS: [Self; 4] =
        [Self::TransfersUnverified, Self::AssignedWithoutCost, Self::AgreesOnOldTotals, Self::RevisionKept];
}

static ACTIVE: OnceLock<Bug> = OnceLock::new();

/// Whether this bug is the active one.
#[inline(always)]
pub fn is_active(bug: Bug) -> bool {
    ON && ACTIVE.get() == Some(&bug)
}

/// Activates this bug for the rest of the process.
pub fn plant(bug: Bug) {
    ACTIVE.get_or_init(|| bug);
    assert!(is_active(bug), "only one bug can be active, and only in a debug build");
}

/// Error: no planted bug has this name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UnknownBug(String);

impl fmt::Display for UnknownBug {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let names: Vec<&str> = Bug::ALL.iter().chain(Bug::OF_RISK_RULES).map(|bug| bug.name()).collect();
        write!(f, "unknown planted bug {}; known bugs: {}", self.0, names.join(", "))
    }
}

impl std::error::Error for UnknownBug {}

impl FromStr for Bug {
    type Err = UnknownBug;

    fn from_str(name: &str) -> Result<Self, UnknownBug> {
        let mut bugs = Self::ALL.iter().chain(Self::OF_RISK_RULES).copied();
        bugs.find(|bug| bug.name() == name).ok_or_else(|| UnknownBug(name.to_owned()))
    }
}

impl fmt::Display for Bug {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_name_parses_to_its_bug() {
        for bug in Bug::ALL.iter().chain(Bug::OF_RISK_RULES) {
            assert_eq!(bug.name().parse(), Ok(*bug));
        }
        assert!("ack".parse::<Bug>().is_err());
    }

    #[test]
    fn no_bug_is_active_by_default() {
        assert!(!Bug::ALL.iter().any(|bug| is_active(*bug)));
    }
}
