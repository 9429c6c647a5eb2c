//! The smallest quantity and the prices that pass the rules of the desk and the exchange in the present
//! market. No I/O.

use cli_common::failure::Failure;
use rust_decimal::Decimal;
use wire::v1;

use super::super::limits::{NOTIONAL_MARGIN_BPS, TRIGGER_DISTANCE_BPS};
use super::super::steps::failed;
use super::answers::number;

/// The number of different distances. Successive orders take them in turn, so that the desk sees no
/// duplicates.
const DISTANCES: usize = 32;

/// The rules that an order must pass.
pub struct Rules {
    pub tick: Decimal,
    pub step: Decimal,
    pub quantity_min: Decimal,
    pub notional_min: Decimal,
    pub order_types: Vec<v1::OrderType>,
    /// The greatest distance of a price from the market.
    pub distance_bps: u32,
    /// Whether a buyer can pay its fee in the asset that it gets, as on Spot.
    pub has_fee_in_base: bool,
}

#[derive(Debug, PartialEq, Eq)]
pub struct Prices {
    /// The quantity of each BUY. What is left of it after the fee is still enough for a SELL.
    pub quantity: Decimal,
    /// A BUY at this price rests below the market.
    pub resting: Decimal,
    /// A BUY with this stop price waits above the market.
    pub stop: Decimal,
    /// Stop prices that the market reaches with its next move up, or down.
    pub just_above: Decimal,
    pub just_below: Decimal,
    /// A BUY, or a SELL, at this price trades at once. `None`: that side of the book is empty.
    pub buying: Option<Decimal>,
    pub selling: Option<Decimal>,
    pub has_oco: bool,
}

impl Prices {
    /// `turn` is the number of earlier orders.
    pub fn choose(rules: &Rules, market: &v1::ProbedMarket, turn: usize) -> Result<Self, Failure> {
        let price = |text: &Option<String>| text.as_deref().map(number);
        let bid = price(&market.bid);
        let ask = price(&market.ask);
        let no_room = |why: &str| failed(format!("the symbol {why}"), "choose a symbol with more trades");

        // In a thin market the last trade can lie outside the book. Stops refer to it, and so does the desk's
        // collar.
        let last =
            price(&market.last).or(bid).or(ask).ok_or_else(|| no_room("has neither a trade nor an order"))?;
        let low = ask.map_or(last, |ask| ask.min(last));
        let high = bid.map_or(last, |bid| bid.max(last));

        // The distance shrinks with each turn, to about three quarters of the greatest, and then starts over.
        let share = Decimal::from(4 * DISTANCES - turn % DISTANCES) / Decimal::from(4 * DISTANCES);
        let distance = Decimal::new(rules.distance_bps.into(), 4) * share;
        let lower =
            |price: Decimal, by: Decimal| round_down(price.saturating_mul(Decimal::ONE - by), rules.tick);
        let raise =
            |price: Decimal, by: Decimal| round_up(price.saturating_mul(Decimal::ONE + by), rules.tick);

        // The exchange's limits move with its average price, so an order keeps a little away from them.
        let slippage = distance / Decimal::from(4);
        let buy_min = price(&market.buy_price_min).map_or(rules.tick, |limit| raise(limit, slippage));
        let buy_max = price(&market.buy_price_max).map_or(Decimal::MAX, |limit| lower(limit, slippage));
        let sell_min = price(&market.sell_price_min).map_or(rules.tick, |limit| raise(limit, slippage));

        let resting = lower(low, distance).max(buy_min).min(buy_max);
        if resting >= low || resting <= Decimal::ZERO {
            return Err(no_room(&format!("allows no BUY below its price {}", low.normalize())));
        }

        // A fee in the base asset makes the sellable quantity a step smaller.
        let spare = if rules.has_fee_in_base { rules.step } else { Decimal::ZERO };
        let notional = rules.notional_min.saturating_mul(Decimal::ONE + Decimal::new(NOTIONAL_MARGIN_BPS, 4));
        let least = notional.checked_div(resting).unwrap_or_default().max(rules.quantity_min);
        Ok(Self {
            quantity: round_up(least, rules.step).saturating_add(spare).normalize(),
            resting,
            stop: raise(high, distance).min(buy_max),
            just_above: raise(last, Decimal::new(TRIGGER_DISTANCE_BPS, 4)),
            just_below: lower(last, Decimal::new(TRIGGER_DISTANCE_BPS, 4)),
            buying: ask.map(|ask| raise(ask, slippage).min(buy_max)),
            selling: bid.map(|bid| lower(bid, slippage).max(sell_min)),
            has_oco: market.has_oco,
        })
    }
}

pub fn round_down(value: Decimal, unit: Decimal) -> Decimal {
    (value - value.checked_rem(unit).unwrap_or_default()).normalize()
}

fn round_up(value: Decimal, unit: Decimal) -> Decimal {
    let down = round_down(value, unit);
    if down == value { down } else { down.saturating_add(unit).normalize() }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Chooses prices for a market of `[bid, ask, last, buy_price_min, buy_price_max]`, where an empty text
    /// is no price.
    fn choose(market: [&str; 5], turn: usize) -> Result<Prices, Failure> {
        let [bid, ask, last, buy_price_min, buy_price_max] =
            market.map(|text| (!text.is_empty()).then(|| text.to_owned()));
        let rules = Rules {
            tick: number("0.01"),
            step: number("0.001"),
            quantity_min: number("0.001"),
            notional_min: number("5"),
            order_types: Vec::new(),
            distance_bps: 200,
            has_fee_in_base: true,
        };
        let market = v1::ProbedMarket { bid, ask, last, buy_price_min, buy_price_max, ..Default::default() };
        Prices::choose(&rules, &market, turn)
    }

    #[test]
    fn smallest_order_can_be_sold_again() {
        // Orders rest 2 % from the market, and take the book 0.5 % beyond it. The quantity is 5.25 (the
        // minimum notional with its margin) divided by 98, rounded up, plus one step for the fee.
        let prices = choose(["99.99", "100.01", "100", "", ""], 0).unwrap();
        let found =
            [prices.quantity, prices.resting, prices.stop, prices.buying.unwrap(), prices.selling.unwrap()];
        assert_eq!(found.map(|value| value.to_string()), ["0.055", "98", "102", "100.52", "99.49"]);

        let after_fee = round_down(prices.quantity * number("0.999"), number("0.001"));
        assert!(after_fee * prices.resting >= number("5"));
        assert_ne!(choose(["99.99", "100.01", "100", "", ""], 1).unwrap().resting, prices.resting);
    }

    #[test]
    fn thin_book_still_gives_resting_prices() {
        let stale = choose(["", "90", "100", "", ""], 0).unwrap();
        assert_eq!((stale.resting, stale.stop, stale.selling), (number("88.2"), number("102"), None));
        assert_eq!(choose(["", "", "100", "", ""], 0).unwrap().buying, None);
        assert!(choose([""; 5], 0).is_err());
    }

    #[test]
    fn prices_stay_within_percent_filter() {
        // Prices keep 0.5 % away from the exchange's limits of 99 and 101.
        let narrow = choose(["99.99", "100.01", "100", "99", "101"], 0).unwrap();
        assert_eq!((narrow.resting, narrow.stop), (number("99.5"), number("100.49")));
        assert!(choose(["99.99", "100.01", "100", "100", "120"], 0).is_err());
    }
}
