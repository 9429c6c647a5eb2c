//! Parses order requests. All errors in a request are reported at once.
//!
//! A request is parsed before anything is proposed. A malformed order is refused as `INVALID_ORDER`, and any
//! other malformed request as `INVALID`.

use domain::limits::HOLD_MS_MAX;
use domain::orders::command::{BotState, StateFiles, Submit};
use domain::orders::id::{ClientOrderId, OrderId};
use domain::orders::intent::Intent;
use domain::orders::options::Options;
use domain::orders::order::Sender;
use domain::orders::tombstone::StrategyKey;
use domain::{Decimal, LeaseName, Serial, Token};
use wire::v1;

use crate::faults::RequestErrors;
use crate::lease_state::parse_change;
use crate::order::enums::{
    order_type, position_side, self_trade_prevention, side, time_in_force, working_type,
};

/// Parses a new order. Returns `None` if it is malformed, after adding the errors.
pub(super) fn submit(
    order: Option<&v1::NewOrder>,
    sender: Sender,
    faults: &mut RequestErrors,
) -> Option<Submit> {
    let Some(order) = order else {
        faults.add_error("order", "missing");
        return None;
    };
    let hold_ms = order.hold_ms;
    if hold_ms > HOLD_MS_MAX {
        faults.add_error("hold_ms", format!("must be at most {HOLD_MS_MAX}"));
    }

    faults.known::<v1::StateFiles>("state_files", order.state_files);
    let files = match order.state_files() {
        v1::StateFiles::Unspecified => StateFiles::None,
        v1::StateFiles::Saved => StateFiles::Saved,
        v1::StateFiles::Unsaved => StateFiles::Unsaved,
    };
    // An order can carry new values for the state of its lease, and reports whether the bot's files are
    // saved.
    let state = BotState { change: parse_change("state", &order.state, faults), files };

    let intent = intent(order, faults)?;
    // The leader sets `wall_ms`, the time that the sender signs.
    Some(Submit { intent, sender, hold_ms, wall_ms: None, state })
}

/// Parses the terms of an order. It parses every field before it gives up, so that the client gets all
/// errors.
fn intent(order: &v1::NewOrder, faults: &mut RequestErrors) -> Option<Intent> {
    // The accessors of these fields would take an unknown number for an unset field.
    faults.known::<v1::TimeInForce>("time_in_force", order.time_in_force);
    faults.known::<v1::SelfTradePrevention>("self_trade_prevention", order.self_trade_prevention);
    faults.known::<v1::WorkingType>("working_type", order.working_type);
    let side = side(order.side(), faults);
    let order_type = order_type("type", order.r#type(), faults);

    // Every field is named, so that a new one does not compile until it is parsed.
    let v1::NewOrder {
        key,
        account,
        strategy,
        algorithm,
        trader,
        symbol,
        side: _,
        r#type: _,
        time_in_force: _,
        quantity,
        price,
        stop_price,
        reduce_only,
        lease,
        token,
        hold_ms: _,
        trailing_delta_bps,
        self_trade_prevention: _,
        venue_strategy_id,
        venue_strategy_type,
        quote_quantity,
        position_side: _,
        working_type: _,
        close_position,
        state: _,
        state_files: _,
        price_protect,
        expires_with_position,
        expires_at_ms,
    } = order;
    let time_in_force = time_in_force(order.time_in_force(), order_type);
    let key = faults.parse("key", key);
    let account = faults.parse("account", account);
    let strategy = faults.parse("strategy", strategy);
    let algorithm = faults.parse("algorithm", algorithm);
    let trader = faults.parse("trader", trader);
    let symbol = faults.parse("symbol", symbol);

    // An order by amount, and one that closes the whole position, can leave the quantity out.
    let needs_no_quantity = quote_quantity.is_some() || *close_position;
    let quantity = if needs_no_quantity && quantity.is_empty() {
        Some(Decimal::ZERO)
    } else {
        faults.parse("quantity", quantity)
    };
    let price = faults.optional("price", price.as_ref());
    let stop_price = faults.optional("stop_price", stop_price.as_ref());

    let options = Options {
        trailing_delta_bps: *trailing_delta_bps,
        self_trade_prevention: self_trade_prevention(order.self_trade_prevention()),
        venue_strategy_id: *venue_strategy_id,
        venue_strategy_type: *venue_strategy_type,
        quote_quantity: faults.optional("quote_quantity", quote_quantity.as_ref()),
        list_name: None,
        position_side: position_side(order.position_side, faults),
        working_type: working_type(order.working_type()),
        close_position: *close_position,
        price_protect: *price_protect,
        expires_with_position: *expires_with_position,
        expires_at_ms: *expires_at_ms,
        // Only the cluster sets this, when it adds `reduce_only` to a futures order.
        made_reducing: false,
        asked_quantity: None,
        former_id: None,
    };
    let (lease, token) = authority(lease, *token, faults).unzip();

    Some(Intent {
        key: key?,
        account: account?,
        strategy: strategy?,
        algorithm: algorithm?,
        trader: trader?,
        symbol: symbol?,
        side: side?,
        order_type: order_type?,
        time_in_force,
        quantity: quantity?,
        price,
        stop_price,
        reduce_only: *reduce_only,
        options,
        lease: lease?,
        token: token?,
    })
}

/// Parses the lease that authorises the request, and its fencing token.
pub(crate) fn authority(lease: &str, token: u64, faults: &mut RequestErrors) -> Option<(LeaseName, Token)> {
    let name = LeaseName::new(lease);
    if name.is_none() {
        faults.add_error("lease", "must be the name of the lease that the bot holds");
    }
    let token = Token::from_u64(token).filter(|token| token.as_u64() > 0);
    if token.is_none() {
        faults.add_error("token", "must be the fencing token of the lease");
    }
    Some((name?, token?))
}

/// Identifies an order, by its id, client order id or key.
#[derive(Clone, Debug)]
pub(super) enum OrderRef {
    Id(OrderId),
    Client(ClientOrderId),
    Key(StrategyKey),
}

impl OrderRef {
    pub(super) fn id(id: u64) -> Self {
        Self::Id(OrderId(Serial(id)))
    }

    pub(super) fn client(text: &str, faults: &mut RequestErrors) -> Option<Self> {
        let client = ClientOrderId::parse(text);
        if client.is_none() {
            faults.add_error(
                "client_order_id",
                "not an id that a cluster assigned: it must be q and 15 characters of a-z and 0-9",
            );
        }
        client.map(Self::Client)
    }

    pub(super) fn key(strategy: &str, key: &str, faults: &mut RequestErrors) -> Option<Self> {
        let strategy = faults.parse("strategy", strategy);
        let key = faults.parse("key", key);
        Some(Self::Key((strategy?, key?)))
    }

    /// Adds the error for a request that names no order. Always returns `None`.
    pub(super) fn missing(faults: &mut RequestErrors) -> Option<Self> {
        faults.add_error("order_id", "missing; set order_id or client_order_id");
        None
    }
}
