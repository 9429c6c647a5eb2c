//! One account at this node: its adapter, its faults, and the signals between sending and reconciliation.
//!
//! A fault of an account stops its orders at this node at once. The reconciler then logs it as a
//! [`TradingBlock`], so that every node refuses them with the cause. No order may leave before the take-over
//! ends.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use domain::orders::id::OrderId;
use domain::trading::account::Account;
use domain::trading::venue::Market;
use domain::trading::{BlockCause, Subject, TradingBlock};
use domain::{AccountId, Symbol, VenueId};
use parking_lot::Mutex;
use tokio::sync::{Mutex as AsyncMutex, MutexGuard, Notify, watch};
use tokio::time::{Instant, timeout};
use venue::{Exchange, OrderRoom, Signal, UnreadableRow};

use crate::event_watch::EventWatch;
use crate::limits::{
    LATE_ORDERS_MAX, LATE_ORDERS_PAUSE, OVERLOAD_ENDS_AFTER, OVERLOAD_REFUSALS_MIN, ROUND_PAUSE,
    STREAM_DROPS_MAX,
};
use crate::notes::Note;
use crate::order_reserve::OrderReserve;
use crate::shared_exchange::SharedExchange;

pub(crate) struct AccountHandle {
    pub(crate) account: AccountId,
    pub(crate) exchange: Arc<SharedExchange>,
    pub(crate) adapter: Arc<dyn Exchange>,
    pub(crate) faults: Mutex<Faults>,
    /// Whether the key in use has failed its last check here, whichever node led then.
    pub(crate) is_key_refused: AtomicBool,
    /// Whether the event stream is connected, and not known to be silent.
    pub(crate) has_events: AtomicBool,
    pub(crate) event_watch: Mutex<EventWatch>,
    /// The last wall-clock times at which the event stream has ended, oldest first, in any term of this node.
    pub(crate) stream_drops_ms: Mutex<Vec<i64>>,
    /// The time until which a countdown can run at the exchange, for each symbol that the desk gave one.
    pub(crate) countdowns: Mutex<BTreeMap<Symbol, Instant>>,
    /// Whether a mass cancel has orders that it has not tried yet. It repeats no cancel until then.
    pub(crate) has_untried_cancels: AtomicBool,
    /// Orders whose status at the exchange may differ from the one in the log.
    pub(crate) orders_to_query: Mutex<BTreeSet<OrderId>>,
    /// Request weight of the last poll of the account's stops.
    pub(crate) stop_poll_weight: AtomicU64,
    pub(crate) order_reserve: Mutex<OrderReserve>,
    /// Notified when an answer shows that the limits of the order count must be queried.
    pub(crate) order_limits_needed: Notify,
    /// The term in which the account was taken over with the present key; 0 during a take-over.
    taken_over_term: AtomicU64,
    /// Orders queue for this lock while one of them probes the order count.
    order_probe: AsyncMutex<()>,
    key_replaced: Notify,
    wake: watch::Sender<()>,
}

/// Present faults of an account, as the leader sees them.
#[derive(Clone, Debug, Default)]
pub(crate) struct Faults {
    /// The exchange's refusal of the API key.
    pub(crate) key: Option<TradingBlock>,
    /// Whether the exchange accepts the key, but as that of another account.
    pub(crate) has_foreign_key: bool,
    /// A pause that is not in the log yet.
    pause: Option<TradingBlock>,
    pub(crate) order_count: OrderCount,
    /// Number of consecutive orders that the exchange has rejected for their timestamps.
    late_orders: u32,
    pub(crate) overload: Overload,
    /// Error of the last subscription to events.
    pub(crate) events: Option<String>,
    /// Error of the last comparison.
    pub(crate) comparison: Option<String>,
    /// The rows that the last comparison could not read.
    pub(crate) unreadable_rows: Vec<UnreadableRow>,
    /// Error of the last read of the income.
    pub(crate) income: Option<String>,
    /// Error of a list whose last pass of the verification has failed.
    pub(crate) verification: Option<String>,
    /// Error of the last read of the settings.
    pub(crate) settings: Option<String>,
    /// Error of the last renewal of the countdown.
    pub(crate) countdown: Option<String>,
    /// Reason why the flatten of each kill switch has not ended here.
    pub(crate) flattens: BTreeMap<Subject, String>,
    /// The positions that their bots do not know, or whose bots' views cannot be read.
    pub(crate) views: Vec<Note>,
}

/// The leader's knowledge of an account's count of orders. Where the first fill of an order lowers the count,
/// it ends the pause, and one order probes whether the exchange takes orders again.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct OrderCount {
    /// Whether an order had its first fill since the last pause began.
    is_lowered: bool,
    /// Whether a fill has ended a pause, and the exchange has answered no order since.
    needs_probe: bool,
}

/// Requests that the exchange has refused as overloaded. It still takes exits and cancels, so their answers
/// do not end the count.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Overload {
    refusals: u32,
    last_at: Option<Instant>,
}

impl Overload {
    /// Describes an overload that lasts.
    pub(crate) fn problem(self) -> Option<String> {
        let refusals = self.recent_refusals();
        (refusals >= OVERLOAD_REFUSALS_MIN).then(|| format!("it has refused {refusals} requests"))
    }

    fn count_refusal(&mut self) {
        *self = Self { refusals: self.recent_refusals().saturating_add(1), last_at: Some(Instant::now()) };
    }

    /// Returns the number of refusals; zero once none has come for [`OVERLOAD_ENDS_AFTER`].
    fn recent_refusals(self) -> u32 {
        if self.last_at.is_some_and(|at| at.elapsed() < OVERLOAD_ENDS_AFTER) { self.refusals } else { 0 }
    }
}

/// Paces a loop that works for an account.
pub(crate) struct Rounds(watch::Receiver<()>);

impl Rounds {
    /// Waits until the account was woken since the last round, and at most [`ROUND_PAUSE`].
    pub(crate) async fn next(&mut self) {
        let _ = timeout(ROUND_PAUSE, self.0.changed()).await;
    }
}

impl AccountHandle {
    pub(crate) fn new(account: AccountId, exchange: Arc<SharedExchange>, adapter: Arc<dyn Exchange>) -> Self {
        Self {
            account,
            exchange,
            adapter,
            faults: Mutex::default(),
            is_key_refused: AtomicBool::new(false),
            has_events: AtomicBool::new(false),
            event_watch: Mutex::default(),
            stream_drops_ms: Mutex::default(),
            countdowns: Mutex::default(),
            has_untried_cancels: AtomicBool::new(false),
            orders_to_query: Mutex::default(),
            stop_poll_weight: AtomicU64::new(0),
            order_reserve: Mutex::default(),
            order_limits_needed: Notify::new(),
            taken_over_term: AtomicU64::new(0),
            order_probe: AsyncMutex::default(),
            key_replaced: Notify::new(),
            wake: watch::Sender::default(),
        }
    }

    /// Returns the exchange, which this account shares with the others of its venue.
    pub(crate) fn exchange(&self) -> &SharedExchange {
        &self.exchange
    }

    pub(crate) fn venue(&self) -> &VenueId {
        &self.exchange().venue
    }

    /// Returns whether the adapter is one for this account of the desk: it has the same venue and the same
    /// market.
    pub(crate) fn serves(&self, account: &Account) -> bool {
        account.venue == *self.venue() && account.market() == self.adapter.market()
    }

    /// Describes the conflict if the desk and this node's config file put the account on different markets.
    pub(crate) fn market_conflict(&self, account: &Account) -> Option<String> {
        let name = |market| match market {
            Market::Spot => "spot",
            Market::Linear => "futures",
        };
        let in_desk = account.market();
        let at_node = self.adapter.market();
        (account.venue == *self.venue() && in_desk != at_node).then(|| {
            format!(
                "the desk file has a {} account, and the node's config file a {} venue",
                name(in_desk),
                name(at_node)
            )
        })
    }

    pub(crate) fn is_bridged(&self) -> bool {
        self.adapter.venue().bridged_exchange().is_some()
    }

    /// Returns whether the account has no event stream, the exchange refuses it, or it is silent.
    pub(crate) fn lacks_events(&self) -> bool {
        let is_refused = self.faults.lock().events.is_some();
        self.is_bridged() || is_refused || self.event_watch.lock().is_silent()
    }

    /// Returns how long ago a time of the exchange is; `None` while its clock is unknown.
    pub(crate) fn age_of(&self, venue_ms: i64) -> Option<Duration> {
        let age_ms = self.adapter.venue().now_ms()?.saturating_sub(venue_ms).max(0);
        Some(Duration::from_millis(age_ms.unsigned_abs()))
    }

    /// Notes that the exchange or the network has ended the event stream.
    pub(crate) fn note_stream_drop(&self, wall_ms: i64) {
        let mut drops_ms = self.stream_drops_ms.lock();
        if drops_ms.len() == STREAM_DROPS_MAX {
            drops_ms.remove(0);
        }
        drops_ms.push(wall_ms);
    }

    pub(crate) fn rounds(&self) -> Rounds {
        Rounds(self.wake.subscribe())
    }

    /// Starts the next round of every loop of the account at once.
    pub(crate) fn wake(&self) {
        self.wake.send_replace(());
    }

    /// Makes the reconciler query an order at once.
    pub(crate) fn request_query(&self, order: OrderId) {
        self.orders_to_query.lock().insert(order);
        self.wake();
    }

    /// Stops new orders until the account is taken over with the new key, which may belong to another
    /// account.
    pub(crate) fn key_replaced(&self) {
        self.taken_over_term.store(0, Ordering::Relaxed);
        self.key_replaced.notify_one();
    }

    pub(crate) async fn until_key_replaced(&self) {
        self.key_replaced.notified().await;
    }

    /// Stops new orders until [`Self::end_take_over`], and forgets the faults of the last take-over.
    pub(crate) fn begin_take_over(&self) {
        self.taken_over_term.store(0, Ordering::Relaxed);
        self.stop_poll_weight.store(0, Ordering::Relaxed);
        *self.faults.lock() = Faults::default();
    }

    pub(crate) fn end_take_over(&self, term: u64) {
        self.taken_over_term.store(term, Ordering::Relaxed);
    }

    pub(crate) fn is_taken_over(&self, term: u64) -> bool {
        self.taken_over_term.load(Ordering::Relaxed) == term
    }

    /// Notes the fault of this account that an answer shows: a refused key, too many orders, or overload.
    /// `cause` is the exchange's refusal.
    pub(crate) fn observe(&self, signal: Signal, cause: &str) {
        match signal {
            Signal::Unauthorized => {
                self.faults.lock().key.get_or_insert(TradingBlock::new(BlockCause::Key, cause));
            }
            Signal::OrderCount(pause) => {
                self.faults.lock().order_count = OrderCount::default();
                self.order_limits_needed.notify_one();
                self.pause(BlockCause::OrderCount, pause);
            }
            Signal::Overloaded => return self.faults.lock().overload.count_refusal(),
            _ => return,
        }
        self.wake();
    }

    /// Notes the first fill of an order. That ends a pause for the order count, if the exchange counts only
    /// unfilled orders.
    pub(crate) fn note_first_fill(&self) {
        if self.adapter.fills_lower_order_count() {
            self.faults.lock().order_count.is_lowered = true;
            self.order_reserve.lock().fills += 1;
        }
    }

    /// Waits until an order may go to its gate. Returns a guard if it probes the order count: the others wait
    /// until that is dropped.
    pub(crate) async fn wait_for_order_probe(&self) -> Option<MutexGuard<'_, ()>> {
        let needs_probe = || self.faults.lock().order_count.needs_probe;
        if !needs_probe() {
            return None;
        }

        let first_in_queue = self.order_probe.lock().await;
        // The order ahead in the queue may have got its answer, and so have ended the need for a probe.
        needs_probe().then_some(first_in_queue)
    }

    /// Takes the result of an order. If the exchange is working, and reports no full order count, further
    /// orders need no probe.
    pub(crate) fn end_order_probe(&self, signal: Signal) {
        if matches!(signal, Signal::Healthy | Signal::Overloaded) {
            self.faults.lock().order_count.needs_probe = false;
        }
    }

    /// Notes that the exchange has accepted an order, and so has shown its present count.
    pub(crate) fn note_order_count(&self) {
        self.order_reserve.lock().fills = 0;
        if self.adapter.order_room() == OrderRoom::NeedsLimits {
            self.order_limits_needed.notify_one();
        }
    }

    /// Counts the answer to an order, and pauses the account if one order after the other comes too late. A
    /// single one is normal after a pause of this process. Without the block nothing would show that the
    /// account cannot trade.
    pub(crate) fn count_late_order(&self, signal: Signal) {
        let late_orders = {
            let mut faults = self.faults.lock();
            match signal {
                Signal::ClockWrong => faults.late_orders = faults.late_orders.saturating_add(1),
                Signal::Healthy => faults.late_orders = 0,
                _ => return,
            }
            faults.late_orders
        };

        if late_orders >= LATE_ORDERS_MAX {
            self.pause(BlockCause::TooLate, LATE_ORDERS_PAUSE);
            self.wake();
        }
    }

    /// Blocks new orders for this long, by the exchange's clock.
    fn pause(&self, cause: BlockCause, pause: Duration) {
        let until_ms = self
            .adapter
            .venue()
            .now_ms()
            .map(|now_ms| now_ms.saturating_add_unsigned(pause.as_millis() as u64));
        let detail = format!("paused for {} s", pause.as_millis().div_ceil(1_000));
        self.faults.lock().pause = Some(TradingBlock::new(cause, &detail).until(until_ms));
    }

    /// Returns the block that the faults of the account demand now, given its `logged` block. A fault of the
    /// key goes before a pause.
    pub(crate) fn block_after(&self, logged: Option<&TradingBlock>) -> Option<TradingBlock> {
        if !self.adapter.has_key() {
            return Some(missing_key());
        }

        // Once the log has a pause, only the log keeps it, so that an operator can end it there.
        let mut faults = self.faults.lock();
        let logged_pause = logged.filter(|block| block.cause.is_pause());
        if faults.pause.as_ref() == logged_pause {
            faults.pause = None;
        }

        let pause = faults.pause.as_ref().or(logged_pause);
        // `None` sorts first: a pause without an end time has ended, and one with it lasts while the
        // exchange's clock is unknown.
        let mut running_pause = pause.filter(|pause| pause.until_ms > self.adapter.venue().now_ms()).cloned();

        // A fill has lowered the count of orders, so that pause ends early. One order then probes whether
        // there is room.
        let is_for_order_count =
            running_pause.as_ref().is_some_and(|pause| pause.cause == BlockCause::OrderCount);
        if is_for_order_count && faults.order_count.is_lowered {
            running_pause = None;
            faults.pause = None;
            faults.order_count.needs_probe = true;
        }
        faults.key.clone().or(running_pause)
    }
}

/// Returns the block of an account for which this node has no API key.
pub(crate) fn missing_key() -> TradingBlock {
    TradingBlock::new(BlockCause::Key, "its file names no key that can be read")
}
