//! Authorises and cancels orders, and keeps keys, limits, positions and history in step with them.
//!
//! Every order changes in one function, [`State::put_order_with`], so that every sum over orders matches
//! them. A rejected request leaves the orders as they are.
//!
//! `State::apply` calls it for each request, and with each timestamp for held orders that are due. The API
//! returns the reasons of a rejection to the bot.
//!
//! To *authorise* an order is to record that it may be sent. A *held* order is recorded, but not authorised
//! yet. The *desk* is the trading configuration. `exposures` are the sums of the open orders, against which
//! limits are checked.
//!
//! A *list* is an OCO pair of a stop leg and a target leg. A *restored* order was placed after the backup
//! from which the cluster was restored.

use super::State;
use crate::limits::HOLDS_ENDED_PER_COMMAND_MAX;
use crate::orders::command::{Authority, Cancel, OrderAnswer, Signing};
use crate::orders::fill::{Fill, FillKey};
use crate::orders::id::{ClientOrderId, OrderId};
use crate::orders::intent::Intent;
use crate::orders::order::{Authorization, Denial, Order, Sender, TermAndTime};
use crate::orders::reason::{Field, Reason};
use crate::orders::status::Status;
use crate::orders::table::Row;
use crate::orders::transition;
use crate::trading::account::AccountMode;
use crate::trading::check::{self, Checked};
use crate::trading::protection::StopEnd;
use crate::trading::scope::PositionKey;
use crate::trading::venue::Valuation;
use crate::{Answer, Lease, LeaseName, Position, Refusal, TermClock, level};

// Requests.
impl State {
    /// Looks up the idempotency key of an order, in memory and among the tombstones of archived orders.
    ///
    /// Returns `None` if the key is free, `Some(Ok(id))` for a retry of that order, and `Some(Err(_))` if the
    /// key belongs to an order with another payload: other terms or other labels.
    pub(super) fn known(&self, intent: &Intent) -> Option<Result<OrderId, Reason>> {
        let key = intent.strategy_key();
        let (order, payload) = match (self.orders.by_key(&key), self.orders.tombstone(&key)) {
            (Some(row), _) => (row.id, row.intent()?.payload()),
            (None, Some(tombstone)) => (tombstone.order, tombstone.payload),
            (None, None) => return None,
        };
        Some(if payload == intent.payload() { Ok(order) } else { Err(Reason::DuplicateKey(order)) })
    }

    /// Returns an order that is neither authorised nor stored yet. Its id is the present serial.
    pub(super) fn new_order(&self, intent: Intent, wall_ms: i64) -> Order {
        let market = self.trading.configuration.market_of(&intent.account);
        let recorded = Order::recorded(OrderId(self.serial), intent, self.now);
        Order { market, epoch: self.epoch, recorded_ms: Some(wall_ms), ..recorded }
    }

    /// Returns a reason while the digests of nodes differ and no majority decides: nobody knows then what is
    /// authorised.
    pub(super) fn disagreement(&self) -> Option<Reason> {
        self.checkpoint.is_undecided(&self.members).then_some(Reason::NodesDiffer)
    }

    /// Rejects an order during such a disagreement.
    pub(super) fn with_agreement(&self, checked: Checked) -> Checked {
        let Some(reason) = self.disagreement() else { return checked };

        let mut reasons = checked.err().unwrap_or_default();
        reasons.push(reason);
        Err(reasons)
    }

    /// Returns the context in which the desk checks a request of this sender, without any waivers.
    pub(super) fn request<'a>(
        &self,
        TermAndTime { term, now }: TermAndTime,
        sender: Sender,
        lease: Option<&'a Lease>,
        wall_ms: i64,
    ) -> check::CheckContext<'a> {
        let mode = match sender {
            Sender::Cluster => AccountMode::Gateway,
            Sender::Bot => AccountMode::Direct,
        };
        check::CheckContext { mode, lease, now, term, wall_ms, waivers: check::Waivers::default() }
    }

    /// Authorises and stores an order that has passed its checks. Answers with the data that its sender must
    /// sign. `valuation` is the price at which it counts towards limits on notionals.
    pub(super) fn authorize(
        &mut self,
        at: Position,
        mut order: Order,
        sender: Sender,
        wall_ms: i64,
        valuation: Option<Valuation>,
    ) -> OrderAnswer {
        let window_ms = self.window_ms(&order);
        let authorization =
            Authorization { serial: self.serial, term: at.term, at: self.now, sender, wall_ms, window_ms };
        order.authorize(authorization).expect("a held or new order can be authorised");
        order.valuation = valuation;

        // The desk can have changed while the order was held.
        order.market = self.trading.configuration.market_of(order.account());

        // An exit beyond the message rates uses its strategy's extra allowance. That is judged before its own
        // message counts.
        self.use_allowance(&order);
        self.count_messages(&order, 1);
        // A list is one request, and so one trial of a circuit breaker.
        if sender == Sender::Cluster && !order.is_target() {
            self.trading.count_trial(order.account());
        }

        let answer = OrderAnswer::Authorized { order: order.id, signing: self.signing(&order, wall_ms) };
        self.learn_wall_time(at, wall_ms);

        let id = order.id;
        self.put_order(order);
        self.note_authorized(id);
        answer
    }

    /// Authorises the cancel of an order, or withdraws it if it is held. `by` is the authority: a bot's
    /// lease, an operator, or the cluster itself.
    pub(super) fn cancel_order(&mut self, at: Position, cancel: Cancel) -> Result<Answer, Refusal> {
        let Cancel { order: id, sender, by, wall_ms } = cancel;
        let wall_ms = wall_ms.ok_or(Refusal::WallClock)?;

        // An operator's attempt is audited even if it is refused below.
        if let Authority::Operator(audit) = &by {
            self.audit(at, (**audit).clone())?;
        }

        let Some(order) = self.orders.get(id).cloned() else {
            return Ok(refused(vec![Reason::Unknown(Field::Order)]));
        };

        let mut reasons = self.reasons_against_cancel(self.present(at), &order, sender, &by, wall_ms);
        reasons.extend(order.status_after(transition::OrderRequest::Cancel, self.present(at)).err());
        if !reasons.is_empty() {
            return Ok(refused(reasons));
        }

        let signing = self.signing(&order, wall_ms);
        self.learn_wall_time(at, wall_ms);
        let end = match by {
            Authority::Lease { .. } => StopEnd::ByBot,
            Authority::Operator(_) => StopEnd::ByOperator,
            Authority::Cluster => StopEnd::ByCluster,
        };

        // Once it has its cancel, a stop no longer shows whether it gave cover.
        if let Authority::Lease { lease, .. } = &by {
            self.reserve_successor(&order, lease);
        }
        let is_withdrawn = self.cancel_with_other_leg(at, (*order).clone(), end);
        if is_withdrawn {
            return Ok(Answer::Order(Box::new(OrderAnswer::Withdrawn { order: id })));
        }

        // Only a bot's cancel counts towards the message rates. An operator's must not wait for a new stop,
        // as a bot's can.
        match by {
            Authority::Lease { .. } => self.count_messages(&order, 1),
            Authority::Operator(_) => self.note_forced_cancel(id),
            Authority::Cluster => {}
        }
        Ok(Answer::Order(Box::new(OrderAnswer::Canceling { order: id, attempt: self.serial, signing })))
    }

    /// Cancels an order whose status allows it, and the other leg of its list unless that is closed. Returns
    /// whether the order was held, and is withdrawn. `end` is recorded if a position loses its stop by that.
    ///
    /// The venue cancels a whole list for either leg. But the named leg may just have expired, and the cancel
    /// fail for that. So the other leg gets the cancel too, which is repeated until that leg is closed.
    pub(super) fn cancel_with_other_leg(&mut self, at: Position, order: Order, end: StopEnd) -> bool {
        let other_leg = self.other_leg(&order).or_else(|| self.stop_of_adopted_target(&order));
        let other_leg = other_leg.map(|row| (**row).clone());
        let is_withdrawn =
            order.status_after(transition::OrderRequest::Cancel, self.present(at)) == Ok(Status::Denied);

        for mut leg in std::iter::once(order).chain(other_leg) {
            // A firm cancel is one that is repeated until the order is closed. `cancel` fails for a closed
            // leg.
            let is_first_cancel = !self.has_firm_cancel(&leg);
            let Ok(status) = leg.cancel(self.serial, self.present(at)) else { continue };

            // A withdrawn order (`Denied`) never reached the venue, so no position loses a stop by it.
            if end == StopEnd::ByCluster && status != Status::Denied {
                self.note_canceled_stop(&leg);
            }
            if is_first_cancel && status != Status::Denied {
                self.note_ended_order(&leg, end);
            }
            self.put_order(leg);
        }
        is_withdrawn
    }

    /// Returns the reasons against a cancel. An operator needs no lease, so that the orders of a halted desk
    /// can still be canceled.
    pub(super) fn reasons_against_cancel(
        &self,
        present: TermAndTime,
        order: &Order,
        sender: Sender,
        by: &Authority,
        wall_ms: i64,
    ) -> Vec<Reason> {
        let (name, token) = match by {
            Authority::Lease { lease, token } => (lease, token),
            // The cluster cancels only for a kill switch or a lost lease.
            Authority::Cluster if !self.is_in_mass_cancel(order) && !self.is_abandoned(order) => {
                return vec![Reason::NotPermitted(Field::Order)];
            }
            Authority::Cluster | Authority::Operator(_) => return Vec::new(),
        };

        let lease = self.lease_of(name);
        let request = self.request(present, sender, lease.as_ref(), wall_ms);

        let reasons = if order.is_restored() {
            // Its strategy is unknown, so the lease of any strategy on its account serves.
            self.desk().cancel_restored(order.account(), name, *token, &request)
        } else if let Some(intent) = self.intent_of(order) {
            let cancel = check::CheckedCancel { order: &intent, lease: name, token: *token };
            self.desk().cancel(&cancel, &request).err().unwrap_or_default()
        } else {
            // An order that was placed by hand belongs to no strategy, so no lease covers it.
            vec![Reason::NotPermitted(Field::Order)]
        };

        // A permitted cancel is still refused if the bot could not replace the stop.
        if reasons.is_empty() { self.reasons_to_keep_stop(order, name, &request) } else { reasons }
    }
}

// Deadlines.
impl State {
    /// Denies held orders whose deadline is over, a limited number at a time, each under a serial of its own.
    pub(super) fn deny_expired_holds(&mut self) {
        for _ in 0..HOLDS_ENDED_PER_COMMAND_MAX {
            let Some((until, id)) = self.orders.next_hold_end() else { return };
            if until > self.now {
                return;
            }

            self.serial = self.serial.next();
            let mut order = (**self.orders.get(id).expect("a held order is in the table")).clone();
            order.deny(Denial::Expired, self.serial, self.now);
            self.put_order(order);
        }
    }
}

// Changes of orders.
impl State {
    /// Inserts or changes an order whose fills stay as they are.
    pub(super) fn put_order(&mut self, after: Order) {
        self.put_order_with(after, &[]);
    }

    /// Inserts or changes an order, to which `trades` were added. Every change of an order goes through here.
    pub(super) fn put_order_with(&mut self, mut after: Order, trades: &[(FillKey, Fill)]) {
        let before = self.orders.get(after.id).cloned();
        let wall_ms = |clock: TermClock| clock.wall_zero.wall_ms(after.updated_at);
        after.updated_ms = after.updated_ms.or_else(|| self.term_clock.map(wall_ms));

        // The price that activates a trailing stop can be logged before the report that confirms the stop.
        after.is_activated |= self.reaches_activation(&after);

        // Replace the order's part in the sums of the open orders.
        match &before {
            Some(before) => self.exposures.replace_order(before, &after),
            None => {
                self.take_from_reserves(&after);
                self.exposures.add_order(&after);
            }
        }

        // Book the new fills. The mass cancels come before the table, because they compare the order with its
        // stored version.
        let position_before = self.observed_position(&after);
        self.trading.count_order(before.as_deref(), &after, trades, self.level);
        self.count_entered(before.as_deref(), &after);
        self.note_in_mass_cancels(&after);
        self.trading_touched.records = true;

        let after = Row::new(after);
        // `None` unless the caller wants log lines about this command.
        if let Some(position_before) = position_before {
            self.note_order(before.as_deref(), &after, position_before);
        }
        self.orders.put(after.clone());

        // The remaining records are computed from the table, which has the new version now.
        if let Some(before) = &before {
            self.write_off_fees(before, &after);
            self.watch_order(before, &after);
        }
        if self.level >= level::RISK_RULES {
            self.follow_order(&after);
        }
    }

    /// Updates the records that depend on an order or on its position, after the order has changed.
    fn follow_order(&mut self, order: &Order) {
        let position = order.position_key();
        if order.settled_at.is_some() {
            self.trading.reserves.release(&position.owner(), order.id);
        }

        self.keep_replaced_order(order);
        self.follow_unsaved(order);
        self.follow_position(&position);
    }

    /// Updates the records that depend on a position, after it may have changed.
    pub(super) fn follow_position(&mut self, position: &PositionKey) {
        self.note_position(position);
        self.follow_watches(position);
        self.follow_lifted_stops(position);
        self.judge_kept_stops(&position.account, &position.symbol);
    }

    /// Removes an order from memory. Its trades stay counted.
    pub(super) fn take_order(&mut self, id: OrderId) -> Row {
        let row = self.orders.remove(id).expect("the order is in the table");
        self.exposures.remove_order(&row);
        let largest = &mut self.trading_touched.removed_order_bytes_max;
        *largest = row.bytes().max(*largest);
        row
    }

    /// Inserts an order from a snapshot, whose counters already include its trades.
    pub(super) fn restore_order(&mut self, row: Row) {
        self.exposures.add_order(&row);
        self.orders.put(row);
    }

    /// Counts requests to the venue towards the message rates of the order's account, strategy and symbol.
    pub(super) fn count_messages(&mut self, order: &Order, messages: u64) {
        let Some(strategy) = order.acting_strategy() else { return };
        let Self { trading, now, .. } = self;
        let names = (order.account(), strategy, order.symbol());
        trading.counters.count_messages(&trading.configuration, names, messages, *now);
        self.trading_touched.records = true;
    }
}

// Reads.
impl State {
    /// Returns the term and the log time of the running command, on which the status of an order depends.
    pub fn present(&self, at: Position) -> TermAndTime {
        TermAndTime { term: at.term, now: self.now }
    }

    /// Returns the other leg of an order's OCO list, unless that is archived.
    pub fn other_leg(&self, order: &Order) -> Option<&Row> {
        self.orders.get(order.other_leg()?)
    }

    /// Returns an order by its client order id; `None` for an id of another cluster.
    pub fn by_client_order_id(&self, client: ClientOrderId) -> Option<&Row> {
        self.orders.get(client.order).filter(|row| self.client_order_id(row) == Some(client))
    }

    /// Returns the client order id of an order; `None` for one that was placed by hand.
    pub fn client_order_id(&self, order: &Order) -> Option<ClientOrderId> {
        let tag = self.tag.filter(|_| !order.is_external());
        tag.map(|tag| ClientOrderId { tag, epoch: order.epoch, order: order.id }).or(order.restored_id())
    }

    /// Returns the data that the sender of a request about this order must sign.
    pub(super) fn signing(&self, order: &Order, wall_ms: i64) -> Signing {
        Signing { client_order_id: self.client_order_id(order), wall_ms, window_ms: self.window_ms(order) }
    }

    /// Returns the time after its authorisation in which a request can reach the venue; 0 if the desk no
    /// longer has the account.
    fn window_ms(&self, order: &Order) -> u64 {
        self.trading.configuration.account(order.account()).map_or(0, |account| account.window_ms)
    }

    /// Returns the lease under which its holder may trade now; `None` while it is free or blocked.
    pub(super) fn lease_of(&self, name: &LeaseName) -> Option<Lease> {
        let entry = self.keys.get(&name.key()).filter(|entry| !entry.is_blocked(self.epoch))?;
        entry.lease(self.now).ok()
    }
}

/// Returns the answer to a request about an order that changes nothing for these reasons.
pub(super) fn refused(reasons: Vec<Reason>) -> Answer {
    Answer::Order(Box::new(OrderAnswer::Refused { reasons }))
}
