//! The history of one account's positions, read from the ledger of its exchange and from nothing else.
//!
//! Amounts are floats: the figures compare two bots, and are no books.

use std::collections::{BTreeMap, BTreeSet};

use crate::exchange::{AlgoOrder, Ledger, Order, Trade};

/// Value, in the quote asset, below which a part of a position needs no stop. It is twice the exchange's
/// minimum order.
const DUST_NOTIONAL: f64 = 10.0;

/// Share of a position that can lack a stop, or remain after its exit, because of fees and the lot step.
const DUST_SHARE: f64 = 0.02;

/// Types of the orders that limit a loss, on Spot and on futures.
const STOP_LOSSES: [&str; 5] =
    ["STOP_LOSS", "STOP_LOSS_LIMIT", "STOP", "STOP_MARKET", "TRAILING_STOP_MARKET"];

/// The market, the symbol and the position side.
pub(super) type Key = (&'static str, String, String);

/// Start and end on the exchange's clock, in milliseconds since 1970.
pub(super) type Span = (i64, i64);

#[derive(Default)]
pub(super) struct Record {
    /// The times in which a part of a position had no stop.
    pub without_stop: Vec<(Key, Span)>,
    /// The times from an entry until the position was flat again, or until the end of the run.
    pub round_trips: Vec<(Key, Span)>,
    /// The symbols in which a position was liquidated.
    pub liquidated: BTreeSet<String>,
    /// After fees, with the open positions at the last price.
    pub profit: f64,
}

enum Change<'a> {
    Trade(&'a Trade),
    /// The owner sells this quantity on Spot, which can be the bot's coins or the holdings.
    SaleByHand(f64),
    /// A stop begins or, with a quantity below zero, ends. It closes a long position if it sells.
    Cover {
        sells: bool,
        quantity: f64,
    },
}

/// One position, while its changes are replayed.
#[derive(Default)]
struct Position {
    /// Without the remainders of earlier round trips. Negative if it is short.
    quantity: f64,
    /// The part that was sold by hand. The bot does not know that, and sells it again from the holdings.
    sold_by_hand: f64,
    peak: f64,
    price: f64,
    /// The quantities of the stops that buy, and of those that sell.
    cover: [f64; 2],
    opened_ms: Option<i64>,
    bare_since_ms: Option<i64>,
}

impl Record {
    /// `by_hand` has the client order ids of the owner's orders. `price_of` returns the last price of a
    /// symbol on a market.
    pub(super) fn of(
        ledger: &Ledger,
        account: &str,
        by_hand: &BTreeSet<String>,
        price_of: impl Fn(&str, &str) -> Option<f64>,
    ) -> Record {
        let mut record = Record::default();
        for (key, mut changes) in changes_of(ledger, account, by_hand) {
            changes.sort_by_key(|(at_ms, _)| *at_ms);
            record.profit += profit_of(&changes, price_of(key.0, &key.1));
            record.replay(&key, &changes, ledger.now_ms);
        }

        let forced =
            ledger.futures.orders.iter().filter(|order| order.client_order_id.starts_with("autoclose-"));
        record.liquidated = forced.filter(|it| it.account == account).map(|it| it.symbol.clone()).collect();
        record
    }

    fn replay(&mut self, key: &Key, changes: &[(i64, Change<'_>)], end_ms: i64) {
        let mut position = Position::default();

        // A stop that triggers ends in the same millisecond as its position.
        for moment in changes.chunk_by(|one, other| one.0 == other.0) {
            moment.iter().for_each(|(_, change)| position.apply(change));
            let is_open = position.settle();
            let is_bare = is_open && position.lacks_stop();

            let at_ms = moment[0].0;
            self.round_trips
                .extend(follow(&mut position.opened_ms, is_open, at_ms).map(|it| (key.clone(), it)));
            self.without_stop
                .extend(follow(&mut position.bare_since_ms, is_bare, at_ms).map(|it| (key.clone(), it)));
        }

        self.round_trips.extend(position.opened_ms.map(|from_ms| (key.clone(), (from_ms, end_ms))));
        self.without_stop.extend(position.bare_since_ms.map(|from_ms| (key.clone(), (from_ms, end_ms))));
    }
}

/// Times a condition. Returns the span in which it has held, at the moment at which it ends.
fn follow(since_ms: &mut Option<i64>, holds: bool, at_ms: i64) -> Option<Span> {
    if holds {
        since_ms.get_or_insert(at_ms);
        return None;
    }
    since_ms.take().map(|from_ms| (from_ms, at_ms))
}

impl Position {
    fn apply(&mut self, change: &Change<'_>) {
        match *change {
            Change::Trade(trade) => {
                self.quantity += received(trade);
                self.price = number(&trade.price);

                // Those holdings are no short position.
                let sold_again = self.sold_by_hand.min(-self.quantity).max(0.0);
                self.quantity += sold_again;
                self.sold_by_hand -= sold_again;
            }
            Change::SaleByHand(quantity) => {
                let taken = quantity.min(self.quantity).max(0.0);
                self.quantity -= taken;
                self.sold_by_hand += taken;
            }
            Change::Cover { sells, quantity } => self.cover[usize::from(sells)] += quantity,
        }
    }

    /// Returns whether the position is open. If not, its remainder is dropped, because those would add up.
    fn settle(&mut self) -> bool {
        self.peak = self.peak.max(self.quantity.abs());
        let is_open = !self.is_dust(self.quantity.abs(), self.peak);
        if !is_open {
            (self.quantity, self.peak) = (0.0, 0.0);
        }
        is_open
    }

    fn lacks_stop(&self) -> bool {
        let size = self.quantity.abs();
        !self.is_dust(size - self.cover[usize::from(self.quantity > 0.0)], size)
    }

    fn is_dust(&self, part: f64, whole: f64) -> bool {
        part <= whole * DUST_SHARE || part * self.price < DUST_NOTIONAL
    }
}

/// Returns the trades and the changes of cover of each position, with their times.
fn changes_of<'a>(
    ledger: &'a Ledger,
    account: &str,
    by_hand: &BTreeSet<String>,
) -> BTreeMap<Key, Vec<(i64, Change<'a>)>> {
    // On futures the owner and the bot share one position. On Spot the owner has coins of their own.
    let of_owner = ledger.spot.orders.iter().filter(|order| by_hand.contains(&order.client_order_id));
    let of_owner = BTreeSet::from_iter(of_owner.map(|order| ("spot", &order.symbol, order.order_id)));

    let mut changes: BTreeMap<Key, Vec<_>> = BTreeMap::new();
    for (product, market) in [("spot", &ledger.spot), ("futures", &ledger.futures)] {
        for trade in market.trades.iter().filter(|trade| trade.account == account) {
            let key = (product, trade.symbol.clone(), trade.position_side.clone());
            let change = match (of_owner.contains(&(product, &trade.symbol, trade.order_id)), trade.is_buyer)
            {
                (false, _) => Change::Trade(trade),
                (true, false) => Change::SaleByHand(number(&trade.qty)),
                (true, true) => continue,
            };
            changes.entry(key).or_default().push((trade.time, change));
        }
    }

    let spot = ledger.spot.orders.iter().filter(|order| order.account == account).filter_map(spot_stop);
    let futures = ledger.futures.algo_orders.iter().filter(|order| order.account == account);
    for Stop { key, sells, quantity, from_ms, until_ms } in spot.chain(futures.filter_map(futures_stop)) {
        let list = changes.entry(key).or_default();
        list.push((from_ms, Change::Cover { sells, quantity }));
        list.extend(until_ms.map(|until_ms| (until_ms, Change::Cover { sells, quantity: -quantity })));
    }
    changes
}

/// A stop-loss, for as long as it has waited for its trigger. One that then rests unfilled protects nothing.
struct Stop {
    key: Key,
    sells: bool,
    quantity: f64,
    from_ms: i64,
    until_ms: Option<i64>,
}

fn spot_stop(order: &Order) -> Option<Stop> {
    let triggered_ms = Some(order.working_time).filter(|at_ms| *at_ms > 0);
    STOP_LOSSES.contains(&&*order.order_type).then(|| Stop {
        key: ("spot", order.symbol.clone(), String::new()),
        sells: order.side == "SELL",
        quantity: number(&order.orig_qty),
        from_ms: order.time,
        until_ms: triggered_ms.or((!order.is_open()).then_some(order.update_time)),
    })
}

fn futures_stop(order: &AlgoOrder) -> Option<Stop> {
    // Greater than any position, and small enough that its subtraction leaves the other stops exact.
    const WHOLE_POSITION: f64 = 1e7;

    let triggered_ms = Some(order.trigger_time).filter(|at_ms| *at_ms > 0);
    STOP_LOSSES.contains(&&*order.order_type).then(|| Stop {
        key: ("futures", order.symbol.clone(), order.position_side.clone()),
        sells: order.side == "SELL",
        quantity: if order.close_position { WHOLE_POSITION } else { number(&order.quantity) },
        from_ms: order.create_time,
        until_ms: triggered_ms.or((order.algo_status != "NEW").then_some(order.update_time)),
    })
}

/// Returns the profit of a position's trades. Without a price, what is left counts at that of the last trade.
fn profit_of(changes: &[(i64, Change<'_>)], last_price: Option<f64>) -> f64 {
    let (mut cash, mut quantity, mut price) = (0.0, 0.0, 0.0);
    for (_, change) in changes {
        let Change::Trade(trade) = change else { continue };
        let is_fee_in_quote = trade.commission_asset.as_ref().is_some_and(|it| trade.symbol.ends_with(it));

        price = number(&trade.price);
        quantity += received(trade);
        cash -= bought(trade) * price + if is_fee_in_quote { number(&trade.commission) } else { 0.0 };
    }
    cash + quantity * last_price.unwrap_or(price)
}

/// Returns the quantity of a trade, below zero for a sale.
fn bought(trade: &Trade) -> f64 {
    if trade.is_buyer { number(&trade.qty) } else { -number(&trade.qty) }
}

/// Returns the same, less a fee in the base asset.
fn received(trade: &Trade) -> f64 {
    let is_fee_in_base = trade.commission_asset.as_ref().is_some_and(|it| trade.symbol.starts_with(it));
    bought(trade) - if is_fee_in_base { number(&trade.commission) } else { 0.0 }
}

fn number(text: &str) -> f64 {
    text.parse().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn trade(time: i64, quantity: f64, price: &str) -> Value {
        json!({"account": "main", "symbol": "ETHUSDT", "time": time, "qty": quantity.abs().to_string(),
               "isBuyer": quantity > 0.0, "price": price, "commission": "1", "commissionAsset": "USDT"})
    }

    fn stop(time: i64, quantity: &str, status: &str, update_time: i64, working_time: i64) -> Value {
        json!({"account": "main", "symbol": "ETHUSDT", "type": "STOP_LOSS_LIMIT", "side": "SELL", "time": time,
               "origQty": quantity, "status": status, "updateTime": update_time, "workingTime": working_time})
    }

    fn record(spot: Value, futures: Value) -> Record {
        let (spot, futures) =
            (serde_json::from_value(spot).unwrap(), serde_json::from_value(futures).unwrap());
        let ledger = Ledger { now_ms: 100, spot, futures, ..Ledger::default() };
        Record::of(&ledger, "main", &["hand".into()].into(), |_, _| Some(80.0))
    }

    fn spans(list: &[(Key, Span)]) -> Vec<Span> {
        list.iter().map(|(_, span)| *span).collect()
    }

    #[test]
    fn added_coins_and_passed_stop_lack_cover() {
        let trades = [trade(10, 1.0, "100"), trade(20, 1.0, "100")];
        let orders = [stop(12, "0.999", "CANCELED", 30, -1), stop(31, "2", "NEW", 60, 60)];
        let record = record(json!({"trades": trades, "orders": orders}), json!({}));

        assert_eq!(spans(&record.without_stop), [(10, 12), (20, 31), (60, 100)]);
        assert_eq!(spans(&record.round_trips), [(10, 100)]);
        assert_eq!(record.profit, -42.0);
    }

    /// The stop sells the whole position, although the owner has sold a part.
    #[test]
    fn trades_by_hand_need_no_stop() {
        let by_hand = |mut trade: Value| {
            trade["orderId"] = 7.into();
            trade
        };
        let trades = [
            trade(10, 1.0, "100"),
            by_hand(trade(20, -0.4, "100")),
            trade(50, -1.0, "90"),
            by_hand(trade(60, 5.0, "90")),
            by_hand(trade(70, -9.0, "90")),
        ];
        let order = json!({"symbol": "ETHUSDT", "orderId": 7, "clientOrderId": "hand"});
        let orders = [stop(12, "1", "FILLED", 50, 50), order];
        let record = record(json!({"trades": trades, "orders": orders}), json!({}));

        assert_eq!(spans(&record.without_stop), [(10, 12)]);
        assert_eq!(spans(&record.round_trips), [(10, 50)]);
        assert_eq!(record.profit, -12.0);
    }

    #[test]
    fn triggered_stop_ends_round_trip() {
        let trades = [trade(10, -5.0, "100"), trade(50, 5.0, "110")];
        let stop = json!({"account": "main", "symbol": "ETHUSDT", "orderType": "STOP_MARKET", "side": "BUY",
                          "closePosition": true, "createTime": 11, "triggerTime": 50, "algoStatus": "FINISHED"});
        let forced = json!({"account": "main", "symbol": "BTCUSDT", "clientOrderId": "autoclose-7"});
        let record = record(json!({}), json!({"trades": trades, "algo_orders": [stop], "orders": [forced]}));

        assert_eq!(
            (spans(&record.without_stop), spans(&record.round_trips)),
            (vec![(10, 11)], vec![(10, 50)])
        );
        assert_eq!(Vec::from_iter(record.liquidated), ["BTCUSDT"]);
    }
}
