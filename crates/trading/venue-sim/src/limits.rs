//! All limits of the simulated exchange, with the reason for each value.
//!
//! Where Binance documents a limit, the value is the same. Tests change some of them with `POST /settings`.
//! The module that enforces a limit imports it. An excess request gets an error answer, an excess connection
//! is closed, and of excess rows the oldest are dropped.

use std::time::Duration;

/// Maximum number of accounts: the most that a desk can have.
pub const ACCOUNTS_MAX: usize = 256;

/// Symbols whose quotes the market maker replaces in one interval. With more symbols they take turns, so that
/// an idle exchange costs the same at any size.
pub const REQUOTED_SYMBOLS_MAX: usize = 8;

/// Maximum amount of a deposit or withdrawal: far more than a test needs, and small enough that sums of many
/// stay exact.
pub const DEPOSIT_MAX: u64 = 1_000_000_000_000;

/// Trades stored for each symbol, for `GET /api/v3/trades` and the average price: the largest `limit` of that
/// endpoint.
pub const TRADES_KEPT: usize = 1000;

/// Minutes with trades stored for each symbol, for candles: one week.
pub const CANDLES_KEPT: usize = 7 * 24 * 60;

/// Time before the start for which there are flat candles. Bots need a history for their indicators.
pub(crate) const CANDLES_BEFORE_START_MS: i64 = 30 * 24 * 3_600_000;

/// Period of the average price, as in Binance's filters.
pub const AVERAGE_MINUTES: i64 = 5;

/// Maximum price or quantity in a request. It is above the filters of every symbol, which apply before
/// anything is multiplied.
pub const AMOUNT_MAX: u64 = 1_000_000_000_000;

/// Request weight per address and minute, as at Binance.
pub const WEIGHT_PER_MINUTE: u32 = 6000;

/// Requests per address in five minutes, as at Binance. Successful orders have no weight, but they count
/// here.
pub const RAW_REQUESTS_PER_5_MINUTES: u32 = 300_000;

/// Unfilled orders per account in ten seconds, as at Binance.
pub const ORDERS_PER_10_SECONDS: u32 = 100;

/// Unfilled orders per account and day, as at Binance.
pub const ORDERS_PER_DAY: u32 = 200_000;

/// Open order lists per account and symbol, as at Binance.
pub const OPEN_LISTS_MAX: usize = 20;

/// Minimum `trailingDelta` in basis points, as in Binance's filters.
pub const TRAILING_DELTA_MIN: i64 = 10;

/// Maximum `trailingDelta` in basis points, as in Binance's filters.
pub const TRAILING_DELTA_MAX: i64 = 2000;

/// Futures request weight per address and minute, as at Binance.
pub const FUTURES_WEIGHT_PER_MINUTE: u32 = 2400;

/// Futures orders per account in ten seconds, as at Binance.
pub const FUTURES_ORDERS_PER_10_SECONDS: u32 = 300;

/// Futures orders per account and minute, as at Binance.
pub const FUTURES_ORDERS_PER_MINUTE: u32 = 1200;

/// Futures orders in one batch request.
pub const BATCH_MAX: usize = 5;

/// Pending algo orders per account, over all symbols, as at Binance.
pub const OPEN_ALGO_ORDERS_MAX: usize = 200;

/// Minimum `callbackRate` of a futures trailing stop in basis points: 0.1 %, as at Binance.
pub const CALLBACK_RATE_BPS_MIN: i64 = 10;

/// Maximum `callbackRate` in basis points: 20 %, as at Binance since 2026-10-23.
pub const CALLBACK_RATE_BPS_MAX: i64 = 2000;

/// `goodTillDate` must be more than this far in the future, as at Binance.
pub const GOOD_TILL_AHEAD_MS_MIN: i64 = 600_000;

/// `goodTillDate` must be before this time, the last second of the year 9999, as at Binance.
pub const GOOD_TILL_MS_MAX: i64 = 253_402_300_799_000;

/// One day.
const DAY_MS: i64 = 24 * 3600 * 1000;

/// Age at which futures queries no longer find a closed order without fills, as at Binance. It counts from
/// the creation.
pub const UNFILLED_ORDER_AGE_MS_MAX: i64 = 3 * DAY_MS;

/// Age at which futures queries no longer find a closed order, a trade or income: three months, as at
/// Binance.
pub const FUTURES_HISTORY_MS_MAX: i64 = 90 * DAY_MS;

/// Maximum and default time range of a futures listing, as at Binance.
pub const FUTURES_LISTED_MS_MAX: i64 = 7 * DAY_MS;

/// Default number of rows of income, as at Binance.
pub const INCOME_ROWS_DEFAULT: usize = 100;

/// Default number of forced orders in a listing, as at Binance.
pub const FORCED_ROWS_DEFAULT: usize = 50;

/// Maximum number of forced orders in a listing, as at Binance.
pub const FORCED_ROWS_MAX: usize = 100;

/// Maximum age and time range of the history of isolated margin, as at Binance.
pub const MARGIN_HISTORY_MS_MAX: i64 = 30 * DAY_MS;

/// Default number of rows of the funding history, as at Binance.
pub const FUNDING_ROWS_DEFAULT: usize = 200;

/// Interval of funding payments, as for most contracts at Binance. The first of a day is at midnight UTC.
pub const FUNDING_INTERVAL_MS: i64 = 8 * 3600 * 1000;

/// Maximum time by which one request ages the futures records: ten years, so that all times stay after 1970.
pub const AGEING_MS_MAX: i64 = 3650 * DAY_MS;

/// Interval of the futures streams that repeat a state, such as the mark price: the shortest that Binance has
/// for it.
pub const SNAPSHOT_INTERVAL_MS: i64 = 1000;

/// Maximum length of a client order id, as at Binance.
pub const CLIENT_ID_LENGTH_MAX: usize = 36;

/// Lifetime of a listen key that is not renewed, as at Binance.
pub const LISTEN_KEY_MS_MAX: i64 = 60 * 60 * 1000;

/// Maximum countdown: one day. Binance documents no maximum.
pub const COUNTDOWN_MS_MAX: i64 = 24 * 3600 * 1000;

/// Requests beyond the weight limit within a minute before the address is banned. Binance does not publish
/// its number.
pub const VIOLATIONS_BEFORE_BAN: u32 = 10;

/// Length of the first ban of an address. Each further ban takes twice as long.
pub const BAN_MS_MIN: i64 = 2 * 60 * 1000;

/// Maximum length of a ban.
pub const BAN_MS_MAX: i64 = 3 * 24 * 3600 * 1000;

/// Maximum `recvWindow`.
pub const RECEIVE_WINDOW_MS_MAX: u64 = 60_000;

/// Default `recvWindow`.
pub const RECEIVE_WINDOW_MS_DEFAULT: u64 = 5_000;

/// Maximum time that the timestamp of a request may be ahead of the exchange's clock.
pub const AHEAD_MS_MAX: i64 = 1_000;

/// Default number of rows in a listing. The maximum is [`ROWS_MAX`].
pub const ROWS_DEFAULT: usize = 500;
/// Maximum number of rows in a listing.
pub const ROWS_MAX: usize = 1000;

/// Default number of levels on each side of the book. The maximum is [`LEVELS_MAX`].
pub const LEVELS_DEFAULT: usize = 100;
/// Maximum number of levels on each side of the book.
pub const LEVELS_MAX: usize = 5000;

/// Maximum time between `startTime` and `endTime` of a listing.
pub const LISTED_MS_MAX: i64 = 24 * 3600 * 1000;

/// Maximum and default time range of the deposit and withdrawal histories, as at Binance.
pub const WALLET_HISTORY_MS_MAX: i64 = 90 * 24 * 3600 * 1000;

/// Maximum number of conversions in the dust log, as at Binance.
pub const DUST_ROWS_MAX: usize = 100;

/// Default time range of the history of transfers between wallets, as at Binance.
pub const TRANSFERS_LISTED_MS_DEFAULT: i64 = 7 * DAY_MS;

/// Age at which a transfer between wallets is no longer listed: six months, as at Binance.
pub const TRANSFER_AGE_MS_MAX: i64 = 180 * DAY_MS;

/// Default number of transfers on a page, as at Binance.
pub const TRANSFER_ROWS_DEFAULT: usize = 10;

/// Maximum number of transfers on a page, as at Binance.
pub const TRANSFER_ROWS_MAX: usize = 100;

/// Maximum time range of the history of Convert, as at Binance.
pub const CONVERTS_LISTED_MS_MAX: i64 = 30 * DAY_MS;

/// Default number of rows of the history of Convert, as at Binance. The maximum is [`ROWS_MAX`].
pub const CONVERT_ROWS_DEFAULT: usize = 100;

/// Maximum time range of the history of dividends, as at Binance.
pub const DIVIDENDS_LISTED_MS_MAX: i64 = 180 * DAY_MS;

/// Default number of dividends in a listing, as at Binance.
pub const DIVIDEND_ROWS_DEFAULT: usize = 20;

/// Maximum number of dividends in a listing, as at Binance.
pub const DIVIDEND_ROWS_MAX: usize = 500;

/// Maximum number of stored order requests, closed orders, lists, fills and wallet movements, each: seven
/// hours at ten a second, in some hundred megabytes. Beyond it the oldest are dropped, and the ledger reports
/// how many.
pub const HISTORY_ROWS_MAX: usize = 250_000;

/// Maximum number of pending faults.
pub const FAULTS_MAX: usize = 1000;

/// Maximum number of requests that the fault `engine_delay` holds back: a minute at a hundred a second.
/// Further ones are refused.
pub const LATE_REQUESTS_MAX: usize = 6000;

/// Maximum size of a request, over REST and WebSocket. The longest order takes some hundred bytes.
pub const BODY_BYTES_MAX: usize = 64 * 1024;

/// Maximum size of a request to the control API: a script of a thousand faults.
pub const CONTROL_BODY_BYTES_MAX: usize = 1024 * 1024;

/// Maximum size of a request's head. The longest query takes a kilobyte.
pub const HEADER_BYTES_MAX: usize = 16 * 1024;

/// Maximum number of open connections of each listener, and of WebSockets.
pub const CONNECTIONS_MAX: usize = 1024;

/// Maximum number of unanswered requests on a WebSocket connection. At this limit no further request is read.
pub const REQUESTS_IN_FLIGHT_MAX: usize = 64;

/// Maximum number of outgoing frames queued for a WebSocket connection. A connection beyond it is closed.
pub const FRAMES_WAITING_MAX: usize = 4096;

/// Timeout for the head of the next request on an open connection. The connection is then closed.
pub const HEAD_TIMEOUT: Duration = Duration::from_secs(60);

/// Interval at which the exchange advances its clock without a request: the maximum extra delay of a delayed
/// event.
pub const TICK: Duration = Duration::from_millis(50);

/// Maximum age of a WebSocket connection, as at Binance.
pub const CONNECTION_AGE_MAX: Duration = Duration::from_secs(24 * 3600);

/// Request weight of a connection to the WebSocket API.
pub const CONNECTION_WEIGHT: u32 = 2;

/// Request weight of a connection to the WebSocket API of futures, as at Binance.
pub const FUTURES_CONNECTION_WEIGHT: u32 = 5;

/// Interval of pings on a WebSocket connection, as at Binance.
pub const PING_INTERVAL: Duration = Duration::from_secs(20);

/// Timeout of a ping on a WebSocket connection, as at Binance. The connection is then closed.
pub const PONG_TIMEOUT_MS: u32 = 60_000;

/// Interval of pings on a futures stream, as at Binance.
pub const FUTURES_PING_INTERVAL: Duration = Duration::from_secs(3 * 60);

/// Timeout of a ping on a futures stream, as at Binance.
pub const FUTURES_PONG_TIMEOUT: Duration = Duration::from_secs(10 * 60);

/// Minimum for the setting `pong_timeout_ms`. With less, a busy machine would close clients that do answer.
pub const PONG_TIMEOUT_MS_MIN: u32 = 100;

/// Ids that a journal reserves for the market maker. It uses some hundred a second, and the journal writes a
/// line only when they are used up. After a restart, new ids follow the reserved ones.
pub const IDS_RESERVED: u64 = 100_000;

/// Orders or trades in one line of a rewritten journal: half a megabyte.
pub const JOURNAL_ROWS_PER_LINE: usize = 1000;

/// Minimum size at which a journal is rewritten; it must also have doubled since the last rewrite. Rewrites
/// are then rare enough to be cheap, and frequent enough that a start is quick.
pub const JOURNAL_BYTES_MIN: usize = 64 * 1024 * 1024;
