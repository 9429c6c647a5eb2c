//! Limits of the desk, its order store, its risk rules and its circuit breakers.

/// Maximum number of venues, accounts and strategies of a desk: about a hundred times what one desk has. All
/// nodes hold them in memory.
pub const VENUES_MAX: usize = 16;
pub const ACCOUNTS_MAX: usize = 256;
pub const STRATEGIES_MAX: usize = 1024;

/// Maximum number of symbols of all venues together. The largest venue lists some 1,500, and a desk trades
/// few of them. At some 200 bytes each, the configuration still fits one command.
pub const INSTRUMENTS_MAX: usize = 2048;

/// Maximum number of limits for single symbols, of all accounts and strategies together, for the same reason.
pub const SYMBOL_LIMITS_MAX: usize = 2048;

/// Maximum number of accounts and symbols listed by strategies, together, for the same reason.
pub const PERMISSIONS_MAX: usize = 8192;

/// Maximum number of problems reported for a configuration. They are sent in one answer, with at most 2 KiB
/// each.
pub const PROBLEMS_MAX: usize = 50;

/// Maximum number of traders with a kill switch, and of traders with a mode. No desk stops so many traders
/// one by one, and the kill switch for all is never refused.
pub const TRADER_SWITCHES_MAX: usize = 256;

/// The same limit for venues, accounts, strategies and symbols, and for circuit breakers: the maximum number
/// of them in one configuration. Only switches of removed names can fill it.
pub const OTHER_SWITCHES_MAX: usize = VENUES_MAX + ACCOUNTS_MAX + STRATEGIES_MAX + INSTRUMENTS_MAX;

/// Maximum length of the actor and of the reason stored with a switch, in bytes. The audit history has the
/// full texts.
pub const NOTE_TEXT_BYTES_MAX: usize = 256;

/// Time after its authorisation in which an order can reach the venue: default and maximum. The default is
/// long for a network, and short for a failover, which has to wait for its end. Venues accept nothing longer
/// than the maximum.
pub const WINDOW_MS_DEFAULT: u64 = 2_000;
pub const WINDOW_MS_MAX: u64 = 60_000;

/// Maximum price collar, in basis points: up to eleven times the reference price. A wider one protects from
/// nothing.
pub const PRICE_COLLAR_BPS_MAX: u32 = 100_000;

/// Minimum and maximum number of messages in a message rate. A replacement is two messages and must be
/// possible. The maximum is more than a cluster commits in a second.
pub const MESSAGE_RATE_COUNT_MIN: u32 = 2;
pub const MESSAGE_RATE_COUNT_MAX: u32 = 1_000_000;

/// Maximum period of a message rate: a day, as venues use it.
pub const MESSAGE_RATE_MS_MAX: u64 = 24 * 60 * 60 * 1000;

/// Maximum window for duplicate orders. The first order is still in memory for so long.
pub const DUPLICATE_WINDOW_MS_MAX: u64 = 60 * 60 * 1000;

/// Maximum age of the timestamp in the key of a new order: two days. The tombstone of a key is kept longer,
/// so that no key can be used twice.
pub const KEY_AGE_MS_MAX: i64 = 2 * 24 * 60 * 60 * 1000;

/// Maximum time by which a fill can be ahead of the leader's clock and still count as newer than the venue's
/// price.
pub const TRADE_AHEAD_MS_MAX: i64 = 60 * 1000;

/// Age from which a market price is reported as outdated. The elected node records one at least twice as
/// often.
pub const MARKET_PRICE_AGE_MS_MAX: u64 = 10 * 60 * 1000;

/// Change of a market price after which it is recorded again for limits on notionals, in basis points. This
/// is also the error of these limits.
pub const NOTIONAL_TOLERANCE_BPS: u32 = 100;

/// Maximum time by which the timestamp in an order's key can be in the future. The tombstone of a later one
/// would be kept too long.
pub const KEY_AHEAD_MS_MAX: i64 = 5 * 60 * 1000;

/// Maximum offset of the trading day from UTC, in minutes, in both directions: less than a day.
pub const DAY_OFFSET_MINUTES_MAX: i32 = 24 * 60 - 1;

/// Time for which the tombstone of a key with a timestamp is kept, in log time, which never runs faster than
/// a wall clock. The key cannot be used again unless the wall clock is set back by more than a day.
pub const TOMBSTONE_MS: u64 = 3 * 24 * 60 * 60 * 1000;

/// Maximum number of tombstones, each of which counts as 400 bytes. Beyond it the keys with the oldest
/// timestamps are evicted; other keys are never removed. Below the feature level
/// [`KEY_EVICTION`](crate::level::KEY_EVICTION) it limits orders and tombstones together.
pub const TOMBSTONES_MAX: usize = 1 << 20;

/// Time for which a settled order stays in memory, in log time, so that queries for the orders of the day
/// need no disk.
pub const SETTLED_MS: u64 = 24 * 60 * 60 * 1000;

/// Maximum number of orders in memory.
pub const ORDERS_MAX: usize = 200_000;

/// Maximum number of settled orders in memory. Beyond it, the oldest are archived before their day is over.
pub const SETTLED_ORDERS_MAX: usize = 100_000;

/// Maximum number of orders archived with one log entry, so that they do not stall `apply`. Orders beyond
/// [`SETTLED_ORDERS_MAX`] have this limit for each command, which is more than a command can add.
pub const ARCHIVED_PER_ENTRY_MAX: usize = 64;

/// Maximum number of archived orders of which the state records that they may have been held at a restore.
/// Bots hold a few orders each, and only while trading is stopped.
pub const ARCHIVED_HOLDS_MAX: usize = 1024;

/// Maximum number of archived external orders with fills whose ids the state keeps. Beyond it the oldest is
/// evicted, and no unknown external order of its symbol is booked that is as old.
pub const ARCHIVED_EXTERNAL_MAX: usize = 4096;

/// Maximum difference between the times that a venue reports for the end of one order, as in an event and in
/// a query. They differ by milliseconds, and an exchange that is reset takes longer to use an id again.
pub const TRADE_TIME_SKEW_MS_MAX: i64 = 10_000;

/// Maximum number of expired holds processed with one command, for the same reason. If there are more, the
/// leader commits another tick.
pub const HOLDS_ENDED_PER_COMMAND_MAX: usize = 256;

/// Maximum time for which an order can be held.
pub const HOLD_MS_MAX: u64 = 60 * 60 * 1000;

/// Maximum length of the details of a block: an exchange's error message and its context.
pub const BLOCK_DETAIL_BYTES_MAX: usize = 256;

/// Maximum number of assets whose balance an account keeps: twice the symbols of the largest desk. A symbol
/// whose base asset has no room is read at each take-over.
pub const BALANCE_ASSETS_MAX: usize = 2 * INSTRUMENTS_MAX;

/// Number of deposits and withdrawals that an account lists. Older ones stay in its sums.
pub const TRANSFERS_KEPT: usize = 100;

/// Unit to which a venue rounds the quote amount of a fill: Binance's balances have eight decimal places.
pub const BALANCE_UNIT: crate::Decimal = crate::Decimal::unit(8);

/// Maximum number of assets in which a position sums fees. Exchanges use three; bots can report any.
pub const FEE_ASSETS_MAX: usize = 8;

/// Movement of a price, in basis points, after which it is recorded again for a symbol with a position.
pub const POSITION_TOLERANCE_BPS: u32 = 10;

/// Range of `cancel_after_lease_loss_ms`. The leader looks at leases four times a second.
pub const LEASE_LOSS_MS_MIN: u64 = 1_000;
pub const LEASE_LOSS_MS_MAX: u64 = 24 * 60 * 60 * 1000;

/// Greatest share by which an exit can exceed its position for fees, in basis points: a hundred times the
/// usual fee, so that a bot can sell what it has bought, and the fees of years cannot reverse a position.
/// Unassigned trades up to the same share cost a position none of its stops.
pub const EXIT_EXCESS_BPS_MAX: u64 = 1_000;

/// Least distance from the market at which a stop passes a kill switch, in basis points. A nearer one would
/// be a sale in disguise.
pub const ADMITTED_STOP_DISTANCE_BPS_MIN: u64 = 50;

/// Exits that a strategy with `protect_positions` can send beyond `message_rate` in one window: four at once,
/// then one a second.
pub const EXIT_ALLOWANCE_ORDERS: u32 = 6;

/// Window of that allowance. It is enough to trail a stop, and too little to use up the exchange's own limit.
pub const EXIT_ALLOWANCE_WINDOW_MS: u64 = 3_000;

/// Time without cover after which a position with `stop_required` is a problem. A bot needs a loop or two to
/// place its stop.
pub const UNCOVERED_MS_MAX: u64 = 30_000;

/// Time for which the exits of a position must keep failing to be a problem: longer than a failover, shorter
/// than a bot's loop.
pub const EXITS_FAILING_MS_MAX: u64 = 4_000;

/// Time after the last failed exit at which that problem ends, because the bot has stopped trying.
pub const FAILED_EXITS_SHOWN_MS: u64 = 30_000;

/// Greatest number of open orders that the refusal of an exit names.
pub const ADVISED_ORDERS_MAX: usize = 3;

/// Greatest distance of a price that a bot reports from the exchange's price, in basis points. Markets do not
/// move by half between two queries; a slip of the decimal point does.
pub const REPORTED_PRICE_BPS_MAX: u32 = 5_000;

/// Greatest rebate, and greatest fee in the base asset, that an untrusted bot can report, in basis points of
/// the fill. A greater one is a mistake in the asset or the amount, and would loosen a limit.
pub const REPORTED_FEE_BPS_MAX: u64 = 1_000;

/// Time for which a reported price that was not used stays a problem: long enough for an alert to fire and be
/// read.
pub const IGNORED_PRICE_SHOWN_MS: u64 = 15 * 60 * 1000;

/// Time by which the trading day can be ahead of a node's clock without being a problem, because clocks
/// differ at midnight.
pub const DAY_AHEAD_MS_MAX: i64 = 5 * 60 * 1000;

/// Maximum number of unsettled orders that one strategy can add to a full store; entries can use half of it.
/// With the most strategies, that is 131,072 orders beyond [`ORDERS_MAX`].
pub const RESERVED_ORDERS_MAX: u64 = 128;

/// Maximum number of keys without a timestamp that one strategy can add to a full key store; entries can use
/// half of it. With the most strategies, that is a quarter of [`TOMBSTONES_MAX`].
pub const RESERVED_KEYS_MAX: u64 = 256;

/// Earliest usable time of a fill: September 2001. A smaller number is in seconds.
pub const TRADE_MS_MIN: i64 = 1_000_000_000_000;

/// Memory of a reason in a stored answer.
pub const REASON_BYTES: usize = 96;

/// Maximum size of the answer to an order command in a transaction: all reasons of all scopes, some 50. A
/// transaction has room for twenty such answers.
pub const ORDER_ANSWER_BYTES_MAX: usize = 60 * REASON_BYTES;

/// Maximum size of the answer to a report: all faults that a report can have.
pub const REPORT_ANSWER_BYTES_MAX: usize = 8 * REASON_BYTES;

/// Size that a trading record counts for in a command: at least its encoded size without the name of its
/// lease and without lists of names, which are counted separately.
pub const RECORD_BYTES: usize = 320;

/// Size that an instrument counts for besides its names and numbers: their framing, and its order types.
pub const INSTRUMENT_BYTES: usize = 40;

/// The circuit breaker of a venue opens when this percentage of its calls has failed within the window, if
/// there were at least this many calls; or after this many failures in a row, for a desk that trades little.
pub const BREAKER_FAILED_PERCENT: u32 = 50;
pub const BREAKER_WINDOW_MS: u64 = 30_000;
pub const BREAKER_CALLS_MIN: u32 = 10;
pub const BREAKER_FAILURES_IN_A_ROW: u32 = 5;

/// Pause of an open circuit breaker: the first one, and the maximum. The pause doubles each time until the
/// venue has worked for [`BREAKER_RECOVERY_MS`].
pub const BREAKER_PAUSE_MS: u64 = 30_000;
pub const BREAKER_PAUSE_MS_MAX: u64 = 300_000;
pub const BREAKER_RECOVERY_MS: u64 = 600_000;

/// Least time between two early trials in one pause of a breaker. The test orders take 6 s more, so a bot can
/// move its stop within 15 s after the exchange has recovered.
pub const EARLY_TRIAL_INTERVAL_MS: u64 = 8_000;

/// First pause of a direct account's breaker. It is shorter, because no test order can end it early.
pub const DIRECT_BREAKER_PAUSE_MS: u64 = 10_000;

/// Time for which a venue must answer without a failure to end an outage. A failed query is retried twice
/// within it.
pub const BREAKER_STABLE_MS: u64 = 10_000;

/// Number of orders that a half-open circuit breaker lets through. It closes when all of them are answered,
/// or when none has failed for [`TRIAL_MS_MAX`].
pub const TRIAL_ORDERS: u32 = 3;
pub const TRIAL_MS_MAX: u64 = 60_000;

/// Time after the last trial order at which a breaker that is still half-open allows new ones. An order is
/// answered or has failed by then, so one of them was not sent, or was answered to another leader.
pub const TRIAL_ANSWER_MS_MAX: u64 = 12_000;

/// Maximum number of unresolved orders that the status of an account counts. More of them are the same
/// problem.
pub const UNRESOLVED_COUNT_MAX: usize = 1_000;

/// Time after the report of a filled quantity in which its missing trades are no problem yet.
pub const TRADES_WAIT_MS: u64 = 2_000;

/// Time after which a stop that the cluster has canceled for a sale counts as lost, if its position remains.
/// A sale takes a fraction of it, and the problem must show within 10 s.
pub const LIFTED_MS_MAX: u64 = 5_000;

/// Time after which a stop that its bot has canceled counts as lost, if the venue has not shown the order
/// that was to follow it. The problem must show within 10 s.
pub const SUCCESSOR_MS_MAX: u64 = 5_000;

/// Time after which a stop that the cluster owes counts as lost, if the venue has not shown its stand-in.
pub const OWED_MS_MAX: u64 = 5_000;

/// Time after a bot's cancel of a stop in which no stand-in is due, because most bots send their next order
/// at once.
pub const STAND_IN_WAIT_MS: u64 = 1_000;

/// Maximum number of stand-in stops of one position. Binance allows five stops in a Spot symbol, and the bot
/// needs two while it moves its own. A part that needs a further one is the problem `stop_lost`.
pub const STAND_INS_MAX: usize = 3;

/// Distance of a safety stop beyond its bot's price without leverage, in basis points. A bot that lives sells
/// before the market has moved so far. It is divided by the leverage, but no further than to the minimum.
pub const SAFETY_MARGIN_BPS: u64 = 200;
pub const SAFETY_MARGIN_BPS_MIN: u64 = 50;

/// Least distance of a safety stop before the liquidation price, in basis points. The stop follows the last
/// price, and the liquidation the mark price.
pub const SAFETY_LIQUIDATION_BPS: u64 = 25;

/// Change of its price for which a safety stop is not moved, in basis points. A liquidation price drifts.
pub const SAFETY_TOLERANCE_BPS: u64 = 10;

/// Time before a safety stop follows its bot's price towards the market. Each move costs the account an
/// order.
pub const SAFETY_FOLLOW_MS: u64 = 60_000;

/// Maximum of `safety_stop_bps`.
pub const SAFETY_STOP_BPS_MAX: u32 = 8_000;

/// Loss from the entry price beyond which a bot's price means that it wants no stop, in basis points.
pub const VIEW_DISTANCE_BPS_MAX: u64 = 8_000;

/// Time for which a view also holds for a later bot that has stated none.
pub const VIEW_RESTATED_MS_MAX: u64 = 120_000;

/// Number of recently changed orders that are searched for the purchases after a sale by hand. Any other
/// purchase counts as one from before it.
pub const ORDERS_AFTER_SALE_BY_HAND_MAX: usize = 1000;

/// Number of recently changed orders that are searched for a stop that was booked before an earlier entry.
pub const ORDERS_BEFORE_LATE_ENTRY_MAX: usize = 1000;

/// Number of the newest orders in which a key without a timestamp is compared with the restored ones. A bot
/// repeats its open requests when it starts, and so before the desk has placed that many.
pub const ORDERS_AFTER_RESTORE_MAX: usize = 2000;
