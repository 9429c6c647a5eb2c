//! Every limit of this crate, with its reason.
//!
//! None can be configured. A query beyond the rate limit is held back. An order with too little of its window
//! left is not sent.

use std::time::Duration;

/// Longest pause between two rounds of a loop, such as the check for orders whose outcome is unknown. A round
/// without work costs no request.
pub const ROUND_PAUSE: Duration = Duration::from_millis(250);

/// Pause between two checks whether a pause of the exchange has ended. An answered probe ends the wait at
/// once.
pub const TAKE_OVER_PAUSE: Duration = Duration::from_millis(20);

/// Time for which the first comparison waits for the event stream: four round trips to a distant exchange.
pub const SUBSCRIBE_WAIT: Duration = Duration::from_millis(400);

/// Time for which an account waits for symbols that differ and for its first prices, before it opens without
/// them. Most reads end sooner, and a bot that waits for the account then meets no blocked symbol.
pub const OPENING_GRACE: Duration = Duration::from_millis(500);

/// Interval between two comparisons of open orders and balances while events arrive: single ones get lost
/// unnoticed.
pub const COMPARE_INTERVAL: Duration = Duration::from_secs(30);

/// The same without an event stream, and while a balance differs and is no finding yet.
pub const COMPARE_INTERVAL_POLLING: Duration = Duration::from_secs(10);

/// The same while at least [`ORDERS_IN_DOUBT_MIN`] orders are unknown: one comparison then weighs less than
/// their queries.
pub const COMPARE_INTERVAL_IN_DOUBT: Duration = Duration::from_secs(2);
pub const ORDERS_IN_DOUBT_MIN: usize = 25;

/// Share of an address's rate limit up to which idle symbols are swept. Each share includes all that the
/// exchange has counted for the address, also requests of other programs there.
pub const WEIGHT_SWEEP_PERCENT: u64 = 25;

/// Share for reads that no order waits for. It leaves room to read 50 symbols with their orders after a
/// failover.
pub const WEIGHT_BACKGROUND_PERCENT: u64 = 50;

/// Weight that a request for more margin costs its strategy. Binance counts 1, but each request also leaves
/// two audit records, and nothing else limits those.
pub const WEIGHT_OF_MARGIN: u64 = 30;

/// Time after which the outcome of a request for more margin is unknown. Its bot waits 12 s, in which both
/// audit records must be committed too.
pub const MARGIN_TIMEOUT: Duration = Duration::from_secs(8);

/// Share of an address's rate limit up to which the reads of bots are relayed. The rest is for the cluster's
/// orders, cancels and queries.
pub const WEIGHT_RELAYED_PERCENT: u64 = 80;

/// Share up to which a bot can still read its balances and positions, and add margin.
pub const WEIGHT_BOT_HOLDINGS_PERCENT: u64 = 85;

/// Share that stays free for each strategy until that has used it. Those of all strategies together are at
/// most half of [`WEIGHT_RELAYED_PERCENT`].
pub const WEIGHT_OF_STRATEGY_PERCENT_MIN: u64 = 10;

/// Time for which a strategy counts as throttled after its last refused read.
pub const THROTTLED_SHOWN_MS: i64 = 60_000;

/// Share for comparisons of accounts that trade. No read of a bot can crowd them out.
pub const WEIGHT_COMPARISON_PERCENT: u64 = 88;

/// Share for routine queries at the beginning of a minute. It rises evenly to [`WEIGHT_ROUTINE_PERCENT`].
pub const WEIGHT_AT_ONCE_PERCENT: u64 = 20;
pub const WEIGHT_ROUTINE_PERCENT: u64 = 90;

/// Shares for reads that a symbol in use, or a whole account, waits for. The rest is for orders and for
/// forecasts that were too low: an address that uses all of its limit can send no orders until the minute
/// ends.
pub const WEIGHT_URGENT_PERCENT: u64 = 95;
pub const WEIGHT_TAKE_OVER_PERCENT: u64 = 97;

/// A window *closes* in the last of this many parts, which is 10 s of a minute. The shares from
/// [`WEIGHT_RELAYED_PERCENT`] on then rise evenly to [`WEIGHT_URGENT_PERCENT`], because a take-over that
/// finds too little room can wait for the next window.
pub const WEIGHT_WINDOW_CLOSING_PARTS: u64 = 6;

/// Part of the rate limit that all regular comparisons use at most. Their interval grows beyond 10 accounts
/// at Binance Spot, and beyond 4 at its futures.
pub const COMPARISON_LOAD_PERCENT: u64 = 34;

/// Time within which an accepted order or a fill must bring an event, or the stream counts as silent. It is
/// as long as the lag of Binance's queries, so that an exchange under load raises no alarm.
pub const EVENT_TIMEOUT: Duration = Duration::from_secs(10);

/// Interval between two polls for the fills of an account without events. It leaves a second for the reads,
/// so that a fill is logged within 3 s.
pub const POLL_INTERVAL: Duration = Duration::from_secs(2);

/// Part of the rate limit that these polls use at most. Their interval grows beyond 2 accounts at Binance.
pub const POLL_LOAD_PERCENT: u64 = 25;

/// Interval between two polls of the stops that positions depend on. A lost stop must be a problem within
/// 10 s, and the other half is for the queries and the log.
pub const STOP_POLL_INTERVAL: Duration = Duration::from_secs(5);

/// Part of the rate limit that these polls use at most. Their interval grows beyond 31 stops at Binance Spot
/// and 25 at its futures, but for one account to no more than 8 s.
pub const STOP_POLL_LOAD_PERCENT: u64 = 25;

/// Pause before events are subscribed to again. It doubles each time. Binance allows 300 connections in 5
/// minutes.
pub const SUBSCRIBE_PAUSE: Duration = Duration::from_millis(500);
pub const SUBSCRIBE_PAUSE_MAX: Duration = Duration::from_secs(60);

/// Longest pause after the end of a stream that is no problem. Binance ends every stream once a day.
pub const UNREPORTED_STREAM_PAUSE_MAX: Duration = Duration::from_secs(5);

/// Drops of an account's event stream whose times are kept. A few are a problem already.
pub const STREAM_DROPS_MAX: usize = 100;

/// Maximum number of events in a batch. A batch has the events that arrived while the last one was recorded.
pub const EVENTS_PER_BATCH_MAX: usize = 256;

/// Maximum number of reports that are looked up, compared or proposed in one step. Raft, or the account's
/// events, wait for each such step.
pub const REPORTS_PER_STEP_MAX: usize = 128;

/// Maximum number of reports that are compared under one lock of the state. No entry is applied during that
/// time, so every order waits. A report about an order that is not in the CPU's cache takes some 15 µs.
pub const REPORTS_PER_LOCK_MAX: usize = 8;

/// Maximum number of symbols of one account that are read at once.
pub const SYMBOL_READS_MAX: usize = 8;

/// Pause between two reads of idle symbols at one exchange. They use 400 of weight in a minute at Binance, of
/// 6,000.
pub const SWEEP_PAUSE: Duration = Duration::from_secs(3);

/// Time after a read of a symbol in which the sweep skips it.
pub const SWEEP_AGE_MIN: Duration = Duration::from_secs(50);

/// Delay of the first read of the symbols' rules, whose long answer must not slow a take-over, and the
/// interval after that.
pub const RULES_DELAY: Duration = Duration::from_secs(2);
pub const RULES_INTERVAL: Duration = Duration::from_secs(30);

/// The interval while the exchange refuses orders or cancels, because a halt may have begun or ended, and
/// while a position is in a halted symbol.
pub const RULES_INTERVAL_IN_DOUBT: Duration = Duration::from_secs(5);

/// Symbols of a venue whose differing rules `tenure status` lists. It counts the others.
pub const RULE_NOTES_MAX: usize = 20;

/// Interval between two checks of the leader's key while the exchange refuses it: its account is closed until
/// then.
pub const REFUSED_KEY_INTERVAL: Duration = Duration::from_secs(5);

/// Time from the start of a node that does not lead to the first check of its keys, and the interval after
/// that.
pub const KEY_CHECK_DELAY: Duration = Duration::from_secs(5);
pub const KEY_INTERVAL: Duration = Duration::from_secs(300);

/// Pause before a key that failed its check is checked again: an operator may have given it the permission.
pub const KEY_INTERVAL_REFUSED: Duration = Duration::from_secs(30);

/// Interval between two probes of an exchange by one node. Three nodes use 36 of weight in a minute, of
/// 6,000.
pub const PROBE_INTERVAL: Duration = Duration::from_secs(5);

/// The same for a leader that cannot reach the exchange: trading resumes with the first answer.
pub const PROBE_INTERVAL_LOST: Duration = Duration::from_millis(500);

/// The same after a 403: the exchange's firewall may count requests.
pub const PROBE_INTERVAL_BLOCKED: Duration = Duration::from_secs(30);

/// Consecutive failed probes at which an exchange counts as unreachable. Fewer may only have met dead
/// connections.
pub const PROBE_FAILURES_MAX: u32 = 3;

/// Accounts of one exchange for which a standby keeps an event connection. With more, two standbys could use
/// over a third of the connections that Binance allows an address.
pub const STANDBY_ACCOUNTS_MAX: usize = 16;

/// Time for which a leader cannot trade an account before it looks for a successor. Shorter faults pass
/// sooner than a hand-over.
pub const GIVE_WAY_AFTER: Duration = Duration::from_secs(2);

/// Pause after such a search has found no node.
pub const SUCCESSOR_SEARCH_PAUSE: Duration = Duration::from_secs(1);

/// Time with slow answers after which a leader looks for a successor. Each follower has probed by then.
pub const HAND_OVER_DELAY: Duration = consensus::limits::SLOW_FOR;

/// Number of consecutive orders that the exchange rejects for their timestamps, after which the account
/// pauses. Each further one pauses it again.
pub const LATE_ORDERS_MAX: u32 = 5;
pub const LATE_ORDERS_PAUSE: Duration = Duration::from_secs(5);

/// Number of orders that an overloaded exchange refuses before `tenure status` names it, and the time without
/// one that ends the count.
pub const OVERLOAD_REFUSALS_MIN: u32 = 5;
pub const OVERLOAD_ENDS_AFTER: Duration = Duration::from_secs(30);

/// Round trip to an exchange from which a leader looks for a much faster node. Below it the gain is not worth
/// a hand-over.
pub const SLOW_ROUND_TRIP: Duration = Duration::from_millis(200);

/// Round trip from which `tenure status` names the leader even if no node is faster: it misses the objective
/// for orders. A desk on another continent stays below.
pub const ROUND_TRIP_MAX: Duration = Duration::from_secs(1);

/// Interval between two requests for market prices. They use 48 of weight in a minute at Binance, of 6,000.
pub const PRICE_INTERVAL: Duration = Duration::from_secs(5);

/// Pause after a failed request for market prices. The second attempt ends before prices count as missing.
pub const PRICE_RETRY_PAUSE: Duration = Duration::from_secs(2);

/// Maximum time for which a stand-in or reinstated stop waits for a fresh market price.
pub const STOP_PRICE_WAIT: Duration = Duration::from_millis(500);

/// Time after which an overdue reading of prices is a problem. With the interval it is below 10 s.
pub const PRICES_OVERDUE_MAX: Duration = Duration::from_millis(4_500);

/// Time after which loss limits refuse entries for an overdue reading. It is shorter, so that the log has
/// this before the problem is shown.
pub const BLIND_AFTER: Duration = Duration::from_millis(3_500);

/// Pause between two searches for the losses of restored trades, until the day of the restore ends. The first
/// holds while the kill switch of the restore is engaged: the search must end before an operator releases it.
pub const RECOVERING_LOSSES_PAUSE: Duration = Duration::from_millis(50);
pub const RESTORED_LOSSES_PAUSE: Duration = Duration::from_secs(10);

/// Pause before a query that failed, or that left fills missing, is repeated. It doubles each time.
pub const RETRY_PAUSE: Duration = Duration::from_millis(500);
pub const RETRY_PAUSE_MAX: Duration = Duration::from_secs(5);

/// Pause between two queries of an order that an operator must look at.
pub const ASK_INTERVAL_MAX: Duration = Duration::from_secs(60);

/// Maximum number of queries of single orders in flight for one account.
pub const QUESTIONS_MAX: usize = 8;

/// Pause before a cancel whose outcome is unknown is sent again. It doubles each time, because every attempt
/// is in the history.
pub const CANCEL_INTERVAL: Duration = Duration::from_secs(2);
pub const CANCEL_INTERVAL_MAX: Duration = Duration::from_secs(60);

/// Maximum number of cancels in flight with which a mass cancel goes on: half the connections for cancels, so
/// that bots can cancel too. A repeated cancel that fails keeps its place for [`CANCEL_INTERVAL`], so an
/// outage costs 8 requests a second.
pub const MASS_CANCELS_MAX: usize = 16;

/// Maximum error of this node's reading of an exchange's clock, in milliseconds.
pub const CLOCK_ERROR_MS: i64 = 500;

/// Symbols that are read for a quote asset whose balance differs, the most recently used. A trade in any
/// other changes its base asset too, unless another one cancels it out; the sweep then finds both.
pub const QUOTE_READS_MAX: usize = 20;

/// Longest time for which a difference waits for reads that fail, before it becomes a finding.
pub const EVIDENCE_TIMEOUT: Duration = Duration::from_secs(300);

/// Age up to which the wallet's histories can explain a difference: longer than an outage over a weekend.
pub const WALLET_HISTORY_AGE_MAX: Duration = Duration::from_secs(7 * 24 * 3_600);

/// The same for an asset with an accepted finding, counted back from the start of the difference. The
/// accepted amount may contain older entries.
pub const WALLET_HISTORY_AGE_MAX_ADJUSTED: Duration = Duration::from_secs(600);

/// Time by which an entry of the wallet's histories can be later than its event. Where the events that the
/// log still lists begin, the verification leaves out the entries of this time, because they may be booked.
pub const WALLET_ENTRY_DELAY_MS_MAX: i64 = 6 * 3_600_000;

/// Time by which the event of a transfer can be later than its entry in a history, which has whole seconds.
/// A new leader takes an event within it for that of a logged transfer of the same amount.
pub const WALLET_EVENT_SKEW_MS_MAX: i64 = 2_000;

/// Shortest time between two reads of an account's wallet. Binance allows ten reads of the withdrawals in a
/// minute.
pub const WALLET_PAUSE: Duration = Duration::from_secs(15);

/// Interval between two reads of the wallet while an account has a finding: an entry can appear late.
pub const WALLET_INTERVAL: Duration = Duration::from_secs(300);

/// Longest time for which a comparison waits for a read of the wallet. A slower one serves the next.
pub const WALLET_WAIT_MAX: Duration = Duration::from_secs(2);

/// Time for which a difference waits for a wallet that fails, before it becomes a finding.
pub const WALLET_TIMEOUT: Duration = Duration::from_secs(60);

/// Interval between two reads of a futures account's income, and of its settings, when no event prompts one.
pub const INCOME_INTERVAL: Duration = Duration::from_secs(300);
pub const SETTINGS_INTERVAL: Duration = Duration::from_secs(300);

/// Shortest time between two reads that events prompt. Funding brings an event for each position, all within
/// a moment.
pub const PROMPTED_READ_PAUSE: Duration = Duration::from_secs(3);

/// Time for which income is read again after the read lag. Binance states no bound for that lag, and the log
/// refuses older rows.
pub const INCOME_OVERLAP: Duration = Duration::from_secs(60);

/// Maximum number of an account's renewals of countdowns in flight. They share their connections with
/// cancels.
pub const COUNTDOWN_REQUESTS_MAX: usize = 8;

/// Interval at which each node notes the countdowns of the desk. Each lasts at least a minute.
pub const COUNTDOWN_NOTE_INTERVAL: Duration = Duration::from_secs(1);

/// Number of closing orders from which a flatten leaves further positions to its next pass: one for each
/// connection for orders.
pub const CLOSING_ORDERS_PER_PASS: usize = 32;

/// Maximum number of orders into which one round splits a position. The next round takes the remainder.
pub const CLOSING_PARTS_MAX: usize = 64;

/// Pause after the first round for a position that is still open. It doubles each time, so five rounds
/// outlast a fault of 15 s.
pub const FLATTEN_ROUND_PAUSE: Duration = Duration::from_secs(1);

/// Time after which a Spot stop is placed again if its flatten has sent no sale. It outlasts the read lag of
/// the balance.
pub const LIFTED_TIME_MAX: Duration = Duration::from_secs(15);

/// Time after which a stop that is still open has survived a flatten's cancel. A comparison with the exchange
/// has run by then.
pub const LIFT_DOUBT: Duration = Duration::from_secs(45);

/// Time for which a new leader's flatten waits for the rules of the symbols, which have the largest market
/// order.
pub const FLATTEN_RULES_WAIT: Duration = Duration::from_secs(5);

/// Shortest time between two queries of an account's order limits. They are queried only when the account
/// is busy or reaches one.
pub const ORDER_LIMITS_PAUSE: Duration = Duration::from_secs(300);

/// Pause before a report that could not be recorded is proposed again.
pub const PROPOSE_PAUSE: Duration = Duration::from_millis(100);

/// Longest wait of a report for another proposal that has the same facts. A commit takes milliseconds, and a
/// proposal that keeps failing must not hold up others.
pub const DUPLICATE_WAIT_MAX: Duration = Duration::from_millis(100);

/// Longest wait of events for the answer to their order. Both leave the exchange at nearly the same time, and
/// an answer that is lost must not hold up the stream.
pub const EVENT_WAIT_MAX: Duration = Duration::from_millis(250);

/// How long a planned stop waits for pending answers. The exchange itself gives up after 10 s.
pub const ANSWER_TIMEOUT: Duration = Duration::from_secs(12);

/// Share of its window that an order must have left when it is sent, or it would arrive too late.
pub const WINDOW_LEFT_MIN: f64 = 0.25;

/// Time between two verifications of a list that is in use. With the time that the passes take, each row is
/// verified within 20 minutes.
pub const VERIFY_INTERVAL_MS: i64 = 15 * 60_000;

/// Share of the rate limit that the routine passes of all accounts use at most, even if they then fall
/// behind.
pub const VERIFICATION_LOAD_PERCENT: u64 = 10;

/// Time before a difference or an unreadable row that is verified again. The exchange may have listed a row
/// late, after the comparison before had agreed.
pub const VERIFY_AGAIN_MS: i64 = 120_000;

/// Number of passes in a row that fail before a row that cannot be read becomes a finding.
pub const UNREADABLE_ATTEMPTS: u32 = 4;

/// Age up to which the time of a doubt is read again each day, also after an operator has accepted that its
/// rows cannot be read.
pub const VERIFY_DOUBTS_MS: i64 = 7 * 86_400_000;

/// Time for which a stop is owed before the leader places a stand-in, so that the bot can place its own. It
/// doubles with each attempt, up to [`LIFTED_TIME_MAX`].
pub const STAND_IN_DELAY: Duration = Duration::from_secs(2);

/// Time between two surveys of what an account's positions need.
pub const SURVEY_INTERVAL: Duration = Duration::from_millis(500);

/// Time for which a part of a position has no stop order before it gets a safety stop. A bot that places its
/// own stops needs a turn or two of its loop.
pub const SAFETY_STOP_DELAY: Duration = Duration::from_secs(15);

/// Time after which a bot's view that differs from its position, or cannot be read, is a problem.
pub const VIEW_FAULT_DELAY: Duration = Duration::from_secs(30);

/// Time between two test orders while failed orders hold a circuit breaker open.
pub const TEST_ORDER_INTERVAL: Duration = Duration::from_secs(3);

/// Number of test orders that must be answered in a row to begin an early trial.
pub const TEST_ORDERS: u32 = 2;
