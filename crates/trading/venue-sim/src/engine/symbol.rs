//! Symbols and their trading rules.
//!
//! The defaults copy BTCUSDT and ETHUSDT at Binance. `filter` applies the rules, and `exchangeInfo` shows
//! them to clients.

use rust_decimal::Decimal;

use crate::wire_enum::words;

/// The margin asset of all contracts.
pub const MARGIN_ASSET: &str = "USDT";

/// The asset in which an account in Credits Trading Mode books its results. It counts as the margin asset.
pub const CREDIT_ASSET: &str = "BNFCR";

/// The asset in which a futures account with `feeBurn` pays its fees.
pub const FEE_ASSET: &str = "BNB";

words! {
    /// The trading status of a symbol.
    SymbolStatus {
        Trading = "TRADING",
        Halt = "HALT",
        Break = "BREAK",
        CancelOnly = "CANCEL_ONLY",
        /// Not a status at Binance: for clients the symbol does not exist.
        Delisted = "DELISTED",
    }
}

words! {
    /// The products of the exchange.
    Product {
        /// Assets, paid in full.
        Spot = "spot",
        /// Contracts on margin.
        Futures = "futures",
    }
}

/// A symbol with its filters, which have Binance's names.
#[derive(Clone, Debug)]
pub struct Symbol {
    pub name: String,
    pub base: String,
    pub quote: String,
    /// The price before the first trade.
    pub opening_price: Decimal,
    /// PRICE_FILTER.
    pub price: Range,
    /// LOT_SIZE.
    pub lot: Range,
    /// MARKET_LOT_SIZE.
    pub market_lot: Range,
    /// NOTIONAL; the minimum applies to market orders too.
    pub notional_min: Decimal,
    /// NOTIONAL; the maximum does not apply to market orders.
    pub notional_max: Decimal,
    /// PERCENT_PRICE_BY_SIDE; for futures PERCENT_PRICE.
    pub percent: PercentBySide,
    /// MAX_NUM_ORDERS: open orders of an account.
    pub orders_max: usize,
    /// MAX_NUM_ALGO_ORDERS: pending stops of an account.
    pub algo_orders_max: usize,
    /// The largest distance of the last price from the mark price, as a part of the latter, at which a stop
    /// with `priceProtect` triggers.
    pub trigger_protect: Decimal,
    /// The delivery time of a dated contract. It is only reported: nothing happens then.
    pub delivery_ms: Option<i64>,
}

/// Inclusive bounds with a step.
#[derive(Clone, Copy, Debug)]
pub struct Range {
    pub min: Decimal,
    pub max: Decimal,
    pub step: Decimal,
}

/// The maximum distance of a limit price from the average price, as factors of it.
#[derive(Clone, Copy, Debug)]
pub struct PercentBySide {
    pub bid_up: Decimal,
    pub bid_down: Decimal,
    pub ask_up: Decimal,
    pub ask_down: Decimal,
}

impl Symbol {
    /// Returns BTCUSDT with its filters at Binance.
    pub fn btcusdt() -> Symbol {
        Symbol::spot("BTC", "USDT", 60_000, (1, 2), (1, 5), 9_000)
    }

    /// Returns ETHUSDT with its filters at Binance.
    pub fn ethusdt() -> Symbol {
        Symbol::spot("ETH", "USDT", 3_000, (1, 2), (1, 4), 90_000)
    }

    /// Returns ETHBTC with its filters at Binance. Price times quantity has nine decimal places, so most
    /// amounts are rounded.
    pub fn ethbtc() -> Symbol {
        Symbol {
            opening_price: Decimal::new(5, 2),
            notional_min: Decimal::new(1, 4),
            // The opening price of 0 is replaced above, because this argument takes only integers.
            ..Symbol::spot("ETH", "BTC", 0, (1, 5), (1, 4), 100_000)
        }
    }

    /// Returns the pair of an asset with USDT. It opens at 100, with a tick size of 0.01 and a lot step of
    /// 0.001.
    pub fn of_asset(base: &str) -> Symbol {
        Symbol::spot(base, "USDT", 100, (1, 2), (1, 3), 900_000)
    }

    /// Returns `count` spot symbols: BTCUSDT, ETHUSDT, then A0003USDT, A0004USDT and so on.
    pub fn many(count: usize) -> Vec<Symbol> {
        let numbered = (3..).map(|number| Symbol::of_asset(&format!("A{number:04}")));
        [Symbol::btcusdt(), Symbol::ethusdt()].into_iter().chain(numbered).take(count).collect()
    }

    /// Returns the perpetual contracts BTCUSDT and ETHUSDT, with filters as at Binance.
    pub fn futures() -> Vec<Symbol> {
        vec![
            Symbol::perpetual("BTC", 60_000, (1, 1), (1, 3), 1_000),
            Symbol::perpetual("ETH", 3_000, (1, 2), (1, 3), 10_000),
        ]
    }

    /// Returns `count` perpetual contracts with the names of [`Symbol::many`].
    pub fn many_futures(count: usize) -> Vec<Symbol> {
        let numbered = |number| Symbol::perpetual(&format!("A{number:04}"), 100, (1, 2), (1, 3), 900_000);
        Symbol::futures().into_iter().chain((3..).map(numbered)).take(count).collect()
    }

    /// Returns BTCUSDT_991225, a quarterly contract that is delivered on 2099-12-25.
    pub fn dated() -> Symbol {
        let perpetual = Symbol::futures().swap_remove(0);
        Symbol { name: "BTCUSDT_991225".into(), delivery_ms: Some(4_101_868_800_000), ..perpetual }
    }

    /// Creates a perpetual contract against the margin asset. `tick` and `step` are digits and decimal
    /// places: `(1, 2)` is 0.01.
    fn perpetual(base: &str, opening: i64, tick: (i64, u32), step: (i64, u32), lot_max: i64) -> Symbol {
        let (up, down) = (Decimal::new(105, 2), Decimal::new(95, 2));
        let spot = Symbol::spot(base, MARGIN_ASSET, opening, tick, step, lot_max);
        Symbol {
            market_lot: Range { max: Decimal::from(lot_max / 8), ..spot.lot },
            notional_max: spot.price.max * spot.lot.max,
            // Only the direction in which an order would trade is limited. The other two factors exclude no
            // price.
            percent: PercentBySide {
                bid_up: up,
                bid_down: Decimal::ZERO,
                ask_up: spot.price.max,
                ask_down: down,
            },
            algo_orders_max: 10,
            ..spot
        }
    }

    /// Creates a spot symbol. `tick` and `step` are digits and decimal places: `(1, 2)` is 0.01.
    fn spot(
        base: &str,
        quote: &str,
        opening: i64,
        tick: (i64, u32),
        step: (i64, u32),
        lot_max: i64,
    ) -> Symbol {
        let tick = Decimal::new(tick.0, tick.1);
        let step = Decimal::new(step.0, step.1);
        Symbol {
            name: format!("{base}{quote}"),
            base: base.into(),
            quote: quote.into(),
            opening_price: Decimal::from(opening),
            price: Range { min: tick, max: Decimal::from(1_000_000), step: tick },
            lot: Range { min: step, max: Decimal::from(lot_max), step },
            market_lot: Range { min: Decimal::ZERO, max: Decimal::from(lot_max / 50), step: Decimal::ZERO },
            notional_min: Decimal::from(5),
            notional_max: Decimal::from(9_000_000),
            percent: PercentBySide {
                bid_up: Decimal::from(5),
                bid_down: Decimal::new(2, 1),
                ask_up: Decimal::from(5),
                ask_down: Decimal::new(2, 1),
            },
            orders_max: 200,
            algo_orders_max: 5,
            trigger_protect: Decimal::new(5, 2),
            delivery_ms: None,
        }
    }
}
