//! Applies requests about orders (submit, cancel), and keeps keys, limits, positions and history in step with them.
//!
//! Every order changes in one function, [`State::put_order_with`], so that every sum over orders matches them. A rejected
//! request leaves the orders as they are.
//!
//! `State::apply` calls it for each request, and with each timestamp for held orders that are due. The API returns the reasons of
//! a rejection to the bot.

use std::sync::Arc;

use super::State;
use crate::history::HistoryEvent;
use crate::limits::{HOLD_MS_MAX, HOLDS_ENDED_PER_COMMAND_MAX};
use crate::orders::command::{Authority, Cancel, OrderAnswer, Signing, Submit};
use crate::orders::fill::{Fill, FillKey};
use crate::orders::id::{ClientOrderId, OrderId};
use crate::orders::intent::Intent;
use crate::orders::order::{Authorization, Denial, Order, Sender, TermAndTime};
use crate::orders::reason::{Field, Reason};
use crate::orders::status::Status;
use crate::orders::table::Row;
use crate::orders::transition;
use crate::trading::account::AccountMode;
use crate::trading::check::{self, Checked, Overlap};
use crate::trading::records::Trading;
use crate::trading::scope::PositionKey;
use crate::trading::venue::Valuation;
use crate::{Answer, Lease, LeaseName, Position, Refusal, TermClock, level};

/// Handling of an order that has reasons against it.
enum Verdict {
    /// Hold it: every reason passes by itself.
    Hold,
    /// Deny it and record that: a risk control rejected it.
    Deny,
    /// Refuse it without a record: nobody could place such an order.
    Refuse,
}

impl Verdict {
    fn of(reasons: &[Reason], may_wait: bool) -> Self {
        if may_wait && reasons.iter().all(Reason::is_temporary) {
            Self::Hold
        } else if reasons.iter().all(Reason::is_risk_control) {
            Self::Deny
        } else {
            Self::Refuse
        }
    }
}

// Requests.
impl State {
    pub(super) fn submit_order(&mut self, at: Position, submit: Submit) -> Result<Answer, Refusal> {
        let wall_ms = submit.wall_ms.ok_or(Refusal::WallClock)?;
        if submit.hold_ms > HOLD_MS_MAX {
            return Err(Refusal::TooLarge);
        }
        let answer = match self.known(&submit.intent) {
            Some(Err(reason)) => OrderAnswer::Refused { reasons: vec![reason] },
            Some(Ok(order)) => self.submit_again(at, order, submit, wall_ms),
            None => self.submit_new(at, submit, wall_ms),
        };
        Ok(Answer::Order(Box::new(answer)))
    }

    /// Returns the order that already has this key, or the reason that it is a different one.
    pub(super) fn known(&self, intent: &Intent) -> Option<Result<OrderId, Reason>> {
        let key = intent.strategy_key();
        let (order, payload) = match (self.orders.by_key(&key), self.orders.tombstone(&key)) {
            (Some(row), _) => (row.id, row.intent()?.payload()),
            (None, Some(tombstone)) => (tombstone.order, tombstone.payload),
            (None, None) => return None,
        };
        Some(if payload == intent.payload() { Ok(order) } else { Err(Reason::DuplicateKey(order)) })
    }

    /// Tries a held order again, under the lease of the current caller. Any other order stays as it is.
    fn submit_again(&mut self, at: Position, id: OrderId, submit: Submit, wall_ms: i64) -> OrderAnswer {
        let Submit { intent, sender, .. } = submit;
        let waits = |row: &&Row| row.status(self.present(at)) == Status::Intent;
        let Some(mut order) = self.orders.get(id).filter(waits).map(|row| (**row).clone()) else {
            return OrderAnswer::Existing { order: id };
        };
        match self.check(at, &intent, sender, wall_ms) {
            Ok(valuation) => {
                order.renew(intent);
                self.authorize(at, order, sender, wall_ms, valuation)
            }
            // It remains held: a later attempt may still authorise it.
            Err(reasons) => {
                self.note_refused_exit(&intent, Overlap::None, &reasons);
                match Verdict::of(&reasons, true) {
                    Verdict::Hold => OrderAnswer::Held { order: id, reasons },
                    Verdict::Deny | Verdict::Refuse => OrderAnswer::Refused { reasons },
                }
            }
        }
    }

    fn submit_new(&mut self, at: Position, submit: Submit, wall_ms: i64) -> OrderAnswer {
        let Submit { intent, sender, hold_ms, wall_ms: _ } = submit;
        let checked = self.with_key_store(&intent, Overlap::None, self.check(at, &intent, sender, wall_ms));
        if let Err(reasons) = &checked {
            self.note_refused_exit(&intent, Overlap::None, reasons);
        }

        let id = OrderId(self.serial);
        let mut order = self.new_order(intent, wall_ms);
        let reasons = match checked {
            Ok(valuation) => return self.authorize(at, order, sender, wall_ms, valuation),
            Err(reasons) => reasons,
        };
        match Verdict::of(&reasons, hold_ms > 0) {
            Verdict::Hold => {
                order.held_until = Some(self.now.plus_ms(hold_ms));
                self.count_messages(&order, 1);
                self.learn_wall_time(at, wall_ms);
                self.put_order(order);
                OrderAnswer::Held { order: id, reasons }
            }
            Verdict::Deny if !self.has_room_for_denial(&order) => OrderAnswer::Refused { reasons },
            Verdict::Deny => {
                self.count_messages(&order, 1);
                order.deny(Denial::Refused(reasons.clone()), self.serial, self.now);
                // Archived at once: it takes no memory, and its key stays free.
                self.record(at, HistoryEvent::Order(Arc::new(order)));
                OrderAnswer::Denied { order: id, reasons }
            }
            Verdict::Refuse => OrderAnswer::Refused { reasons },
        }
    }

    pub(super) fn new_order(&self, intent: Intent, wall_ms: i64) -> Order {
        let recorded_ms = Some(wall_ms);
        Order { epoch: self.epoch, recorded_ms, ..Order::recorded(OrderId(self.serial), intent, self.now) }
    }

    fn check(&self, at: Position, intent: &Intent, sender: Sender, wall_ms: i64) -> Checked {
        let lease = self.lease_of(&intent.lease);
        let request = self.request(at, sender, lease.as_ref(), wall_ms);
        self.with_agreement(self.desk().submit(intent, &request))
    }

    /// Rejects the order while the digests of nodes differ and no majority decides: nobody knows then what is authorised.
    pub(super) fn with_agreement(&self, checked: Checked) -> Checked {
        if !self.checkpoint.is_undecided(&self.members) {
            return checked;
        }
        let mut reasons = checked.err().unwrap_or_default();
        reasons.push(Reason::NodesDiffer);
        Err(reasons)
    }

    pub(super) fn request<'a>(
        &self,
        at: Position,
        sender: Sender,
        lease: Option<&'a Lease>,
        wall_ms: i64,
    ) -> check::CheckContext<'a> {
        let mode = match sender {
            Sender::Cluster => AccountMode::Gateway,
            Sender::Bot => AccountMode::Direct,
        };
        check::CheckContext { mode, lease, now: self.now, term: at.term, wall_ms }
    }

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
        self.count_messages(&order, 1);
        if sender == Sender::Cluster {
            self.trading.count_trial(order.account());
        }
        let answer = OrderAnswer::Authorized { order: order.id, signing: self.signing(&order, wall_ms) };
        self.learn_wall_time(at, wall_ms);

        let id = order.id;
        self.put_order(order);
        self.note_authorized(id);
        answer
    }

    pub(super) fn cancel_order(&mut self, at: Position, cancel: Cancel) -> Result<Answer, Refusal> {
        let Cancel { order: id, sender, by, wall_ms } = cancel;
        let wall_ms = wall_ms.ok_or(Refusal::WallClock)?;
        if let Authority::Operator(audit) = &by {
            self.audit(at, (**audit).clone())?;
        }
        let Some(mut order) = self.orders.get(id).map(|row| (**row).clone()) else {
            return Ok(refused(vec![Reason::Unknown(Field::Order)]));
        };
        let mut reasons = self.reasons_against_cancel(at, &order, sender, &by, wall_ms);
        reasons.extend(order.status_after(transition::OrderRequest::Cancel, self.present(at)).err());
        if !reasons.is_empty() {
            return Ok(refused(reasons));
        }
        let answer = match order.cancel(self.serial, self.present(at)).expect("a cancel was allowed") {
            Status::Denied => OrderAnswer::Withdrawn { order: id },
            _ => {
                match by {
                    Authority::Lease { .. } => self.count_messages(&order, 1),
                    Authority::Cluster => self.note_canceled_stop(&order),
                    Authority::Operator(_) => {}
                }
                let signing = self.signing(&order, wall_ms);
                OrderAnswer::Canceling { order: id, attempt: self.serial, signing }
            }
        };
        self.learn_wall_time(at, wall_ms);
        self.put_order(order);
        Ok(Answer::Order(Box::new(answer)))
    }

    /// Returns the reasons against a cancel. An operator needs no lease, so that the orders of a halted desk can still be
    /// canceled.
    fn reasons_against_cancel(
        &self,
        at: Position,
        order: &Order,
        sender: Sender,
        by: &Authority,
        wall_ms: i64,
    ) -> Vec<Reason> {
        let (name, token) = match by {
            Authority::Lease { lease, token } => (lease, token),
            Authority::Cluster if !self.is_in_mass_cancel(order) && !self.is_abandoned(order) => {
                return vec![Reason::NotPermitted(Field::Order)];
            }
            Authority::Cluster | Authority::Operator(_) => return Vec::new(),
        };
        let lease = self.lease_of(name);
        let request = self.request(at, sender, lease.as_ref(), wall_ms);
        if order.restored_id().is_some() {
            return self.desk().cancel_restored(order.account(), name, *token, &request);
        }
        // An order that was placed by hand belongs to no strategy, so no lease covers it.
        let Some(intent) = order.intent() else { return vec![Reason::NotPermitted(Field::Order)] };
        let cancel = check::CheckedCancel { order: intent, lease: name, token: *token };
        self.desk().cancel(&cancel, &request).err().unwrap_or_default()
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

        match &before {
            Some(before) => self.exposures.remove_order(before),
            None => self.take_from_reserves(&after),
        }
        self.exposures.add_order(&after);

        let held = self.observed_position(&after);
        self.trading.count_order(before.as_deref(), &after, trades, self.level);
        self.note_in_mass_cancels(&after);
        self.trading_touched.records = true;

        let after = Row::new(after);
        if let Some(held) = held {
            self.note_order(before.as_deref(), &after, held);
        }
        self.orders.put(after.clone());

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
        self.follow_position(&position);
    }

    /// Updates the records that depend on a position, after it may have changed.
    pub(super) fn follow_position(&mut self, position: &PositionKey) {
        self.note_position(position);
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

    /// Returns whether a denied order may be recorded. Without a limit, the history could grow without end.
    fn has_room_for_denial(&self, order: &Order) -> bool {
        let Some(intent) = order.intent().filter(|_| self.level >= level::CANCELS_HAVE_ROOM) else {
            return true;
        };
        let Trading { counters, configuration, .. } = &self.trading;
        counters.has_room_for_denial(
            configuration,
            (&intent.account, &intent.strategy, &intent.symbol),
            self.now,
        )
    }

    pub(super) fn count_messages(&mut self, order: &Order, messages: u64) {
        let Some(intent) = order.intent() else { return };
        let Self { trading, now, .. } = self;
        let of = (&intent.account, &intent.strategy, &intent.symbol);
        trading.counters.count_messages(&trading.configuration, of, messages, *now);
        self.trading_touched.records = true;
    }
}

// Reads.
impl State {
    pub fn present(&self, at: Position) -> TermAndTime {
        TermAndTime { term: at.term, now: self.now }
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

    fn signing(&self, order: &Order, wall_ms: i64) -> Signing {
        Signing { client_order_id: self.client_order_id(order), wall_ms, window_ms: self.window_ms(order) }
    }

    fn window_ms(&self, order: &Order) -> u64 {
        self.trading.configuration.account(order.account()).map_or(0, |account| account.window_ms)
    }

    /// Returns the lease under which its holder may trade now; `None` while it is free or blocked.
    pub(super) fn lease_of(&self, name: &LeaseName) -> Option<Lease> {
        let entry = self.keys.get(&name.key()).filter(|entry| !entry.is_blocked(self.epoch))?;
        entry.lease(self.now).ok()
    }
}

pub(super) fn refused(reasons: Vec<Reason>) -> Answer {
    Answer::Order(Box::new(OrderAnswer::Refused { reasons }))
}
