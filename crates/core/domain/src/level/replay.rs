//! The rules that every served level has. Their other branches in `apply` remain only to replay old logs and
//! backups, and must never change. No other crate of the product needs these constants.

use super::FeatureLevel;

/// From this level on, an account whose mode changes must be reconciled again.
pub const MODE_CLOSES_ACCOUNT: FeatureLevel = FeatureLevel(4);

/// From this level on, an order that the venue shows is not absent, even after a proof of its absence.
pub const SHOWN_IS_NOT_ABSENT: FeatureLevel = FeatureLevel(4);

/// From this level on, a digest report also confirms that the node's log is durable up to the checkpoint.
pub const REPORTS_ARE_DURABLE: FeatureLevel = FeatureLevel(4);

/// From this level on, a new reference price replaces the price of earlier trades, and the first
/// configuration begins the trading day.
pub const DESK_BEGINS_WELL: FeatureLevel = FeatureLevel(4);

/// From this level on, denied orders use at most half of a message rate, so that cancels pass.
pub const CANCELS_HAVE_ROOM: FeatureLevel = FeatureLevel(4);

/// From this level on, deletions of keys are traced from the start, so that the first transaction on a new
/// cluster succeeds.
pub const TRACED_FROM_START: FeatureLevel = FeatureLevel(4);

/// From this level on, limits use the venue's market price, and a refusal names the price with which an order
/// was compared.
pub const MARKET_PRICES: FeatureLevel = FeatureLevel(4);

/// From this level on, an order keeps the wall time of its last change, because log time stands still while
/// the cluster is stopped.
pub const CHANGES_HAVE_WALL_TIME: FeatureLevel = FeatureLevel(4);

/// From this level on, a transaction can have 2,048 actions instead of 1,024.
pub const LONG_TRANSACTIONS: FeatureLevel = FeatureLevel(4);

/// From this level on, single symbols and accounts are closed with a cause, and a take-over compares balances
/// with the log.
pub const BLOCKS: FeatureLevel = FeatureLevel(5);

/// From this level on, a symbol outside the desk has a cursor of trades too, so that no trade counts twice
/// once it is added.
pub const CURSORS_OF_ALL_SYMBOLS: FeatureLevel = FeatureLevel(5);

/// From this level on, an order keeps 10,000 fills instead of 1,024, and their digest is a sum that is
/// updated fill by fill.
pub const MANY_FILLS: FeatureLevel = FeatureLevel(5);

/// From this level on, a cancel counts towards a message rate, but is never refused for it.
pub const CANCELS_PASS_RATE: FeatureLevel = FeatureLevel(5);

/// From this level on, fills count with their fees and their cost, and trades by hand lower what a strategy
/// may reduce.
pub const POSITIONS: FeatureLevel = FeatureLevel(5);

/// From this level on, an external order keeps its order list, and the client order id that a lost cluster
/// gave it.
pub const EXTERNAL_ORIGINS: FeatureLevel = FeatureLevel(5);

/// From this level on, a bot's report takes over an orphaned order, and a fill without a usable time counts
/// from its arrival.
pub const BOT_REPORTS_ARE_DATED: FeatureLevel = FeatureLevel(5);

/// From this level on, a full key store evicts the keys with the oldest timestamps, and archiving keeps pace
/// with new orders.
pub const KEY_EVICTION: FeatureLevel = FeatureLevel(5);

/// From this level on, history files are larger, the state lists only the latest ones, and the open file has
/// a running digest.
pub const BOUNDED_HISTORY: FeatureLevel = FeatureLevel(5);

/// From this level on, the rules of `docs/desk.md` hold: limits leave a way out, only the exchange loosens a
/// limit, the books match the coins, and cancels can keep protective stops.
pub const RISK_RULES: FeatureLevel = FeatureLevel(6);

/// From this level on, halts of trading and the loss of the third voter are recorded.
pub const TRADING_HALTS: FeatureLevel = FeatureLevel(6);

/// From this level on, a fill can carry the amount that the venue has booked in the quote asset, and balances
/// count that amount.
pub const QUOTE_QUANTITIES: FeatureLevel = FeatureLevel(6);

/// From this level on, a finding stops an account only in an asset of the desk's symbols, or of its fees.
pub const FOREIGN_ASSETS_STOP_NOTHING: FeatureLevel = FeatureLevel(6);

/// From this level on, an order that its venue shows as filled with less than was ordered is complete with
/// that quantity.
pub const FILLED_WITH_LESS: FeatureLevel = FeatureLevel(6);

/// A transaction that has room for its keys at its start has it for each of its actions.
pub const TRANSACTIONS_RESERVE_ROOM: FeatureLevel = FeatureLevel(6);

/// From this level on, the rules of `docs/protection.md` hold: the cluster's own controls never make a
/// position worse.
pub const PROTECTION: FeatureLevel = FeatureLevel(7);

/// From this level on, a lease has state, an order can change it, and the log records how the grants of
/// strategies end.
pub const STANDBYS: FeatureLevel = FeatureLevel(7);

/// From this level on, a copy of a take-over of a lease does not run again, however late it arrives.
pub const TAKE_OVERS_RUN_ONCE: FeatureLevel = FeatureLevel(7);

/// From this level on, a failover that had to wait for a majority is recorded as a lost quorum.
pub const LATE_FAILOVER_IS_LOST_QUORUM: FeatureLevel = FeatureLevel(7);

/// From this level on, a futures order can trail, have `price_protect`, and expire at a date or with its
/// position.
pub const FUTURES_ORDERS: FeatureLevel = FeatureLevel(7);

/// From this level on, an operator can give external orders to a strategy. An external order keeps its client
/// order id, and on futures it follows its symbol to a new owner.
pub const ADOPTION: FeatureLevel = FeatureLevel(7);

/// From this level on, a recovery skips the serials that the lost nodes may have used.
pub const RECOVERY_SKIPS_SERIALS: FeatureLevel = FeatureLevel(7);

/// From this level on, the state has a summary of the archived orders, so that their fills do not count again
/// when the venue lists them later.
pub const ARCHIVED_IDS: FeatureLevel = FeatureLevel(7);

/// From this level on, a key records that it was acquired as a lease, only a flush changes a lock that a
/// recovery has blocked, and only a recovery blocks a key.
pub const BLOCKED_KEYS_STAY: FeatureLevel = FeatureLevel(7);

/// From this level on, dropped records of outages, halts and gaps leave totals, and the state has a copy of
/// the audit records that a report needs.
pub const DAY_TOTALS: FeatureLevel = FeatureLevel(7);

/// From this level on, the state records that backups and drills recur and that permissions were switched
/// off, and an operator can accept an absence or silence notifications.
pub const SAFEGUARDS: FeatureLevel = FeatureLevel(7);

/// From this level on, each movement on a followed account is in the journal, and the leader verifies it.
pub const JOURNAL: FeatureLevel = FeatureLevel(8);

/// From this level on, a sale by hand that an operator assigns keeps no profit from the time in which it was
/// taken for one of the holdings.
pub const ASSIGNED_SALES_KEEP_NO_PROFIT: FeatureLevel = FeatureLevel(8);

/// From this level on, a report does not join an order that it contradicts only because the two have the same
/// id at the venue.
pub const REUSED_IDS: FeatureLevel = FeatureLevel(8);

/// From this level on, a reducing futures stop has a successor only once the venue has confirmed that.
pub const SUCCESSORS_ARE_CONFIRMED: FeatureLevel = FeatureLevel(8);

/// From this level on, a stop that a flatten has lifted is lost if neither a sale nor a stop follows in time.
pub const LIFTED_STOPS_GET_LOST: FeatureLevel = FeatureLevel(8);

/// From this level on, a stop that a position depends on stays if the order that was to replace it fails. Its
/// loss is a problem if that order stays unknown, or if it still rested at an acknowledgement.
pub const STOPS_OUTLAST_REPLACEMENTS: FeatureLevel = FeatureLevel(8);

/// From this level on, the cluster places a stop of its own for a part of a position that it has kept the bot
/// from protecting.
pub const STAND_IN_STOPS: FeatureLevel = FeatureLevel(8);

/// From this level on, a half-open circuit breaker keeps no bot from canceling its stop.
pub const TRIALS_ADMIT_CANCELS: FeatureLevel = FeatureLevel(8);

/// From this level on, the state has the part of a Spot position that its bot's closed trades have left.
pub const REMAINDERS: FeatureLevel = FeatureLevel(8);

/// From this level on, an operator can declare elections, and they and the desk's leases have a history.
pub const ELECTIONS: FeatureLevel = FeatureLevel(8);

/// From this level on, a direct account has a circuit breaker of its own.
pub const DIRECT_BREAKERS: FeatureLevel = FeatureLevel(8);

/// From this level on, an idle leader ticks only about once a second while leases are held. So the first
/// timestamp of its successor, and not its last entry, shows until when it was available.
pub const QUIET_LOG: FeatureLevel = FeatureLevel(8);

/// From this level on, a failing market order against a position counts as its exit, even if it is larger.
pub const REVERSALS_ARE_WATCHED: FeatureLevel = FeatureLevel(8);

/// From this level on, an acknowledgement does not hide that the market later passes a stop.
pub const ACKNOWLEDGEMENTS_SPARE_STOPS: FeatureLevel = FeatureLevel(8);
