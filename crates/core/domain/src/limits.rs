//! All limits of the replicated state, each with its reason. They are constants, because `apply` must refuse
//! the same command on every node: limits from a node's own configuration would make the nodes diverge.

/// Number of databases that Redis clients can select. 16 is the default of Redis, which clients assume.
pub const DATABASES: u8 = 16;

/// Maximum length of a key, in bytes. Lock names are short; with the 512 MiB of Redis, one key could fill a
/// snapshot block.
pub const KEY_BYTES_MAX: usize = 1024;

/// Maximum size of a value, in bytes, including [`ELEMENT_BYTES`] for each element of a collection. The value
/// of a lock is a name or a UUID; 64 KiB leaves room for a small document.
pub const VALUE_BYTES_MAX: usize = 64 * 1024;

/// Size that an element of a collection counts for in addition to its bytes: half of its overhead in memory,
/// and more than its overhead in a snapshot. The limit [`VALUE_BYTES_MAX`] applies to the whole value,
/// because a value is one row and each change copies and hashes all of it. A value therefore has at most
/// 2,048 elements.
pub const ELEMENT_BYTES: usize = 32;

/// Maximum length of a channel name, in bytes. The same as for keys, because channels are often named after
/// keys.
pub const CHANNEL_BYTES_MAX: usize = KEY_BYTES_MAX;

/// Maximum size of a published message, in bytes. The same as for values, because messages often contain one.
pub const MESSAGE_BYTES_MAX: usize = VALUE_BYTES_MAX;

/// Maximum number of keys in all databases together: the working set of a lease server, held in memory on
/// each node.
pub const KEYS_MAX: usize = 100_000;

/// Maximum number of keys in one command (`DEL`, `MSET`), so that one command cannot stall `apply`.
pub const KEYS_PER_COMMAND_MAX: usize = 1024;

/// Maximum number of actions in a transaction: the same as that of commands in a log entry. Clients send
/// their housekeeping in one pipeline.
pub const TRANSACTION_ACTIONS_MAX: usize = 2048;

/// The same limit below the feature level [`LONG_TRANSACTIONS`](crate::level::LONG_TRANSACTIONS).
pub const TRANSACTION_ACTIONS_MAX_BEFORE: usize = 1024;

/// Maximum number of guards in a transaction, so that it cannot stall `apply`.
pub const TRANSACTION_GUARDS_MAX: usize = 1024;

/// Maximum total size of a transaction's answers. They are stored as one row, which must fit a snapshot
/// block, and are sent in one message.
pub const TRANSACTION_ANSWER_BYTES_MAX: usize = 128 * 1024;

/// Number of buckets that record when a key was last removed. Example: at 10,000 removals a second and 2 ms
/// between a read and its transaction, the guard of an absent key fails without reason in 2 of 100 cases.
pub const TRACE_BUCKETS: u16 = 1024;

/// Memory of an answer in a transaction, without the value or holder in it.
pub const INNER_ANSWER_BYTES: usize = 64;

/// Maximum size of a loaded script, in bytes: that of the script engine. The longest script of a job queue
/// has some 30 KiB.
pub const SCRIPT_BYTES_MAX: usize = 64 * 1024;

/// Maximum number of loaded scripts, and their total size. All programs of a desk together load some hundred
/// scripts of 1 KiB. A client that creates a new script for each request reaches the limit instead of filling
/// the memory of three nodes for good.
pub const SCRIPTS_MAX: usize = 4096;
pub const SCRIPTS_BYTES_MAX: usize = 16 * 1024 * 1024;

/// Maximum TTL: about 34 years, far below the range of `LogTime` (584 years).
pub const TTL_MS_MAX: i64 = 1 << 40;

/// Time for which the outcome of a client's command is kept. A client can retry for 30 s after its first
/// attempt, and a retry can wait 10 s until it is applied.
pub const CLIENT_OUTCOME_MS: u64 = 40_000;

/// Number of commands on kill switches, modes and breakers whose outcomes do not expire, so that a copy never
/// runs again. A desk that gives ten a day has those of a year. As many take-overs of leases are kept.
pub const LASTING_OUTCOMES_MAX: usize = 4096;

/// Number of scopes whose last release of a kill switch is kept. An older one counts as a release of all
/// scopes.
pub const RELEASED_SCOPES_MAX: usize = 256;

/// Maximum time between the arrival of a command at a node and its application.
pub const VALID_MS: u64 = 10_000;

/// Maximum number of outcomes in the deduplication table. If it is full, new commands are refused as overload
/// before they are proposed: dropping an outcome early could run a command twice.
pub const OUTCOMES_MAX: usize = 1 << 20;

/// Additional outcomes reserved for commands that stop trading: a kill switch works under any load.
pub const OUTCOMES_RESERVED: usize = 256;

/// Memory of an outcome without the value or holder in it, as measured by `examples/bounds.rs`.
pub const OUTCOME_BYTES: usize = 224;

/// Estimated memory of a key without its name and value, of an order with one fill, and of a tombstone.
pub const KEY_ROW_BYTES: usize = 400;
pub const ORDER_ROW_BYTES: usize = 3500;
pub const TOMBSTONE_BYTES: usize = 400;

/// Maximum total size of the outcomes: the maximum number of them with 32 MiB of values. Without this limit
/// they could take 64 GiB, because an answer can contain a whole value.
pub const OUTCOMES_BYTES_MAX: usize = 256 * 1024 * 1024;

/// Maximum length of a reason or another text in a command, in bytes.
pub const TEXT_BYTES_MAX: usize = 4096;

/// Number of leader changes that are kept for `tenure history`.
pub const TENURES_MAX: usize = 1000;

/// Number of outages that are kept. The time before the oldest one is unknown. They fit into one row of the
/// state store.
pub const OUTAGES_MAX: usize = 1000;

/// Number of past stops of trading that are kept for one account, and for all accounts together. The records
/// of an account begin after its last dropped stop.
pub const STOPS_PER_ACCOUNT_MAX: usize = 1000;
pub const STOPS_MAX: usize = 16_384;

/// Times without a working bot that the cluster keeps for each strategy, and for all. A strategy's records
/// then begin after its last dropped one.
pub const BOT_GAPS_PER_STRATEGY_MAX: usize = 200;
pub const BOT_GAPS_MAX: usize = 16_384;

/// Time for which a successor must work before it fails. Otherwise it has not taken over.
pub const BOT_WORK_MS_MIN: u64 = 1000;

/// Number of symbols of an account whose stops are recorded at the same time. Others are recorded when these
/// have opened.
pub const STOPPED_SYMBOLS_MAX: usize = 16;

/// Precision of the start and the end of a stop: the accounts are examined at most once in this time.
pub const STOP_PRECISION_MS: u64 = 100;

/// Time after a hand-over for which a closed account counts as a planned stop. Orders wait for about that
/// long; later ones are refused.
pub const PLANNED_HAND_OVER_MS_MAX: u64 = 2000;

/// Time for which the records of a removed account are kept, while there is room.
pub const REMOVED_ACCOUNT_STOPS_MS: u64 = 90 * 86_400_000;

/// Longest time by which a stop begins before the leader has noticed it. An order waits 11 s for its answer.
pub const STOP_BACKDATED_MS_MAX: u64 = 15_000;

/// Time for which valid orders must fail in a row, and their least number, until that is a stop. Fewer can be
/// bad luck.
pub const ORDERS_FAILING_MS: u64 = 10_000;
pub const ORDERS_FAILING_MIN: u64 = 3;

/// Time after which failed orders are forgotten if no further one fails. It outlasts the pause of a bot that
/// tries once a minute.
pub const FAILURES_KEPT_MS: u64 = 90_000;

/// Number of pairs of a symbol and an order type whose failures an account counts apart. Others count only
/// for the whole account.
pub const FAILING_KINDS_MAX: usize = 16;

/// Number of standbys that are listed for one lease.
pub const STANDBYS_PER_LEASE_MAX: u32 = 16;

/// Number of voters from which a cluster tolerates the failure of one.
pub const TOLERANT_VOTERS_MIN: usize = 3;

/// Longest pause between two log entries that is no outage: while a key has an expiry, and otherwise. Each is
/// 800 ms more than the leader's interval between ticks, so that a slow commit does not count.
pub const PAUSE_MS_MAX: u64 = 1000;
pub const IDLE_PAUSE_MS_MAX: u64 = 1800;

/// The same two limits right after a lost quorum. A leader timestamps entries before it can commit them
/// again, so the outage ends only when they follow at the pace of its ticks.
pub const RESUMED_PAUSE_MS_MAX: u64 = 300;
pub const RESUMED_IDLE_PAUSE_MS_MAX: u64 = 1100;

/// Longest time from a leader's last heartbeat to the candidacy of its successor, if that has a majority.
/// With the profile `robust`, Raft's own timer needs up to 3.2 s.
pub const FAILOVER_MS_MAX: u64 = 3500;

/// Largest difference between two wall clocks that counts as drift. A larger one is a step, and the skipped
/// time is unknown.
pub const CLOCK_STEP_MS: u64 = 1000;

/// Maximum length of the summary of a backup or a drill, in bytes.
pub const JOB_SUMMARY_BYTES_MAX: usize = 1024;

/// Maximum number of changed rows recorded for one table until they are taken. Beyond it, copying the whole
/// state is less work. The limit also bounds the memory under constant load.
pub const TOUCHED_ROWS_MAX: usize = 1 << 16;

/// Maximum number of records in a history file. The file is sealed at this limit or at
/// [`HISTORY_BYTES_PER_FILE`], whichever comes first.
pub const HISTORY_RECORDS_PER_FILE: usize = 4096;

/// Size of the records in a history file, in bytes, at which the file is sealed. The last record can exceed
/// it. It counts their memory, and is enough for [`HISTORY_RECORDS_PER_FILE`] orders without fills.
pub const HISTORY_BYTES_PER_FILE: usize = 8 * 1024 * 1024;

/// The same limit below the feature level [`BOUNDED_HISTORY`](crate::level::BOUNDED_HISTORY).
pub const HISTORY_BYTES_PER_FILE_BEFORE: usize = 1024 * 1024;

/// Number of sealed history files that the state lists, from the same level on. The hash chain covers the
/// older ones.
pub const HISTORY_FILES_LISTED_MAX: usize = 16;

/// Maximum size of a record in the open history file. A larger one, such as an order with some hundred fills,
/// seals its file at once: records of the open file are stored as rows, and the store accepts rows of 68 KiB.
pub const HISTORY_TAIL_RECORD_BYTES_MAX: usize = 48 * 1024;

/// Maximum number of digits of a quantity or price, and of its decimal places. Blockchains use 18 decimal
/// places. A sum has 28 digits, so that 10^8 of the largest numbers can be added before the last digits are
/// rounded.
pub const DECIMAL_DIGITS_MAX: usize = 20;
pub const DECIMAL_SCALE_MAX: usize = 18;

/// Maximum length of the name of a venue, account, strategy, symbol or order, in bytes. The longest symbols
/// and trade ids of venues have some 40.
pub const NAME_BYTES_MAX: usize = 64;

/// Maximum length of a text from a venue, in bytes: a code, a message, the reason of an expiry. Longer texts
/// are truncated, because a report must never fail.
pub const REPORT_TEXT_BYTES_MAX: usize = 256;

/// Maximum number of trades in one report. A venue's answer with more trades is split into several reports.
pub const TRADES_PER_REPORT_MAX: usize = 128;

/// Maximum number of fills kept for an order. A large order that rests for a day makes some thousand, and
/// 10,000 with the longest names still fit the 4 MiB that gRPC clients accept. An order with more is
/// quarantined, and only their quantity is kept.
pub const FILLS_PER_ORDER_MAX: usize = 10_000;

/// The same limit below the feature level [`MANY_FILLS`](crate::level::MANY_FILLS).
pub const FILLS_PER_ORDER_MAX_BEFORE: usize = 1024;

/// Time after its window in which an order that the cluster sent can still appear at the venue: 10 s in the
/// matching engine, 10 s of read lag, and 2 s for a second query. An operator cannot declare the order absent
/// earlier.
pub const ABSENCE_DELAY_MS: u64 = 22_000;

/// Maximum number of venue order ids kept for one order. A second one is already a contradiction; some more
/// help to resolve it.
pub const VENUE_ORDER_IDS_MAX: usize = 8;

/// Maximum number of cancels kept for an order; older ones are dropped. A further cancel is never refused,
/// because it reduces risk.
pub const CANCELS_PER_ORDER_MAX: usize = 16;

/// Memory of an order without its texts, options, fills and cancels: a dozen shared texts of the intent, two
/// sets of evidence, and entries in maps. It decides where history files are sealed, and must therefore not
/// change while nodes of two builds run.
pub const ORDER_BYTES: usize = 1536;

/// Memory of a fill without its texts: its row, a map that is two thirds full, and the headers of three
/// shared texts.
pub const FILL_BYTES: usize = 320;

/// Memory of a cancel without its texts: the authorisation and an entry in both sets of evidence.
pub const CANCEL_BYTES: usize = 256;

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

/// Maximum number of tombstones, of some 400 bytes each. Beyond it the keys with the oldest timestamps are
/// evicted; other keys are never removed. Below the feature level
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

/// Maximum number of users and of access tokens: some hundred times what a desk has. All nodes hold them in
/// memory.
pub const USERS_MAX: usize = 1024;
pub const ACCESS_TOKENS_MAX: usize = 4096;

/// Maximum total size of users, their permissions and their tokens. They are written as one row at each
/// change, and its parts must be fewer than the store deletes (`wire/src/long_rows.rs`).
pub const ACCESS_BYTES_MAX: usize = 2 * 1024 * 1024;

/// Maximum number of lease prefixes and of accounts of one user, and maximum length of a prefix in bytes.
pub const USER_LEASE_PREFIXES_MAX: usize = 64;
pub const USER_ACCOUNTS_MAX: usize = ACCOUNTS_MAX;
pub const LEASE_PREFIX_BYTES_MAX: usize = 256;

/// Maximum length of a password hash in bytes. One of argon2id with a salt of 16 bytes has 97.
pub const PASSWORD_HASH_BYTES_MAX: usize = 256;

/// Greatest leverage in a desk file. Binance offers up to 150, and refuses more than a symbol allows.
pub const LEVERAGE_MAX: u32 = 200;

/// Shortest countdown of a futures account. It is renewed [`COUNTDOWN_RENEWALS`] times in its span, so at
/// least 45 s are left when a leader fails, and a failover cancels nothing.
pub const COUNTDOWN_MS_MIN: u64 = 60_000;

/// Longest countdown: one day.
pub const COUNTDOWN_MS_MAX: u64 = 24 * 60 * 60 * 1000;

/// Renewals of a symbol's countdown in its span.
pub const COUNTDOWN_RENEWALS: u64 = 4;

/// Renewals of all countdowns at one venue in a minute. Each weighs 10 at Binance, so these take a quarter of
/// its 2,400.
pub const COUNTDOWN_RENEWALS_PER_MINUTE_MAX: u64 = 60;

/// Distance between the mark price and the liquidation price below which a position is a problem, unless the
/// desk sets another.
pub const LIQUIDATION_DISTANCE_BPS_DEFAULT: u32 = 500;

/// Greatest such distance: the whole price.
pub const LIQUIDATION_DISTANCE_BPS_MAX: u32 = 10_000;

/// Rows of income that an account remembers, so that none counts twice. One round of funding has a row for
/// each position: two for each instrument at most.
pub const INCOME_KEPT: usize = 2 * INSTRUMENTS_MAX;

/// Time for which a stop that has failed at its trigger is a problem, even if it protected no position.
pub const FAILED_STOP_SHOWN_MS: u64 = 15 * 60 * 1000;

/// Rounds of closing orders for one position. The remainder is reported as a residual position.
pub const FLATTEN_ROUNDS_MAX: u32 = 5;

/// Attempts to place a stop again that a flatten has canceled. With their backoff they outlast a fault of ten
/// minutes.
pub const REINSTATEMENTS_MAX: u32 = 50;

/// Length of a key in the state of a lease.
pub const STATE_KEY_BYTES_MAX: usize = 512;

/// Size of a value in the state of a lease. A file is stored as many values.
pub const STATE_VALUE_BYTES_MAX: usize = 64 * 1024;

/// Size for which a smaller value counts, with its key. That limits the number of values, which each snapshot
/// copies.
pub const STATE_VALUE_BYTES_MIN: usize = 2 * 1024;

/// Size of the keys and values of one change, and their number. A renewal or an order waits for at most a few
/// such changes.
pub const STATE_CHANGE_BYTES_MAX: usize = 256 * 1024;
pub const STATE_CHANGE_KEYS_MAX: usize = 1024;

/// Size of the state of one lease. Its files can take 64 MiB, and need twice that while a new version
/// replaces the old one.
pub const LEASE_STATE_BYTES_MAX: usize = 144 * 1024 * 1024;

/// Size of the state of all leases. Every node keeps it in memory. `status` warns from 80 % on.
pub const ALL_STATE_BYTES_MAX: usize = 256 * 1024 * 1024;

/// Size by which the state of exits can exceed both limits, so that a full state traps no position.
pub const EXIT_STATE_BYTES_MAX: usize = 16 * 1024 * 1024;

/// Orders of one grant that the cluster remembers as unsaved. Beyond that the oldest can no longer become
/// unclaimed.
pub const UNSAVED_ORDERS_MAX: usize = 256;

/// The same for all grants, with the unclaimed orders. The newest one of each position stays beyond that.
pub const ALL_UNSAVED_ORDERS_MAX: usize = 4096;

/// Time without a holder after which a strategy with `standbys_min` lacks its bot. A take-over must be
/// faster.
pub const BOT_MISSING_MS: u64 = 30_000;

/// So many failed or expired grants within this time are a crash loop. It ends after the same time without
/// another one.
pub const CRASH_LOOP_FAILURES: usize = 3;
pub const CRASH_LOOP_WINDOW_MS: u64 = 5 * 60 * 1000;

/// Age of a grant that ends a crash loop.
pub const STEADY_GRANT_MS: u64 = 60_000;
