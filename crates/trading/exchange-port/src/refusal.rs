//! Errors in Binance's format, and the translation of the cluster's reasons into them.
//!
//! Bots act on the code. Freqtrade, for example, repeats a stop order after -1008, and sells its position
//! after -2010. Binance's own messages must stay as they are, because libraries compare them.

use std::fmt::Display;
use std::time::Duration;

use serde_json::{Value, json};
use tenure_client::v1::Denial;
use tenure_client::{Cause, Error, Reason};

use crate::dialect::Dialect;
use crate::limits::{KEY_CHARS, QUOTED_CHARS_MAX, REQUEST_BYTES_MAX};

/// Binance's code for an overloaded server: the bot may try again.
const TEMPORARY: i64 = -1008;
/// Binance's code for a rejected order.
pub(crate) const PERMANENT: i64 = -2010;
/// Binance's code for an operation that it does not support.
pub(crate) const UNSUPPORTED: i64 = -1020;
/// Bots take this code and the next to mean that the order is gone.
pub(crate) const CANCEL_REJECTED: i64 = -2011;
const NO_SUCH_ORDER: i64 = -2013;
const NO_SUCH_LIST: i64 = -2018;
/// Binance's codes on futures for a margin type and a position mode that are set already.
pub(crate) const SAME_MARGIN_TYPE: i64 = -4046;
pub(crate) const SAME_POSITION_MODE: i64 = -4059;

/// Reasons that can end by themselves or by an operator's switch, without a change of the order or of the
/// limits.
const TEMPORARY_REASONS: [Reason; 6] = [
    Reason::Unreconciled,
    Reason::BreakerOpen,
    Reason::Killed,
    Reason::Mode,
    Reason::NodesDiffer,
    Reason::OrderState,
];

/// Limits that waiting satisfies.
const TEMPORARY_LIMITS: [&str; 2] = ["message_rate", "duplicate_window_ms"];

/// The exchange's codes for too many requests, too many orders, an overload and maintenance.
const EXCHANGE_BUSY: [i64; 4] = [-1003, -1015, -1008, -1016];

/// An error in answer to a request of the bot.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Refusal {
    /// The HTTP status. The WebSocket API has the same number in its field `status`.
    pub(crate) status: u16,
    pub(crate) code: i64,
    pub(crate) msg: String,
    pub(crate) data: Option<Value>,
    pub(crate) retry_after: Option<Duration>,
    /// The cluster's explanation, for the log, if `msg` is Binance's text.
    pub(crate) cause: Option<String>,
    /// The cluster has refused an entry for now, and one reason is that the bot's state files are not saved.
    pub(crate) is_for_unsaved_state: bool,
}

impl Refusal {
    pub(crate) fn new(code: i64, msg: impl Into<String>) -> Self {
        Self {
            status: 400,
            code,
            msg: msg.into(),
            data: None,
            retry_after: None,
            cause: None,
            is_for_unsaved_state: false,
        }
    }

    pub(crate) fn with_status(self, status: u16) -> Self {
        Self { status, ..self }
    }

    /// Returns the error as Binance's JSON object.
    pub(crate) fn body(&self) -> Value {
        let mut body = json!({"code": self.code, "msg": self.msg});
        if let Some(data) = &self.data {
            body["data"] = data.clone();
        }
        body
    }

    /// Whether the answer is part of ordinary trading, and not worth a line in the log.
    pub(crate) fn is_routine(&self) -> bool {
        matches!(
            self.code,
            CANCEL_REJECTED | NO_SUCH_ORDER | NO_SUCH_LIST | SAME_MARGIN_TYPE | SAME_POSITION_MODE
        )
    }

    /// Returns whether the code makes a bot try the same request again.
    pub(crate) fn is_temporary(&self) -> bool {
        self.code == TEMPORARY
    }

    /// Returns an error after which the same request can succeed later.
    pub(crate) fn temporary(reason: &str, text: impl Display) -> Self {
        Self::new(TEMPORARY, format!("tenure: {reason}: {text}"))
    }

    pub(crate) fn unsupported(text: impl Display) -> Self {
        Self::new(UNSUPPORTED, format!("tenure: UNSUPPORTED: {text}"))
    }

    /// Returns the answer to a cancel or a query whose result is not known. An order must never get it: some
    /// bots read it as a refusal.
    pub(crate) fn unknown(text: impl Display) -> Self {
        Self::new(-1007, format!("tenure: OUTCOME_UNKNOWN: {text}")).with_status(408)
    }

    pub(crate) fn cancel_unconfirmed(id: u64) -> Self {
        Self::unknown(format_args!("the cancel of order {id} is not confirmed; it can still be filled"))
    }

    /// Returns the answer to a read that must wait: 429, or 418 during a ban.
    pub(crate) fn throttled(status: u16, reason: &str, text: impl Display, pause: Duration) -> Self {
        Self { status, retry_after: Some(pause), ..Self::new(-1003, format!("tenure: {reason}: {text}")) }
    }

    pub(crate) fn too_large() -> Self {
        let msg = format!(
            "tenure: LIMIT: the request exceeds the limit of {REQUEST_BYTES_MAX} bytes, or is incomplete"
        );
        Self::new(-1101, msg)
    }

    pub(crate) fn unknown_api_key() -> Self {
        let cause = "the bot must use BINANCE_API_KEY and BINANCE_API_SECRET of its environment";
        Self {
            status: 401,
            cause: Some(cause.into()),
            ..Self::new(-2015, "Invalid API-key, IP, or permissions for action.")
        }
    }

    pub(crate) fn missing(name: &str) -> Self {
        Self::new(-1102, format!("Mandatory parameter '{name}' was not sent, was empty/null, or malformed."))
    }

    pub(crate) fn missing_either(one: &str, other: &str) -> Self {
        Self::new(-1102, format!("Param '{one}' or '{other}' must be sent, but both were empty/null!"))
    }

    pub(crate) fn invalid(name: &str) -> Self {
        Self::new(-1130, format!("Data sent for parameter '{name}' is not valid."))
    }

    /// Returns the error for an order that breaks a rule of its symbol. Binance calls such a rule a filter.
    pub(crate) fn filter(name: &str) -> Self {
        Self::new(-1013, format!("Filter failure: {name}"))
    }

    pub(crate) fn bad_symbol() -> Self {
        Self::new(-1121, "Invalid symbol.")
    }

    pub(crate) fn duplicate_order() -> Self {
        Self::new(PERMANENT, "Duplicate order sent.")
    }

    /// Returns the answer to a cancel of an order that is closed, or does not exist.
    pub(crate) fn not_open() -> Self {
        Self::new(CANCEL_REJECTED, "Unknown order sent.")
    }

    /// Returns the answer to a cancel of a list that is closed, or does not exist.
    pub(crate) fn list_not_open() -> Self {
        Self::new(CANCEL_REJECTED, "Unknown order list sent.")
    }

    /// Returns the answer to a query of an order that does not exist.
    pub(crate) fn no_such_order() -> Self {
        Self::new(NO_SUCH_ORDER, "Order does not exist.")
    }

    pub(crate) fn no_such_list() -> Self {
        Self::new(NO_SUCH_LIST, "Order list does not exist.")
    }

    /// Translates the cluster's reasons against an order. A broken rule gets the error that the dialect has
    /// for it.
    pub(crate) fn of_order(denials: &[Denial], dialect: &Dialect) -> Self {
        Self::of_denials(denials, dialect.broken_rule)
    }

    /// Translates the cluster's reasons against a request. The refusal is temporary only if all of them are.
    fn of_denials(denials: &[Denial], broken_rule: fn(&str, &Denial) -> Option<Self>) -> Self {
        let texts: Vec<String> =
            denials.iter().map(|denial| format!("{}: {}", denial.reason, denial.message)).collect();
        let text = texts.join("; ");

        // Libraries compare Binance's own messages, so the cluster's text then goes only to the log.
        if let Some(invalid) = denials.first().and_then(|denial| as_at_binance(denial, broken_rule)) {
            return Self { cause: Some(text), ..invalid };
        }

        let msg = format!("tenure: {text}");
        if !denials.iter().all(is_temporary) {
            return Self::new(PERMANENT, msg);
        }

        let is_unsaved = |denial| Cause::of_denial(denial) == Some(Cause::StateUnsaved);
        Self { is_for_unsaved_state: denials.iter().any(is_unsaved), ..Self::new(TEMPORARY, msg) }
    }

    /// Translates the `reason` of an order that the exchange has refused. If it has the form `code: message`,
    /// the bot gets both as they are. A busy exchange, and any other text, make a temporary refusal.
    pub(crate) fn of_exchange(reason: &str) -> Self {
        if let Some((code, msg)) = reason.split_once(": ")
            && let Ok(code) = code.parse()
            && !EXCHANGE_BUSY.contains(&code)
        {
            return Self::new(code, msg);
        }
        Self::temporary("REFUSED", format_args!("the exchange answered {reason}"))
    }
}

/// Translates the error of a read, or of a write that was certainly not executed. A write with an unknown
/// outcome must not get here.
impl From<Error> for Refusal {
    fn from(error: Error) -> Self {
        let denials = error.denials();
        if !denials.is_empty() {
            // No dialect is known here, so no broken rule gets the exchange's own error.
            return Self::of_denials(&denials, |_, _| None);
        }

        match (&error, error.reason()) {
            (Error::Refused { status }, Some(reason)) if error.is_permanent() => {
                Self::new(PERMANENT, format!("tenure: {}: {}", reason.name(), status.message()))
            }
            // Only a read gets here with an unknown outcome, and it can be repeated.
            (Error::Unknown { .. }, _) => Self::temporary("NO_QUORUM", "the cluster does not answer"),
            (_, reason) => Self::temporary(reason.unwrap_or(Reason::NoQuorum).name(), &error),
        }
    }
}

/// Returns whether the same order can pass later, without a change of the configured limits.
fn is_temporary(denial: &Denial) -> bool {
    if denial.reason != Reason::Limit.name() {
        return TEMPORARY_REASONS.iter().any(|reason| reason.name() == denial.reason);
    }

    // All limits share one code.
    TEMPORARY_LIMITS.contains(&denial.limit.as_str())
}

/// Returns the error that Binance has for an unknown symbol, or for an order that breaks a rule of its
/// symbol; `None` for any other reason. `broken_rule` has the market's error for a field.
fn as_at_binance(denial: &Denial, broken_rule: fn(&str, &Denial) -> Option<Refusal>) -> Option<Refusal> {
    // A refusal from before the log names the field only at the beginning of its message.
    let field = match denial.field.as_str() {
        "" => denial.message.trim_start_matches("unknown ").split([' ', ':']).next()?,
        named => named,
    };

    match (denial.reason.as_str(), field) {
        ("UNKNOWN_NAME" | "INVALID_ORDER" | "INVALID", "symbol") => Some(Refusal::bad_symbol()),
        ("INVALID_ORDER", field) => broken_rule(field, denial),
        _ => None,
    }
}

/// Returns the beginning of a bot's text, in quotes and without control characters.
pub(crate) fn quoted(text: &str) -> String {
    format!("{:?}", shortened(text))
}

/// Returns the first [`QUOTED_CHARS_MAX`] characters of a bot's text, with `KEY` for each word that can be a
/// key or a signature.
///
/// Messages go to the log, and a bot can put its listen key anywhere. The words are replaced before the cut,
/// which would leave a part of a key.
pub(crate) fn shortened(text: &str) -> String {
    let is_separator = |character: char| !character.is_ascii_alphanumeric();

    let mut shown = String::new();
    for part in text.split_inclusive(is_separator) {
        let word = part.trim_end_matches(is_separator);
        shown.push_str(if word.len() < KEY_CHARS { word } else { "KEY" });
        shown.push_str(&part[word.len()..]);
    }
    shown.chars().take(QUOTED_CHARS_MAX).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the code for reasons that have only a code and a message.
    fn code(reasons: &[(&str, &str)]) -> i64 {
        let denials: Vec<Denial> = reasons.iter().map(|(reason, message)| denial(reason, message)).collect();
        of_spot(&denials).code
    }

    /// Returns the refusal that a Spot bot gets for an order with these reasons against it.
    fn of_spot(denials: &[Denial]) -> Refusal {
        Refusal::of_order(denials, &crate::spot::DIALECT)
    }

    fn denial(reason: &str, message: &str) -> Denial {
        Denial { reason: reason.into(), message: message.into(), ..Denial::default() }
    }

    #[test]
    fn unsaved_state_is_told_by_its_cause() {
        let reworded = Denial { cause_code: "state_unsaved".into(), ..denial("MODE", "reworded") };
        assert!(of_spot(&[reworded]).is_for_unsaved_state);

        let quoting = denial("KILLED", "engaged by ann: the bot's state files are not saved");
        assert!(!of_spot(&[quoting]).is_for_unsaved_state);
    }

    /// The legs of an OCO list have their prices the wrong way round. Libraries know this error by Binance's
    /// text.
    #[test]
    fn swapped_prices_get_binance_message() {
        let message = "prices: the stop is at 120 and the target at 110".into();
        let denial = Denial { reason: "INVALID_ORDER".into(), message, ..Denial::default() };
        let refusal = of_spot(&[denial]);

        assert_eq!(refusal.code, -2010);
        assert_eq!(refusal.msg, "The relationship of the prices for the orders is not correct.");
    }

    #[test]
    fn named_limit_decides_whatever_the_message() {
        let code = |limit: &str, message| {
            of_spot(&[Denial { limit: limit.into(), ..denial("LIMIT", message) }]).code
        };
        assert_eq!(code("message_rate", "reworded"), TEMPORARY);
        assert_eq!(code("duplicate_window_ms", "reworded"), TEMPORARY);
        assert_eq!(code("notional_max", "rate limit: message_rate of account is 2"), PERMANENT);
    }

    /// A refusal from before the log names no field, so its message decides. -1121 is "Invalid symbol."
    #[test]
    fn named_field_decides_whatever_the_message() {
        let off_tick = Denial { field: "price".into(), ..denial("INVALID_ORDER", "quantity reworded") };
        assert_eq!(of_spot(&[off_tick]).msg, "Filter failure: PRICE_FILTER");
        assert_eq!(code(&[("UNKNOWN_NAME", "unknown symbol: it is not in the desk")]), -1121);
    }

    /// A kill switch and a rate limit are temporary. Only the first reason can select an error of Binance's
    /// own, such as -1013, "Filter failure".
    #[test]
    fn one_permanent_reason_makes_refusal_permanent() {
        let killed = ("KILLED", "engaged");
        let rate = Denial { limit: "message_rate".into(), ..denial("LIMIT", "rate limit") };
        assert_eq!(of_spot(&[denial("KILLED", "engaged"), rate]).code, TEMPORARY);
        assert_eq!(code(&[killed, ("LIMIT", "notional_max of account exceeded")]), PERMANENT);
        assert_eq!(code(&[("FENCED", "stop trading"), ("INVALID_ORDER", "price must be")]), PERMANENT);
        assert_eq!(code(&[("INVALID_ORDER", "price must be"), killed]), -1013);
    }

    /// The second path is so long that the cut would fall into the key.
    #[test]
    fn quoted_text_has_no_key() {
        let key = "k".repeat(KEY_CHARS);
        assert_eq!(quoted(&format!("GET /ws/{key}/é")), r#""GET /ws/KEY/é""#);

        let path = "/ws".repeat(20);
        assert_eq!(shortened(&format!("{path}/{key}")), format!("{path}/KEY"));
        assert_eq!(shortened(&key[1..]), &key[1..]);
        assert_eq!(shortened(&path.repeat(2)).len(), QUOTED_CHARS_MAX);
    }

    #[test]
    fn busy_exchange_is_temporary() {
        for reason in ["-1003: Too much request weight", "-1015: Too many new orders", "HTTP 403", ""] {
            assert_eq!(Refusal::of_exchange(reason).code, TEMPORARY, "{reason}");
        }
        assert_eq!(Refusal::of_exchange("-1013: Filter failure: NOTIONAL"), Refusal::filter("NOTIONAL"));
    }
}
