//! The events of an account: one connection, whose URL has the listen key.
//!
//! Nothing may depend on these events: any of them can be lost, only those of one type are in order, and
//! Binance closes a connection after a day. The stream ends at the first error, and the caller must then
//! subscribe again and compare the open orders. An event must never book income, because it has no id: it
//! only prompts a query.

use domain::AccountId;
use domain::trading::futures::PositionName;
use futures_util::StreamExt;
use futures_util::future::{BoxFuture, join};
use futures_util::stream::try_unfold;
use serde::Deserialize;
use serde_json::Value;
use tokio::sync::broadcast;

use super::account::Account;
use super::fees::Convention;
use super::listen_key::{ListenKey, ListenKeys};
use super::order::{CALCULATED, OrderMessage, position_side};
use super::stop::StopMessage;
use super::stream_url::Form;
use super::trades::TradeMessage;
use crate::binance::message::{InvalidMessage, fill_reports, positive};
use crate::binance::socket::{Connection, connect, receive, stream_error};
use crate::binance::transport::Transport;
use crate::breaker::Purpose;
use crate::exchange::{Event, Events, ReadError};
use crate::limits::FUTURES_EVENTS_SILENCE_MAX;
use crate::relay::BalanceEvent;

/// The events that bots get as they are. The exchange port builds those of orders from the log.
const RELAYED: [&str; 3] = ["ACCOUNT_UPDATE", "ACCOUNT_CONFIG_UPDATE", "MARGIN_CALL"];

/// The state of a stream of events.
struct Subscription {
    connection: Connection,
    account: AccountId,
    relayed: broadcast::Sender<BalanceEvent>,
    /// Renews the listen key while the stream is read, and ends if it cannot.
    renewals: BoxFuture<'static, ReadError>,
}

/// Subscribes to the events of an account, with this form of the URL.
pub(super) async fn subscribe(account: &Account, form: Form) -> Result<Events, ReadError> {
    let Account { session, listen_keys, stream_urls, .. } = account;
    let opened = open(&session.transport, listen_keys, form).await;

    // Events may have been missed before now, and a gap makes bots read their balances. It is sent also after
    // a failure: bots then learn their balances at least once for each attempt.
    let _ = session.balance_events.send(BalanceEvent::Gap);

    let (key, connection) = opened?;
    stream_urls.note_connected(form);
    let subscription = Subscription {
        connection,
        account: session.id.clone(),
        relayed: session.balance_events.clone(),
        renewals: Box::pin(listen_keys.clone().keep_valid(key)),
    };
    Ok(try_unfold(subscription, next_event).boxed())
}

/// Returns the account's listen key, and a connection with that key.
async fn open(
    transport: &Transport,
    keys: &ListenKeys,
    form: Form,
) -> Result<(ListenKey, Connection), ReadError> {
    transport.admit(Purpose::Query).map_err(|why| stream_error(&why.0))?;

    // The key from an earlier request is probably still valid. To connect with it during the POST saves a
    // round trip.
    let kept = keys.kept();
    let connect_with_kept = async { Some(connect(transport, &form.target(kept.as_ref()?)).await) };
    let (posted, early) = join(keys.post(), connect_with_kept).await;
    let key = posted.map_err(|error| ReadError { signal: error.signal, ..stream_error(&error) })?;

    // The early connection counts only if the POST has confirmed its key. One with any other key would be
    // silent.
    let (_, connection) = match early {
        Some(connected) if kept.as_ref() == Some(&key) => connected?,
        _ => connect(transport, &form.target(&key)).await?,
    };
    Ok((key, connection))
}

/// Returns the next event, and relays those of balances and settings on the side. An error ends the stream.
async fn next_event(mut subscription: Subscription) -> Result<Option<(Event, Subscription)>, ReadError> {
    loop {
        let Subscription { connection, account, relayed, renewals } = &mut subscription;
        let message = tokio::select! {
            biased;
            error = renewals => return Err(error),
            message = receive(connection, FUTURES_EVENTS_SILENCE_MAX) => message?,
        };

        let kind = message["e"].as_str().unwrap_or_default();
        if kind == "listenKeyExpired" {
            return Err(stream_error(&"its listen key has expired"));
        }
        if RELAYED.contains(&kind) && relayed.receiver_count() > 0 {
            let _ = relayed.send(BalanceEvent::Json(message.to_string()));
        }

        // Nothing depends on a single event, so a bad one does not end the stream.
        match convert(kind, &message, account) {
            Ok(Some(event)) => return Ok(Some((event, subscription))),
            Ok(None) => {}
            Err(InvalidMessage) => {
                tracing::warn!(%account, event = %message, "skipped an event that cannot be parsed")
            }
        }
    }
}

/// Converts an event; `None` if it has no news for the log.
fn convert(kind: &str, message: &Value, account: &AccountId) -> Result<Option<Event>, InvalidMessage> {
    Ok(match kind {
        // The field `o` has the order or the stop, `T` the time, `a.m` the cause of a new balance, and `p`
        // the positions.
        "ORDER_TRADE_UPDATE" => order_event(&message["o"], account)?,
        "ALGO_UPDATE" => {
            let mut stop = StopMessage::deserialize(&message["o"]).map_err(|_| InvalidMessage)?;
            stop.updated_ms = message["T"].as_i64();
            Some(Event::Order(stop.reports(account)?))
        }
        "ACCOUNT_UPDATE" => match message["a"]["m"].as_str() {
            // The fill of an order has its own event, with the profit and the fee.
            Some("ORDER") => None,
            // This is the only event of a new margin type.
            Some("MARGIN_TYPE_CHANGE") => Some(Event::SettingsChanged),
            _ => Some(Event::IncomeBooked),
        },
        "ACCOUNT_CONFIG_UPDATE" => Some(Event::SettingsChanged),
        "MARGIN_CALL" => {
            let positions = message["p"].as_array().ok_or(InvalidMessage)?;
            Some(Event::MarginCall(positions.iter().filter_map(position_name).collect()))
        }
        _ => None,
    })
}

/// Reports the status of an order, then the trade of this event. Reports nothing for a refused order: the
/// answer to the request has the reason, and the event has none.
fn order_event(fields: &Value, account: &AccountId) -> Result<Option<Event>, InvalidMessage> {
    if fields["X"] == "REJECTED" {
        return Ok(None);
    }

    let order = OrderMessage::deserialize(fields).map_err(|_| InvalidMessage)?;
    let mut reports = order.reports(account)?;

    // The event of a trade or of a liquidation has the fill among the fields of its order.
    if matches!(order.execution.as_deref(), Some("TRADE" | CALCULATED)) {
        let trade = TradeMessage::deserialize(fields).map_err(|_| InvalidMessage)?;

        // A trade without an id could count twice, because the list of trades has it under its real one.
        if trade.id > 0 && positive(&trade.qty)?.is_some() {
            let trade = trade.trade(Convention::PaidIsPositive)?;
            reports.extend(fill_reports(&reports[0], vec![(trade.key, trade.fill)]));
        }
    }
    Ok(Some(Event::Order(reports)))
}

/// Returns the symbol and the side of a position in a margin call; `None` if they cannot be parsed.
fn position_name(position: &Value) -> Option<PositionName> {
    let symbol = position["s"].as_str()?.parse().ok()?;
    let side = position_side(position["ps"].as_str()?).ok()?;
    Some((symbol, side))
}

#[cfg(test)]
mod tests {
    use domain::orders::PositionSide;
    use domain::orders::report::{Fact, VenueStatus};
    use serde_json::json;

    use super::*;

    fn event(kind: &str, message: &Value) -> Event {
        convert(kind, message, &"main".parse().unwrap()).unwrap().unwrap()
    }

    #[test]
    fn margin_call_names_its_positions() {
        let call = event(
            "MARGIN_CALL",
            &json!({"cw": "3.1", "p": [{"s": "ETHUSDT", "ps": "LONG", "pa": "1.327"}, 7]}),
        );
        assert_eq!(call, Event::MarginCall(vec![("ETHUSDT".parse().unwrap(), PositionSide::Long)]));
    }

    #[test]
    fn recorded_events_show_fill_and_stop() {
        let facts = |text: &str| {
            let message: Value = serde_json::from_str(text).unwrap();
            let Event::Order(reports) = event(message["e"].as_str().unwrap(), &message) else {
                panic!("no order")
            };
            Vec::from_iter(reports.into_iter().map(|report| report.fact))
        };

        let filled = facts(include_str!("../../../tests/recorded/annium/futures-event-3-order-filled.json"));
        let [Fact::Status { status: VenueStatus::Filled, .. }, Fact::Trades(trades)] = &filled[..] else {
            panic!("{filled:?}")
        };
        assert_eq!(trades[0].1.commission.as_ref().unwrap().amount.to_string(), "0.00000325");

        let stop = facts(include_str!("../../../tests/recorded/annium/futures-event-stop-new.json"));
        assert!(matches!(stop[..], [Fact::Status { status: VenueStatus::Open, .. }]), "{stop:?}");
    }

    #[test]
    fn new_margin_type_changes_the_settings() {
        let update = |reason: &str| event("ACCOUNT_UPDATE", &json!({"a": {"m": reason}}));
        assert_eq!(update("MARGIN_TYPE_CHANGE"), Event::SettingsChanged);
        assert_eq!(update("FUNDING_FEE"), Event::IncomeBooked);
    }

    /// The event of a liquidation has the trade id (`t`) 0. It must report the status and the cause, but no
    /// fill.
    #[test]
    fn trade_without_id_is_not_booked() {
        let order = json!({"s": "BTCUSDT", "c": "x", "S": "SELL", "ps": "BOTH", "o": "LIQUIDATION", "q": "1", "p": "9", "z": "1",
            "x": "CALCULATED", "X": "NEW_INSURANCE", "i": 8, "t": 0, "l": "1", "L": "9", "m": false, "T": 7});
        let Event::Order(reports) = event("ORDER_TRADE_UPDATE", &json!({"o": order})) else {
            panic!("no order")
        };

        let facts = Vec::from_iter(reports.into_iter().map(|report| report.fact));
        assert!(
            matches!(facts[..], [Fact::Status { status: VenueStatus::Filled, .. }, Fact::Forced(_)]),
            "{facts:?}"
        );
    }
}
