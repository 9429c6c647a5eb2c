//! The checks with a purchase and its sale: the list of trades, balances, fees, rounding and events.
//!
//! They compare the log with the exchange, over all fills of the drill. That includes resting orders that the
//! market has reached. `trader` has the orders as the log shows them, and `witness` asks the exchange
//! directly.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Instant;

use cli_common::failure::Failure;
use domain::limits::TRADE_TIME_SKEW_MS_MAX;
use rust_decimal::Decimal;
use tenure_client::Client;
use tokio::time::sleep;
use wire::v1::probe_request::Probe;
use wire::v1::{self, PlainProbe, Side, TimeInForce};

use super::super::limits::{AMOUNT_PLACES, CHECK_ATTEMPTS_MAX, EVENTS_WITHIN, POLL_INTERVAL};
use super::super::steps::failed;
use super::answers::{deviation, number, status_name};
use super::prices::round_down;
use super::witness::{Queries, shown_id};
use super::{Trial, Verdict};

/// The exchange's balance less the log's, by asset.
type Differences = BTreeMap<String, Decimal>;

/// The facts that one check leaves for a later one.
#[derive(Default)]
pub struct Books {
    /// The failure of the subscription to events.
    subscription: Option<Failure>,
    /// The differences before the purchase, which are not the drill's. `None`: nothing was bought.
    opening: Option<Differences>,
}

impl Trial {
    /// The exchange lists the fills of an order among the account's trades. Reconciliation reads them there.
    pub(super) async fn check_trade(&mut self) -> Result<Verdict, Failure> {
        let (opening, _) = self.differences().await?;
        let order = self.buy().await?;
        self.books.opening = Some(opening);

        for (logged, listed) in self.listed_fills().await? {
            if !is_same_trade(&logged, &listed) {
                let v1::Fill { trade_id: id, quantity, price, .. } = &listed;
                let answered = format!("{} at {}", logged.quantity, logged.price);
                return Err(deviation(format!(
                    "trade {id} is listed as {quantity} at {price}, and was {answered}"
                )));
            }
        }
        let filled = number(&order.filled_quantity).normalize();
        Ok(Verdict::Holds(format!(
            "bought {filled} at {}, as the list of trades shows",
            order.average_price()
        )))
    }

    /// Balances change by the fills and their fees, and by nothing else.
    pub(super) async fn check_balances(&mut self) -> Result<Verdict, Failure> {
        let Some(opening) = self.books.opening.clone() else { return Ok(nothing_traded()) };

        // Errors of the purchase and of the sale could cancel out, so each is compared.
        let after_purchase = self.compare_balances(&opening).await;
        let sold = self.sell().await;
        after_purchase?;
        let after =
            if sold? { "the purchase and after the sale" } else { "the purchase; it could not be sold" };

        let assets = self.compare_balances(&opening).await?;
        Ok(Verdict::Holds(format!("{} equal the log after {after}", Vec::from_iter(assets).join(", "))))
    }

    /// The verification of the journal reads trades by time. It needs the list in order, from the millisecond
    /// that it asks for, and with times near those of the answers and events. On Spot a short list is
    /// read without a start, so only futures prove that.
    pub(super) async fn check_by_time(&mut self) -> Result<Verdict, Failure> {
        let fills = self.listed_fills().await?;
        let Some((_, last)) = fills.iter().max_by_key(|(_, listed)| listed.time_ms) else {
            return Ok(nothing_traded());
        };

        let mut skew_ms = 0;
        for (logged, listed) in &fills {
            skew_ms = skew_ms.max(logged.time_ms.map_or(0, |logged_ms| logged_ms.abs_diff(listed.time_ms())));
            if skew_ms > TRADE_TIME_SKEW_MS_MAX.cast_unsigned() {
                let id = &listed.trade_id;
                return Err(deviation(format!("trade {id} is listed {skew_ms} ms from its time in the log")));
            }
        }

        let mut starts = Vec::from_iter(fills.iter().map(|(_, listed)| listed.time_ms()).min());
        starts.extend([last.time_ms(), last.time_ms() + 1]);
        for from_ms in starts {
            let trades = self.witness.ask(Probe::TradesFromMs(from_ms)).await?.trades;
            let is_listed = trades.iter().any(|trade| has_same_ids(trade, last));
            if is_listed != (from_ms <= last.time_ms()) || !trades.is_sorted_by_key(v1::Fill::time_ms) {
                let id = &last.trade_id;
                return Err(deviation(format!(
                    "the list from {from_ms} ms is out of order, or does not begin there: trade {id} is at {} ms",
                    last.time_ms()
                )));
            }
        }
        Ok(Verdict::Holds(format!(
            "trades are listed in order, within {skew_ms} ms of their times in the log"
        )))
    }

    /// The answer to an order, on futures its event, and the list of trades name the same fee with the same
    /// sign.
    pub(super) async fn check_fees(&mut self) -> Result<Verdict, Failure> {
        let fills = self.listed_fills().await?;
        if fills.is_empty() {
            return Ok(nothing_traded());
        }

        let mut paid = BTreeMap::<&str, Decimal>::new();
        for (logged, listed) in &fills {
            if fee(logged) != fee(listed) {
                let spoken =
                    |fill| fee(fill).map_or("none".into(), |(amount, asset)| format!("{amount} {asset}"));
                let id = &listed.trade_id;
                let listed = spoken(listed);
                let logged = spoken(logged);
                return Err(deviation(format!(
                    "the fee of trade {id} is listed as {listed}, and was {logged}"
                )));
            }
            if let Some((amount, asset)) = fee(listed) {
                *paid.entry(asset).or_default() += amount;
            }
        }

        let paid =
            Vec::from_iter(paid.iter().map(|(asset, amount)| format!("{} {asset}", amount.normalize())));
        let paid = if paid.is_empty() { "none was charged".into() } else { paid.join(", ") };
        Ok(Verdict::Holds(format!("answers and trades name the same fees: {paid}")))
    }

    /// The quote amount of a fill is its price times its quantity, rounded by less than the last decimal
    /// place.
    pub(super) async fn check_rounding(&mut self) -> Result<Verdict, Failure> {
        let fills = self.listed_fills().await?;
        if fills.is_empty() {
            return Ok(nothing_traded());
        }

        let mut down = 0;
        let mut up = 0;
        for (_, listed) in &fills {
            let product = number(&listed.price).saturating_mul(number(&listed.quantity)).normalize();
            let error = number(listed.quote_quantity()) - product;
            if error.abs() >= Decimal::new(1, AMOUNT_PLACES) {
                let id = &listed.trade_id;
                let amount = listed.quote_quantity.as_deref().unwrap_or("missing");
                return Err(deviation(format!(
                    "the amount of trade {id} is {amount}, and price times quantity is {product}"
                )));
            }
            down += usize::from(error < Decimal::ZERO);
            up += usize::from(error > Decimal::ZERO);
        }
        let exact = fills.len() - down - up;
        Ok(Verdict::Holds(format!("amounts of trades: {exact} exact, {down} rounded down, {up} rounded up")))
    }

    /// Subscribes to events, which must precede the first order. [`Self::check_events`] reports a failure.
    pub(super) async fn subscribe(&mut self) {
        self.books.subscription = self.witness.ask(Probe::Events(PlainProbe {})).await.err();
    }

    /// Each fill, and the end of each order, arrives as an event that agrees with the log.
    pub(super) async fn check_events(&mut self) -> Result<Verdict, Failure> {
        if let Some(failure) = self.books.subscription.take() {
            return Err(failure);
        }
        if self.witness.has_reconnected {
            return Err(failed(
                "the subscription was lost with the connection to its node",
                "run the drill again",
            ));
        }

        let started = Instant::now();
        let mut events = Vec::new();
        loop {
            events.extend(self.witness.ask(Probe::Events(PlainProbe {})).await?.orders);
            match self.trader.orders().find_map(|order| missing_event(order, &events)) {
                None => {
                    return Ok(Verdict::Holds(
                        "each fill and each end of an order arrived as an event".into(),
                    ));
                }
                Some(missing) if started.elapsed() > EVENTS_WITHIN => {
                    return Err(deviation(format!("after {EVENTS_WITHIN:?} no event shows {missing}")));
                }
                Some(_) => sleep(POLL_INTERVAL).await,
            }
        }
    }

    /// Returns the base asset that the drill has bought and not sold, after fees.
    pub(super) fn position(&self) -> Decimal {
        let mut position = Decimal::ZERO;
        for order in self.trader.orders() {
            let filled = number(&order.filled_quantity);
            position += if order.side() == Side::Buy { filled } else { -filled };
            position -= order.fees.get(&self.plan.instrument.base).map_or(Decimal::ZERO, |fee| number(fee));
        }
        position.normalize()
    }

    /// Buys at a limit, which unlike a market order cannot run through a thin book. A part is enough.
    pub(super) async fn buy(&mut self) -> Result<v1::Order, Failure> {
        for _ in 0..CHECK_ATTEMPTS_MAX {
            let prices = self.prices().await?;
            let Some(price) = prices.buying else { continue };
            let order = self.take(Side::Buy, prices.quantity, price).await?;
            if !order.fills.is_empty() {
                return Ok(order);
            }
        }
        Err(failed("the book has no offer that the drill can buy", "choose a symbol with more orders"))
    }

    /// Sells as much of the position as the rules and the book allow. Returns whether anything was sold.
    async fn sell(&mut self) -> Result<bool, Failure> {
        let bought = self.position();
        for _ in 0..CHECK_ATTEMPTS_MAX {
            let quantity = round_down(self.position(), self.plan.rules.step);
            if quantity < self.plan.rules.quantity_min {
                break;
            }
            match self.prices().await?.selling {
                Some(price) if quantity.saturating_mul(price) >= self.plan.rules.notional_min => {
                    self.take(Side::Sell, quantity, price).await?;
                }
                _ => break,
            }
        }
        Ok(self.position() < bought)
    }

    /// Places an immediate-or-cancel order, and returns it once it is closed and has all its fills.
    async fn take(&mut self, side: Side, quantity: Decimal, price: Decimal) -> Result<v1::Order, Failure> {
        let order = self.trader.limit(side, TimeInForce::Ioc, quantity, price);
        let order = self.trader.place(order).await?;
        self.trader.closed(&order.key).await
    }

    fn fills(&self) -> impl Iterator<Item = &v1::Fill> {
        self.trader.orders().flat_map(|order| &order.fills)
    }

    /// Returns each fill of the drill as the log has it, and as the exchange lists it.
    async fn listed_fills(&mut self) -> Result<Vec<(v1::Fill, v1::Fill)>, Failure> {
        let logged = Vec::from_iter(self.fills().cloned());
        let traded = self.trader.orders().filter(|order| !order.fills.is_empty());
        let Some(first) = traded.min_by_key(|order| order.timestamp_ms) else { return Ok(Vec::new()) };

        // The exchange takes an order whose timestamp is somewhat ahead of its own clock.
        let from_ms = first.timestamp_ms().saturating_sub_unsigned(first.window_ms());

        // The answer counts only once it lists every fill of the log.
        let pair = |answer: v1::ProbeResponse| {
            let listed =
                |fill: &v1::Fill| answer.trades.iter().find(|trade| has_same_ids(trade, fill)).cloned();
            logged.iter().map(|fill| Some((fill.clone(), listed(fill)?))).collect::<Option<Vec<_>>>()
        };
        self.witness.until("the drill's fills among the trades", Probe::TradesFromMs(from_ms), pair).await
    }

    /// Waits until the balances that the fills have changed agree with the log, and returns their assets.
    /// Fails if they still differ once they show the last fill, or at the timeout.
    async fn compare_balances(&mut self, opening: &Differences) -> Result<BTreeSet<String>, Failure> {
        let v1::Instrument { base, quote, .. } = &self.plan.instrument;
        let fee_assets = self.fills().filter_map(fee).map(|(_, asset)| asset);

        // A futures trade changes no balance of the base asset.
        let base = (!self.plan.is_futures()).then_some(&**base);
        let assets = BTreeSet::from_iter(fee_assets.chain(base).chain([&**quote]).map(str::to_owned));
        let last_fill_ms = self.fills().filter_map(|fill| fill.time_ms).max();

        // The log has a fill unrounded until it learns the exchange's amount. So each fill can differ by one
        // unit of the last decimal place.
        let tolerance = Decimal::new(1, AMOUNT_PLACES) * Decimal::from(self.fills().count());

        let mut queries = Queries::begin();
        loop {
            let (differences, updated_ms) = self.differences().await?;
            let mut wrong = Vec::new();
            for asset in &assets {
                // An asset is wrong only if it differs now, and by another amount than before the purchase.
                let now = differences.get(asset).copied().unwrap_or_default();
                let grown = now - opening.get(asset).copied().unwrap_or_default();
                if now.abs() > tolerance && grown.abs() > tolerance {
                    wrong.push(format!("{} {asset}", grown.normalize()));
                }
            }
            if wrong.is_empty() {
                self.witness.note_lag(&queries, "a fill in the balances");
                return Ok(assets);
            }

            // Balances that show the last fill do not lag, so waiting longer would not help.
            queries.note_miss();
            let is_final = queries.age() > self.witness.read_lag() && updated_ms >= last_fill_ms;
            if is_final || !queries.pause().await {
                let wrong = wrong.join(", ");
                return Err(deviation(format!(
                    "the exchange's balances differ from fills and fees by {wrong}"
                )));
            }
        }
    }

    /// Returns the present differences, and the exchange's time of the last change that they show.
    async fn differences(&mut self) -> Result<(Differences, Option<i64>), Failure> {
        let actual = self.witness.ask(Probe::Balances(PlainProbe {})).await?;
        let request = v1::BalancesRequest { account: self.trader.template.account.clone() };
        let read = async |node| Client::accounts(node).balances(request.clone()).await;
        let logged = self.client.call_repeatable(read).await?;

        let mut differences = Differences::new();
        for (asset, amount) in &actual.balances {
            differences.insert(asset.clone(), number(amount));
        }
        for balance in logged.balances {
            *differences.entry(balance.asset).or_default() -= number(&balance.expected);
        }
        Ok((differences, actual.balances_updated_ms))
    }
}

/// Returns the first fact of an order that no event shows.
fn missing_event(order: &v1::Order, events: &[v1::ExchangeOrder]) -> Option<String> {
    let venue_order_id = shown_id(order)?;
    let of_order = || events.iter().filter(|event| event.venue_order_id == venue_order_id);

    for fill in &order.fills {
        let mut shown = of_order().flat_map(|event| &event.fills);
        if !shown.any(|shown| is_same_trade(shown, fill) && fee(shown) == fee(fill)) {
            return Some(format!("trade {} of order {} as the log has it", fill.trade_id, order.order_id));
        }
    }

    // After a lost answer the log knows an order only by its client order id.
    let shows_end = of_order()
        .any(|event| event.status == order.status && event.client_order_id() == order.client_order_id);
    (!shows_end).then(|| format!("order {} as {}", order.order_id, status_name(order.status())))
}

fn has_same_ids(one: &v1::Fill, other: &v1::Fill) -> bool {
    one.trade_id == other.trade_id && one.venue_order_id == other.venue_order_id
}

fn is_same_trade(one: &v1::Fill, other: &v1::Fill) -> bool {
    has_same_ids(one, other)
        && number(&one.quantity) == number(&other.quantity)
        && number(&one.price) == number(&other.price)
}

/// Returns the amount and the asset of a fill's fee. A fee of 0 is none, whatever asset it names.
fn fee(fill: &v1::Fill) -> Option<(Decimal, &str)> {
    let amount = number(fill.commission());
    (!amount.is_zero()).then(|| (amount.normalize(), fill.commission_asset()))
}

pub(super) fn nothing_traded() -> Verdict {
    Verdict::NotTried("nothing was bought".into())
}
