//! Records that an order which has passed its checks may be sent.

use crate::desk::protection::{self, Event};
use crate::desk::{DeskMut, order_store};
use crate::orders::command::OrderAnswer;
use crate::orders::order::{Chain, Sender};
use crate::orders::{Authorization, Intent, Order};
use crate::trading::Trading;
use crate::trading::venue::Valuation;

/// Authorises and stores an order that has passed its checks. Answers with the data that its sender must
/// sign. `valuation` is the price at which it counts towards limits on notionals.
pub(super) fn authorize(
    desk: &mut DeskMut<'_>,
    mut order: Order,
    sender: Sender,
    wall_ms: i64,
    valuation: Option<Valuation>,
) -> OrderAnswer {
    let window_ms = desk.view().window_ms(&order);
    let authorization = Authorization {
        serial: desk.clock.serial,
        term: desk.at.term,
        at: desk.clock.now,
        sender,
        wall_ms,
        window_ms,
    };
    order.authorize(authorization).expect("a held or new order can be authorised");
    order.valuation = valuation;

    // The desk can have changed while the order was held.
    order.market = desk.trading.configuration.market_of(order.account());

    // An exit beyond the message rates uses its strategy's extra allowance. That is judged before its own
    // message counts.
    protection::on(desk, Event::Authorizing(&order));
    count_messages(desk, &order, 1);
    // A list is one request, and so one trial of a circuit breaker.
    if sender == Sender::Cluster && !order.is_target() {
        desk.trading.count_trial(order.account());
    }

    let answer = OrderAnswer::Authorized { order: order.id, signing: desk.view().signing(&order, wall_ms) };
    desk.learn_wall_time(wall_ms);

    let id = order.id;
    order_store::put_order(desk, order);
    protection::on(desk, Event::Authorized(id));
    answer
}

/// Records and authorises an order that the cluster has made itself.
pub(super) fn authorize_closing(desk: &mut DeskMut<'_>, intent: Intent, wall_ms: i64) -> OrderAnswer {
    authorize_closing_in(desk, intent, None, wall_ms)
}

/// Does the same for an order that can be a conditional replacement.
pub(super) fn authorize_closing_in(
    desk: &mut DeskMut<'_>,
    intent: Intent,
    chain: Option<Chain>,
    wall_ms: i64,
) -> OrderAnswer {
    let instrument = desk.trading.configuration.instrument_of(&intent.account, &intent.symbol);
    let market = desk.trading.account_price(&intent.account, &intent.symbol, wall_ms);
    let valuation = instrument.zip(market).map(|(instrument, market)| instrument.valuation(market.price));

    let order =
        Order { is_closing: true, chain: chain.map(Box::new), ..desk.view().new_order(intent, wall_ms) };
    authorize(desk, order, Sender::Cluster, wall_ms, valuation)
}

/// Counts requests to the venue towards the message rates of the order's account, strategy and symbol.
pub(super) fn count_messages(desk: &mut DeskMut<'_>, order: &Order, messages: u64) {
    let Some(strategy) = order.acting_strategy() else { return };
    let Trading { counters, configuration, .. } = &mut **desk.trading;
    let names = (order.account(), strategy, order.symbol());
    counters.count_messages(configuration, names, messages, desk.clock.now);
}
