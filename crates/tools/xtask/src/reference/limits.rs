//! The tables of `docs/limits.md` and `docs/intervals.md`: the constants of the `limits.rs` files that a user
//! can meet, with their doc comments.

use anyhow::{Context, Result};
use syn::{Item, Type};

use super::constant::{grouped, limits_of, size, time, value_of};
use super::markdown::{Block, code_list, table, without_item_links};
use super::source::{Source, doc};

/// Each table: its marker, the crate, and the names of its constants. The other constants tune the internals.
const TABLES: [(&str, &str, &str); 13] = [
    (
        "keys",
        "domain",
        "KEY_BYTES_MAX VALUE_BYTES_MAX ELEMENT_BYTES KEYS_MAX DATABASES TTL_MS_MAX LOCK_TTL_MS_MAX \
         KEYS_PER_COMMAND_MAX CHANNEL_BYTES_MAX MESSAGE_BYTES_MAX CLIENT_OUTCOME_MS OUTCOMES_MAX \
         OUTCOMES_BYTES_MAX",
    ),
    (
        "orders",
        "domain",
        "NAME_BYTES_MAX DECIMAL_DIGITS_MAX DECIMAL_SCALE_MAX WINDOW_MS_DEFAULT WINDOW_MS_MAX HOLD_MS_MAX \
         KEY_AGE_MS_MAX KEY_AHEAD_MS_MAX TOMBSTONES_MAX ORDERS_MAX SETTLED_ORDERS_MAX RESERVED_ORDERS_MAX \
         ARCHIVED_EXTERNAL_MAX FILLS_PER_ORDER_MAX CANCELS_PER_ORDER_MAX TRADES_PER_REPORT_MAX \
         REPORT_TEXT_BYTES_MAX",
    ),
    (
        "desk",
        "domain",
        "VENUES_MAX ACCOUNTS_MAX STRATEGIES_MAX INSTRUMENTS_MAX SYMBOL_LIMITS_MAX PERMISSIONS_MAX \
         PRICE_COLLAR_BPS_MAX MESSAGE_RATE_COUNT_MIN MESSAGE_RATE_COUNT_MAX MESSAGE_RATE_MS_MAX \
         DUPLICATE_WINDOW_MS_MAX LEASE_LOSS_MS_MIN LEASE_LOSS_MS_MAX TRADER_SWITCHES_MAX OTHER_SWITCHES_MAX \
         TEXT_BYTES_MAX LEVERAGE_MAX COUNTDOWN_MS_MIN COUNTDOWN_MS_MAX COUNTDOWN_RENEWALS_PER_MINUTE_MAX \
         FLATTEN_ROUNDS_MAX STAND_INS_MAX SAFETY_STOP_BPS_MAX",
    ),
    (
        "users",
        "domain",
        "USERS_MAX ACCESS_TOKENS_MAX USER_LEASE_PREFIXES_MAX USER_ACCOUNTS_MAX LEASE_PREFIX_BYTES_MAX",
    ),
    ("logins", "access", "PASSWORD_BYTES_MAX FAILURES_BEFORE_PAUSE PAUSE_MS PAUSE_MS_MAX FIRST_ADMINS_MAX"),
    (
        "load",
        "consensus",
        "COMMANDS_WAITING_MAX COMMANDS_WAITING_BYTES_MAX SMALL_REQUEST_BYTES_MAX READS_WAITING_MAX LEADER_WAIT OUTCOME_WAIT",
    ),
    (
        "client memory",
        "client-memory",
        "NODE_MEMORY_PARTS BUDGET_BYTES_MIN RESERVE_PARTS SMALL_BYTES_MAX TIME_SLICE",
    ),
    (
        "grpc",
        "api",
        "REQUEST_BYTES_MAX STREAMS_PER_CONNECTION_MAX STREAMING_CALLS_PER_CONNECTION_MAX BATCH_ORDERS_MAX \
         REPORTED_FACTS_MAX LIST_ROWS_MAX ORDER_ROWS_MAX AUDITS_MAX LIST_BYTES_MAX SAMPLE_ROWS_MAX SERIES_ASSETS_MAX \
         AMEND_WAIT_MAX",
    ),
    (
        "http",
        "http",
        "BODY_BYTES_MAX HEADER_BYTES_MAX HEADERS_MAX CONNECTIONS_MAX HEAD_TIMEOUT BODY_TIMEOUT \
         REQUEST_DEADLINE INSPECTION_DEADLINE CONNECTION_AGE_MAX",
    ),
    (
        "redis",
        "redis",
        "CONNECTIONS_MAX ARGUMENTS_MAX BULK_BYTES_MAX REQUEST_BYTES_MAX KEYS_PER_REQUEST_MAX \
         QUEUE_REQUESTS_MAX QUEUE_BYTES_MAX LISTING_BYTES_MAX UNREAD_BYTES_MAX SUBSCRIPTIONS_MAX \
         SUBSCRIBER_BYTES_MAX",
    ),
    (
        "scripts",
        "lua",
        "SOURCE_BYTES_MAX TIME MEMORY_BYTES_MAX REQUESTS_MAX RESULT_BYTES_MAX RESULT_DEPTH_MAX",
    ),
    (
        "state",
        "domain",
        "STATE_KEY_BYTES_MAX STATE_VALUE_BYTES_MAX STATE_VALUE_BYTES_MIN STATE_CHANGE_BYTES_MAX STATE_CHANGE_KEYS_MAX \
         LEASE_STATE_BYTES_MAX ALL_STATE_BYTES_MAX EXIT_STATE_BYTES_MAX UNSAVED_ORDERS_MAX ALL_UNSAVED_ORDERS_MAX",
    ),
    (
        "exchange port",
        "exchange-port",
        "CONNECTIONS_MAX REQUEST_BYTES_MAX ANSWER_TIMEOUT PLACEMENTS_MAX EVENTS_QUEUED_MAX SEARCHED_ORDERS_MAX",
    ),
];

/// The same for the intervals and timeouts.
const INTERVALS: [(&str, &str, &str); 9] = [
    ("failover", "consensus", "TICK_IDLE TICK_LEASES WALL_CLOCK_CHECK_INTERVAL CHECKPOINT_INTERVAL"),
    (
        "accounts",
        "controller",
        "OPENING_GRACE COMPARE_INTERVAL COMPARE_INTERVAL_POLLING EVENT_TIMEOUT POLL_INTERVAL \
         POLL_LOAD_PERCENT STOP_POLL_INTERVAL STOP_POLL_LOAD_PERCENT SUBSCRIBE_PAUSE_MAX SYMBOL_READS_MAX \
         SWEEP_PAUSE RULES_INTERVAL RULES_INTERVAL_IN_DOUBT PRICE_INTERVAL WALLET_HISTORY_AGE_MAX \
         WALLET_HISTORY_AGE_MAX_ADJUSTED WALLET_INTERVAL WALLET_TIMEOUT INCOME_INTERVAL SETTINGS_INTERVAL \
         VERIFY_INTERVAL_MS UNREADABLE_ATTEMPTS",
    ),
    (
        "orders",
        "controller",
        "LATE_ORDERS_MAX LATE_ORDERS_PAUSE ASK_INTERVAL_MAX CANCEL_INTERVAL CANCEL_INTERVAL_MAX \
         MASS_CANCELS_MAX FLATTEN_ROUND_PAUSE LIFTED_TIME_MAX STAND_IN_DELAY TEST_ORDER_INTERVAL \
         TEST_ORDERS",
    ),
    (
        "routes",
        "controller",
        "PROBE_INTERVAL PROBE_INTERVAL_LOST PROBE_INTERVAL_BLOCKED PROBE_FAILURES_MAX GIVE_WAY_AFTER \
         SLOW_ROUND_TRIP ROUND_TRIP_MAX KEY_INTERVAL KEY_INTERVAL_REFUSED STANDBY_ACCOUNTS_MAX",
    ),
    (
        "weight",
        "controller",
        "WEIGHT_TAKE_OVER_PERCENT WEIGHT_URGENT_PERCENT WEIGHT_ROUTINE_PERCENT WEIGHT_COMPARISON_PERCENT \
         WEIGHT_BOT_HOLDINGS_PERCENT WEIGHT_RELAYED_PERCENT WEIGHT_BACKGROUND_PERCENT \
         WEIGHT_SWEEP_PERCENT WEIGHT_AT_ONCE_PERCENT WEIGHT_OF_STRATEGY_PERCENT_MIN \
         COMPARISON_LOAD_PERCENT VERIFICATION_LOAD_PERCENT",
    ),
    (
        "bots",
        "lease-exec",
        "PAUSE_AFTER_TEMPORARY_ERROR BUSY_GAP_MAX CHECKS_PER_TIMEOUT CUT_OFF_MAX STANDBY_REACH_MIN \
         GIVE_WAY_COOLDOWN QUIET_WAIT_MAX HAND_OVER_STOP_MAX UNREAD_CLOSE_MAX",
    ),
    ("state files", "state-file", "FILES_BYTES_MAX BLOCK_BYTES POLL_INTERVAL CLOSE_WAIT LOCKED_QUIET"),
    (
        "problems",
        "diagnosis",
        "LAG_MAX DISK_WARNING_DAYS DISK_DAYS_MAX DISK_OUTLIER_DAYS DISK_DAYS_MIN CRASH_QUIET_TIME \
         FAILURE_QUIET_TIME BACKUP_AGE_MS_MAX SCHEDULED_BACKUP_AGE_MS_MAX DRILL_AGE_MS_MAX \
         SHORT_TOKEN_LIFE_MS_MAX TOKEN_WARNING_MS TOKEN_IDLE_MS_MAX",
    ),
    (
        "notifications",
        "notify",
        "LOST_STOP_DELAY OUTAGE_DELAY FAULT_DELAY MINOR_DELAY PLANNED_STOP_DELAY UNFINISHED_DELAY \
         END_DELAY FLAPPING_REPEATS FLAPPING_END_DELAY CHANGE_DELAY REPEAT_INTERVAL SUBJECTS_MAX \
         ENDED_INCIDENTS_MAX REQUEST_TIMEOUT MESSAGE_INTERVAL SLOW_MESSAGE_INTERVAL RETRY_PAUSE_MIN \
         RETRY_PAUSE_MAX GONE_PAUSE_MIN GONE_PAUSE_MAX LATE_ATTEMPT_PAUSE RETRY_AFTER_MAX \
         HEARTBEAT_INTERVAL",
    ),
];

pub(super) fn blocks() -> Result<Vec<Block>> {
    tables(&TABLES)
}

pub(super) fn intervals() -> Result<Vec<Block>> {
    tables(&INTERVALS)
}

/// Returns the generated tables, each under the name of its marker in the page.
fn tables(listed: &[(&str, &str, &str)]) -> Result<Vec<Block>> {
    let mut blocks = Vec::new();
    for &(marker, crate_name, names) in listed {
        let rows =
            rows(&limits_of(crate_name)?, names).context(concat!("a limit that ", file!(), " lists"))?;
        blocks.push(Block {
            name: marker.into(),
            text: table(["limit", "value", "meaning and reason"], &rows),
        });
    }
    Ok(blocks)
}

/// Returns name, value and meaning of these constants. Neighbours that share a doc comment share a row.
fn rows(source: &Source, names: &str) -> Result<Vec<[String; 3]>> {
    let mut rows: Vec<[String; 3]> = Vec::new();
    for name in names.split_whitespace() {
        let value = shown_value(source, name)?;
        let comment =
            comment(source, name).with_context(|| source.at(format!("{name} has no doc comment")))?;

        match rows.last_mut() {
            Some([names, values, shared]) if *shared == comment => {
                *names += &format!("; `{name}`");
                *values += &format!("; {value}");
            }
            _ => rows.push([code_list([name]), value, comment]),
        }
    }
    Ok(rows)
}

/// Returns the doc comment of a constant. One without its own belongs to the comment above it.
fn comment(source: &Source, name: &str) -> Option<String> {
    let mut latest = None;
    for item in &source.items {
        let Item::Const(constant) = item else { continue };
        let own = doc(&constant.attrs);
        if !own.is_empty() {
            latest = Some(without_item_links(&own));
        }
        if constant.ident == name {
            return latest;
        }
    }
    None
}

/// Returns the value with its unit, which the name or the type of the constant shows.
fn shown_value(source: &Source, name: &str) -> Result<String> {
    let value = value_of(source, name)?;
    let is_duration = source.constant(name).is_some_and(
        |constant| matches!(&*constant.ty, Type::Path(named) if named.path.is_ident("Duration")),
    );
    let has_unit = |unit| name.split('_').any(|word| word == unit);

    let (number, unit) = if is_duration || has_unit("MS") {
        time(value)
    } else if has_unit("BYTES") {
        size(value)
    } else if has_unit("PERCENT") {
        (value, "%")
    } else if has_unit("BPS") {
        (value, "basis points")
    } else {
        return Ok(grouped(value));
    };
    Ok(format!("{} {unit}", grouped(number)))
}

#[cfg(test)]
mod tests {
    use super::*;

    const LIMITS: &str = "
        /// Keys, and their size.
        const KEYS_MAX: usize = (1 << 20) + 1;
        const KEY_BYTES_MAX: usize = 64 * 1024;
        /// Twice [`WAIT_MS`].
        const TIMEOUT: Duration = Duration::from_millis(2 * WAIT_MS);
        /// Wait.
        const WAIT_MS: u64 = 1500;
        /// Half.
        const HALF: u64 = WAIT_MS / 2;";

    fn rows_of(names: &str) -> Result<Vec<[String; 3]>> {
        rows(&Source::parse("limits.rs", LIMITS)?, names)
    }

    #[test]
    fn values_are_computed_with_units() {
        assert_eq!(
            rows_of("KEYS_MAX KEY_BYTES_MAX TIMEOUT WAIT_MS").unwrap(),
            [
                ["`KEYS_MAX`; `KEY_BYTES_MAX`", "1,048,577; 64 KiB", "Keys, and their size."],
                ["`TIMEOUT`", "3 s", "Twice `WAIT_MS`."],
                ["`WAIT_MS`", "1,500 ms", "Wait."],
            ]
        );
    }

    /// `GONE` does not exist, and the generator cannot compute the division in `HALF`.
    #[test]
    fn unreadable_constant_is_named() {
        assert_eq!(rows_of("GONE").unwrap_err().to_string(), "limits.rs: GONE is missing");
        assert_eq!(rows_of("HALF").unwrap_err().to_string(), "limits.rs: HALF");
    }
}
