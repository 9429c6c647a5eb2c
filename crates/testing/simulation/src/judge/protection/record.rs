//! Evidence of a run: the exchange's ledger, the answers to bots and to the operator, and the problems that
//! `status` showed.
//!
//! Times are milliseconds since the start of the run. Quantities are negative for sales. Each strategy trades
//! one symbol.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use rust_decimal::Decimal;

/// Time of an event that has not happened.
pub const NEVER: u64 = u64::MAX / 2;

/// Quantity that stands for a whole position, in a stop that has none of its own: a million.
pub const WHOLE_POSITION: Decimal = Decimal::from_parts(1_000_000, 0, 0, false, 0);

#[derive(Clone, Debug, Default)]
pub struct Record {
    pub is_futures: bool,
    /// Whether the cluster's feature level promises that a bot is never worse off than alone.
    pub owes_cover: bool,
    /// Whether it also promises a stop for what is filled after a bot has failed.
    pub covers_failed_bots: bool,
    /// Whether a sale of a strategy with `long_only` is cut to what the fees have left of its position.
    pub cuts_sales: bool,
    /// Whether the desk cancels the entries of a bot that has lost its lease.
    pub has_dead_man_switch: bool,
    /// The strategies on Spot for which the desk file does not say `long_only = false`.
    pub long_only: BTreeSet<String>,
    /// Greatest quantity that is too small for an order at some price of the run.
    pub dust: Decimal,
    /// Symbol of each strategy.
    pub symbols: BTreeMap<String, String>,
    pub orders: Vec<Order>,
    pub trades: Vec<Trade>,
    pub requests: Vec<Request>,
    /// Refused requests for the grant or the renewal of a lease.
    pub refused_leases: Vec<Request>,
    /// Requests in which a bot has stated the price at which it will close its position.
    pub views: Vec<Request>,
    pub commands: Vec<Command>,
    /// Commands that one node has refused. A node that was cut off can still have a copy.
    pub refused_commands: Vec<Command>,
    pub sale_by_hand: Option<SaleByHand>,
    pub statuses: Vec<Status>,
    /// The time for which each grant or renewal has given a strategy's lease to its bot.
    pub leases: Vec<(String, Range<u64>)>,
    /// Times in which a fault kept orders from reaching the exchange, or from being accepted.
    pub outages: Vec<Range<u64>>,
    /// Times in which a fault of the nodes can have left the cluster without a leader.
    pub stalls: Vec<Range<u64>>,
    /// Times in which the exchange's event streams were connected, and delivered nothing.
    pub silent_streams: Vec<Range<u64>>,
    /// Times in which the exchange refused them.
    pub refused_streams: Vec<Range<u64>>,
    /// Times in which the market jumped past the stops.
    pub gaps: Vec<Range<u64>>,
    /// Times at which the cluster authorised an order that the exchange then rejected, so that the ledger
    /// lacks it. Only runs with a used-up order count record them.
    pub rejected_ms: Vec<u64>,
    /// Time at which all nodes were lost, and a restore began.
    pub restored_ms: Option<u64>,
    pub end_ms: u64,
}

/// Order in the ledger. A stop and the order that it has triggered are one.
#[derive(Clone, Debug, Default)]
pub struct Order {
    /// Client order id.
    pub id: String,
    pub strategy: String,
    pub quantity: Decimal,
    pub is_stop: bool,
    pub stop_kind: StopKind,
    /// Whether it was placed at the exchange without the cluster.
    pub is_by_hand: bool,
    /// Whether the log shows it as the cluster's own. A restore forgets that.
    pub is_logged_as_own: bool,
    pub placed_ms: u64,
    /// Time at which the market reached the activation price of a trailing stop; 0 for any other order.
    pub activated_ms: u64,
    pub triggered_ms: u64,
    pub closed_ms: u64,
    pub is_canceled: bool,
}

/// Terms of a stop. Runs on Spot have only plain ones.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum StopKind {
    #[default]
    Plain,
    /// Trails from the start.
    Trailing,
    /// Trails once the market has reached its activation price, and protects nothing until then.
    TrailingAfterGain,
    PriceProtected,
    /// Expires with its position (`GTE_GTC`).
    WithPosition,
    /// Expires at a date (`GTD`).
    Dated,
    /// Closes the whole position, and expires with it.
    ClosingPosition,
}

#[derive(Clone, Debug)]
pub struct Trade {
    pub order: String,
    pub strategy: String,
    pub quantity: Decimal,
    /// Fee in the coin.
    pub fee: Decimal,
    pub at_ms: u64,
}

/// Sale of the account's owner while the bots run. It is among neither the orders nor the trades.
#[derive(Clone, Debug)]
pub struct SaleByHand {
    pub symbol: String,
    /// Above zero.
    pub quantity: Decimal,
    pub sold_ms: u64,
    /// Time from which the cluster has certainly known it.
    pub seen_ms: u64,
    pub assignment: Option<Assignment>,
}

#[derive(Clone, Debug)]
pub struct Assignment {
    /// Empty for the holdings.
    pub strategy: String,
    pub sent_ms: u64,
    pub confirmed_ms: u64,
}

/// Request of a bot. A replacement both cancels and places.
#[derive(Clone, Debug)]
pub struct Request {
    pub strategy: String,
    pub cancels: Option<String>,
    pub places: Option<(Purpose, Decimal)>,
    pub sent_ms: u64,
    pub answered_ms: u64,
    pub answer: Answer,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Purpose {
    Entry,
    Stop,
    Exit,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Answer {
    /// Authorised, with the client order id.
    Accepted(String),
    /// The order of a cancel was shown as canceled.
    Canceled,
    /// Refused by the cluster, with the reason codes and the message.
    Refused(Vec<String>, String),
    Unknown,
}

/// Command of the operator.
#[derive(Clone, Debug)]
pub struct Command {
    pub act: Act,
    /// Scope as on the command line, such as `strategy:trend`. Each strategy has a trader of its name.
    pub scope: String,
    pub sent_ms: u64,
    /// [`NEVER`] if no node has confirmed it.
    pub confirmed_ms: u64,
    pub completion: Option<Completion>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Act {
    Restrict(Control),
    Release(Control),
    MassCancel {
        keeps_stops: bool,
    },
    Flatten,
    /// Sets the mode `halted`.
    Halt,
    /// `tenure stop`: sets a mode, and cancels the entries.
    StopEntries,
    /// Applies a desk file. If its scope is a strategy, the file lacks that one.
    ChangeDesk,
    /// Cancels the order with this client order id.
    ForceCancel(String),
    AcknowledgeLostStop,
    /// Gives the orders with these client order ids to the strategy of its scope.
    Adopt(Vec<String>),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Control {
    KillSwitch,
    Mode,
    Breaker,
}

/// Report that a mass cancel or a flatten has finished.
#[derive(Clone, Debug, Default)]
pub struct Completion {
    pub at_ms: u64,
    /// Size of the positions that a flatten has reported as left, by symbol.
    pub rests: BTreeMap<String, Decimal>,
}

/// Answer of `status`.
#[derive(Clone, Debug, Default)]
pub struct Status {
    pub asked_ms: u64,
    pub answered_ms: u64,
    /// False also if no node has answered.
    pub has_leader: bool,
    /// Code and text of each problem.
    pub problems: Vec<(String, String)>,
    /// The operator's controls that are in force, with their scopes.
    pub controls: Vec<(Control, String)>,
}

impl Record {
    /// Returns the position of the whole account in the symbol of a strategy.
    pub(super) fn account_position(&self, strategy: &str, at_ms: u64) -> Decimal {
        let neighbors = self.symbols.iter().filter(|(_, symbol)| **symbol == self.symbols[strategy]);
        neighbors.map(|(neighbor, _)| self.position(neighbor, at_ms)).sum()
    }

    /// Returns the quantity that an order would trade. For [`WHOLE_POSITION`] it is the position's.
    pub(super) fn traded_by(&self, quantity: Decimal, strategy: &str, at_ms: u64) -> Decimal {
        let position = self.position(strategy, at_ms);
        let closes_all = quantity.abs() == WHOLE_POSITION && quantity * position < Decimal::ZERO;
        if closes_all { -position } else { quantity }
    }

    /// Returns the greatest quantity of an exit: a tenth more than the position, for the fees. A larger order
    /// would open the opposite position, so limits must hold for it. A sale of own coins may add only the
    /// fees of its open trade.
    pub(super) fn greatest_exit(&self, strategy: &str, at_ms: u64) -> Decimal {
        let position = self.position(strategy, at_ms).abs();
        if !self.pays_own_fees(strategy) {
            return position * Decimal::new(11, 1);
        }

        let time = self.flat_ms(strategy, at_ms) + 1..=at_ms;
        position
            + self
                .trades_of(strategy)
                .filter(|trade| time.contains(&trade.at_ms))
                .map(|trade| trade.fee)
                .sum::<Decimal>()
    }

    /// Returns whether a position is *bare*: the active stops of its strategy leave more than dust uncovered.
    /// A stop that waits for its activation price counts, because its bot has chosen that risk.
    pub(super) fn is_bare(&self, strategy: &str, at_ms: u64) -> bool {
        self.uncovered(strategy, at_ms) > self.dust
    }

    /// Returns whether the position of a new stop is bare if the unassigned sale by hand was one of the
    /// holdings. The exchange has taken that stop, so its quantity is no dust.
    pub(super) fn may_need(&self, new: &Order, at_ms: u64) -> bool {
        let strategy = new.strategy.as_str();
        let is_enough = |uncovered| uncovered > self.dust || uncovered >= new.quantity.abs();

        let doubt = self.doubt_at(strategy, at_ms);
        let sales = self.stops().filter(|stop| {
            stop.strategy == strategy && (stop.placed_ms..stop.cover_end_ms()).contains(&at_ms)
        });
        let uncovered =
            self.position(strategy, at_ms) + doubt + sales.map(|stop| stop.quantity).sum::<Decimal>();
        is_enough(self.uncovered(strategy, at_ms)) || doubt > Decimal::ZERO && is_enough(uncovered)
    }

    fn uncovered(&self, strategy: &str, at_ms: u64) -> Decimal {
        self.position(strategy, at_ms).abs() - self.covered(strategy, at_ms)
    }

    fn covered(&self, strategy: &str, at_ms: u64) -> Decimal {
        let position = self.position(strategy, at_ms);
        let stops = self.stops().filter(|stop| {
            let is_against = stop.quantity * position < Decimal::ZERO;
            stop.strategy == strategy && is_against && (stop.placed_ms..stop.cover_end_ms()).contains(&at_ms)
        });
        stops.map(|stop| stop.quantity.abs()).sum()
    }

    /// Returns the time for which the end of a stop has left its position bare; `None` if it did not.
    pub(super) fn bare_after(&self, stop: &Order) -> Option<Range<u64>> {
        let start = stop.cover_end_ms();
        let was_against = stop.quantity * self.position(&stop.strategy, start) < Decimal::ZERO;
        let has_protected = was_against && stop.activated_ms <= start;
        if start == NEVER || !has_protected || !self.is_bare(&stop.strategy, start) {
            return None;
        }

        // The next stop need not cover what never had one: the part that was bare before, and later entries.
        let bare_before = self.uncovered(&stop.strategy, start - 1).max(Decimal::ZERO);
        let covered_before = self.covered(&stop.strategy, start - 1);
        let lost_at = |at_ms| {
            let newly_bare = self.uncovered(&stop.strategy, at_ms) - bare_before;
            newly_bare.min(covered_before - self.covered(&stop.strategy, at_ms))
        };
        let own_stops = self.stops().filter(|next| next.strategy == stop.strategy).map(|next| next.placed_ms);
        let returns = own_stops.filter(|at_ms| lost_at(*at_ms) <= self.dust);

        // Only a new stop or a trade can end that time. Otherwise it lasts until the end of the run.
        let sales = self.changes_ms(&stop.strategy).filter(|at_ms| !self.is_bare(&stop.strategy, *at_ms));
        let end = returns.chain(sales).filter(|at_ms| *at_ms > start).min();
        Some(start..end.unwrap_or(self.end_ms.max(start)))
    }

    /// Returns the time of the last trade before `at_ms` that has left a position flat; 0 if there is none.
    pub(super) fn flat_ms(&self, strategy: &str, at_ms: u64) -> u64 {
        let earlier = self.changes_ms(strategy).filter(|change_ms| *change_ms < at_ms);
        let is_flat_after = |at_ms: &u64| self.position(strategy, *at_ms).abs() <= self.dust;
        earlier.filter(is_flat_after).max().unwrap_or_default()
    }

    /// Returns whether a fault has kept orders from the exchange at some time in `time`.
    pub(super) fn has_outage_in(&self, time: Range<u64>) -> bool {
        self.outages.iter().any(|outage| outage.start < time.end && time.start < outage.end)
    }

    /// Returns whether the desk can have lacked a strategy at some moment of `time`.
    pub(super) fn was_removed(&self, strategy: &str, time: Range<u64>) -> bool {
        let changes = || self.commands.iter().filter(|command| command.act == Act::ChangeDesk);
        let is_undone =
            |sent_ms| changes().any(|later| sent_ms < later.sent_ms && later.confirmed_ms < time.start);

        let scope = format!("strategy:{strategy}");
        changes()
            .any(|change| change.scope == scope && change.sent_ms < time.end && !is_undone(change.sent_ms))
    }

    pub(super) fn stops(&self) -> impl Iterator<Item = &Order> {
        self.orders.iter().filter(|order| order.is_stop)
    }

    pub(super) fn order(&self, id: &str) -> Option<&Order> {
        self.orders.iter().find(|order| order.id == id)
    }

    /// Returns whether the cluster has placed an order that no bot has asked for.
    pub(super) fn is_of_cluster(&self, order: &Order) -> bool {
        let is_requested = self.requests.iter().any(|request| match (&request.answer, request.places) {
            (Answer::Accepted(id), Some(_)) => *id == order.id,
            // Without an answer the order's id is unknown, so any later order with these terms counts.
            (Answer::Unknown, Some((purpose, quantity))) => {
                let is_cut = self.pays_own_fees(&order.strategy)
                    && (quantity..quantity + self.dust.min(-quantity / Decimal::TEN))
                        .contains(&order.quantity);
                let has_terms =
                    (quantity == order.quantity || is_cut) && (purpose == Purpose::Stop) == order.is_stop;
                has_terms && request.strategy == order.strategy && request.sent_ms <= order.placed_ms
            }
            _ => false,
        });
        !is_requested && !order.is_by_hand
    }

    /// Returns the time at which the adoption of an order was confirmed, or [`NEVER`].
    pub(super) fn adopted_ms(&self, order: &Order) -> u64 {
        let names_order =
            |command: &&Command| matches!(&command.act, Act::Adopt(ids) if ids.contains(&order.id));
        self.commands.iter().filter(names_order).map(|command| command.confirmed_ms).min().unwrap_or(NEVER)
    }

    /// Returns the request of a bot that has canceled an order: the first that was in flight at its end, or
    /// else an older one.
    pub(super) fn cancel_by_bot(&self, order: &Order) -> Option<&Request> {
        let mut cancels = self.requests.iter().filter(|request| {
            let is_in_time = order.is_canceled && request.sent_ms <= order.closed_ms;
            is_in_time && request.cancels.as_ref() == Some(&order.id) && request.reasons().is_empty()
        });
        let in_flight =
            cancels.clone().find(|request| order.closed_ms <= request.sent_ms + super::IN_FLIGHT_MS);
        in_flight.or_else(|| cancels.next())
    }

    /// Returns the earliest time at which the cancel that has ended a bot's order can have left the cluster.
    /// That is long after the bot's request if the first attempts have failed.
    pub(super) fn cancel_sent_ms(&self, order: &Order) -> Option<u64> {
        Some(self.cancel_by_bot(order)?.sent_ms.max(order.closed_ms.saturating_sub(super::IN_FLIGHT_MS)))
    }

    /// Returns whether a strategy's lease can have been valid. A lease does not expire while the cluster has
    /// no leader.
    pub(super) fn holds_lease(&self, strategy: &str, at_ms: u64) -> bool {
        let mut begun = self.leases.iter().filter(|(holder, time)| holder == strategy && time.start <= at_ms);
        begun.any(|(_, time)| {
            // Each stall since the grant or renewal extends the lease by its length, with a margin.
            let stalls = self.stalls.iter().filter(|stall| stall.start < at_ms && time.start < stall.end);
            let extension_ms: u64 = stalls.map(|stall| stall.end - stall.start + super::IN_FLIGHT_MS).sum();
            at_ms < time.end + extension_ms
        })
    }

    /// Returns the stops and exits that a strategy has asked for.
    pub(super) fn stops_and_exits(&self, strategy: &str) -> impl Iterator<Item = &Request> {
        self.requests.iter().filter(move |request| {
            request.strategy == strategy && matches!(request.places, Some((Purpose::Stop | Purpose::Exit, _)))
        })
    }

    /// Returns whether the cluster has answered a request for an order that never entered the exchange.
    pub(super) fn has_failed(&self, request: &Request) -> bool {
        match &request.answer {
            Answer::Accepted(id) => self.order(id).is_none(),
            Answer::Refused(..) => true,
            Answer::Canceled | Answer::Unknown => false,
        }
    }

    /// Returns whether a command applies to a strategy. Only a strategy, trader or symbol narrows the scope.
    pub(super) fn is_in_scope(&self, command: &Command, strategy: &str) -> bool {
        match command.scope.split_once(':') {
            Some(("strategy" | "trader", name)) => name == strategy,
            Some(("symbol", name)) => self.symbols.get(strategy).is_some_and(|symbol| symbol == name),
            _ => true,
        }
    }

    /// Returns the releases that follow a command.
    pub(super) fn releases(&self, command: &Command) -> impl Iterator<Item = &Command> {
        self.commands.iter().filter(move |later| {
            let is_release = command.act.control().is_some_and(|control| later.act == Act::Release(control));
            is_release && later.scope == command.scope && later.sent_ms > command.sent_ms
        })
    }

    /// Returns the time at which a command was certainly taken back: by its release, or by a restore.
    pub(super) fn taken_back_ms(&self, command: &Command) -> u64 {
        let restore = self.restored_ms.filter(|at_ms| *at_ms > command.sent_ms);
        self.releases(command).map(|release| release.confirmed_ms).chain(restore).min().unwrap_or(NEVER)
    }

    /// Returns the commands that can act on a strategy at the exchange.
    pub(super) fn in_force(&self, strategy: &str, at_ms: u64) -> impl Iterator<Item = &Command> {
        self.commands.iter().filter(move |command| {
            // A request that left the leader just before the release can still reach the exchange.
            let time = command.sent_ms..self.taken_back_ms(command) + super::IN_FLIGHT_MS;
            self.is_in_scope(command, strategy) && time.contains(&at_ms)
        })
    }

    /// Returns the commands that can act on a strategy at some moment of `time`.
    pub(super) fn commands_in(&self, strategy: &str, time: Range<u64>) -> impl Iterator<Item = &Command> {
        self.commands.iter().filter(move |command| {
            let end_ms = self.taken_back_ms(command) + super::IN_FLIGHT_MS;
            self.is_in_scope(command, strategy) && command.sent_ms <= time.end && time.start < end_ms
        })
    }

    /// Returns the answers of `status` that were asked for and given within a time.
    pub(super) fn statuses_in(&self, time: Range<u64>) -> impl Iterator<Item = &Status> {
        self.statuses
            .iter()
            .filter(move |status| time.start <= status.asked_ms && status.answered_ms < time.end)
    }
}

impl Order {
    /// Returns the time from which a stop no longer protects. Its trigger counts too: if its order then
    /// rests in the book, the market has already passed its price.
    pub(super) fn cover_end_ms(&self) -> u64 {
        self.triggered_ms.min(self.closed_ms)
    }
}

impl Request {
    /// Returns the reasons for which the cluster has refused it.
    pub(super) fn reasons(&self) -> &[String] {
        match &self.answer {
            Answer::Refused(reasons, _) => reasons,
            _ => &[],
        }
    }

    pub(super) fn is_refused_for(&self, codes: &[&str]) -> bool {
        self.reasons().iter().any(|reason| codes.contains(&reason.as_str()))
    }
}

impl Act {
    /// Returns the control that it puts in force.
    pub fn control(&self) -> Option<Control> {
        match self {
            Self::Restrict(control) => Some(*control),
            Self::MassCancel { .. } | Self::Flatten => Some(Control::KillSwitch),
            Self::Halt | Self::StopEntries => Some(Control::Mode),
            Self::Release(_)
            | Self::ChangeDesk
            | Self::ForceCancel(_)
            | Self::AcknowledgeLostStop
            | Self::Adopt(_) => None,
        }
    }

    pub fn cancels_all(&self) -> bool {
        matches!(self, Self::MassCancel { .. } | Self::Flatten)
    }
}

impl Status {
    pub(super) fn shows(&self, codes: &[&str]) -> bool {
        self.problems.iter().any(|(code, _)| codes.contains(&code.as_str()))
    }
}
