//! Property tests of the engine for random commands: no money appears or disappears, the book is never
//! crossed, and no order trades more than its quantity.

use proptest::prelude::*;
use rust_decimal::Decimal;
use venue_sim::engine::{
    Command, Commission, Engine, Event, NewList, NewOrder, OrderSelector, OrderType, Product, Rounding,
    SelfTradePrevention, Side, Symbol, SymbolStatus, Terms, TimeInForce,
};

const SYMBOL: &str = "BTCUSDT";
const ACCOUNTS: [&str; 3] = ["sim", "other", "house"];
const ORDER_TYPES: [OrderType; 7] = [
    OrderType::Limit,
    OrderType::Market,
    OrderType::LimitMaker,
    OrderType::StopLoss,
    OrderType::StopLossLimit,
    OrderType::TakeProfit,
    OrderType::TakeProfitLimit,
];
const TIMES: [TimeInForce; 3] = [TimeInForce::Gtc, TimeInForce::Ioc, TimeInForce::Fok];
const PREVENTIONS: [SelfTradePrevention; 5] = [
    SelfTradePrevention::None,
    SelfTradePrevention::ExpireTaker,
    SelfTradePrevention::ExpireMaker,
    SelfTradePrevention::ExpireBoth,
    SelfTradePrevention::Decrement,
];

/// Generates new orders of every type and account. Few client ids make some of them duplicates.
fn orders() -> impl Strategy<Value = Command> {
    let shape =
        (0..ACCOUNTS.len(), any::<bool>(), 0..ORDER_TYPES.len(), 0..TIMES.len(), 0..PREVENTIONS.len());
    // Few prices around the opening price, so that orders match.
    let amounts = (59_990..60_010_i64, 59_990..60_010_i64, 1..60_i64, 0..12_u32, any::<bool>());
    (shape, amounts).prop_map(
        |((account, is_buy, kind, time, prevention), (price, stop, lots, id, quote))| {
            let order_type = ORDER_TYPES[kind];
            let by_quote = quote && order_type == OrderType::Market;
            let given = |is_given: bool, value: Decimal| if is_given { value } else { Decimal::ZERO };
            Command::Place(NewOrder {
                account: ACCOUNTS[account].into(),
                symbol: SYMBOL.into(),
                client_order_id: format!("c{id}"),
                side: if is_buy { Side::Buy } else { Side::Sell },
                order_type,
                time_in_force: if order_type.has_time_in_force() { TIMES[time] } else { TimeInForce::Gtc },
                price: given(order_type.has_price(), Decimal::from(price)),
                quantity: given(!by_quote, Decimal::new(lots, 3)),
                quote_quantity: given(by_quote, Decimal::from(lots * 7)),
                stop_price: given(order_type.has_stop(), Decimal::from(stop)),
                self_trade_prevention: PREVENTIONS[prevention],
                strategy_id: None,
                strategy_type: None,
                terms: Terms::default(),
            })
        },
    )
}

/// Generates the commands that both products have: mostly new orders, and some cancels, expiries and changes
/// of the symbol's status.
fn commands() -> impl Strategy<Value = Command> {
    let account = || (0..ACCOUNTS.len()).prop_map(|account| ACCOUNTS[account].to_owned());
    prop_oneof![
        12 => orders(),
        3 => (account(), 1..60_u64).prop_map(|(account, id)| Command::Cancel {
            account,
            symbol: SYMBOL.into(),
            which: OrderSelector { order_id: Some(id), client_order_id: None },
            cancel_id: "x".into(),
            restriction: None,
        }),
        1 => account().prop_map(|account| Command::CancelAll {
            account,
            symbol: SYMBOL.into(),
            cancel_id: "x".into(),
        }),
        1 => Just(Command::ExpireAll { symbol: SYMBOL.into() }),
        1 => any::<bool>().prop_map(|trades| Command::SetStatus {
            symbol: SYMBOL.into(),
            status: if trades { SymbolStatus::Trading } else { SymbolStatus::CancelOnly },
        }),
    ]
}

/// Adds what only spot has: lists, trailing stops, and moves of the price.
fn spot_commands() -> impl Strategy<Value = Command> {
    let price = || (59_900..60_100_i64).prop_map(Decimal::from);
    prop_oneof![
        12 => commands(),
        3 => (orders(), 0..5_i64).prop_map(|(order, shape)| list_around(order, shape)),
        2 => price().prop_map(|price| Command::MovePrice { symbol: SYMBOL.into(), price }),
    ]
}

/// Returns a list with the account, side and quantity of an order, around the opening price. `shape`, from 0
/// to 4, selects the types of the legs and their distance from that price.
fn list_around(order: Command, shape: i64) -> Command {
    let Command::Place(new) = order else { return order };
    let losing = if new.side == Side::Buy { 1 + shape } else { -1 - shape };
    let leg = |name: &str, order_type: OrderType, price: Decimal| NewOrder {
        client_order_id: format!("{}-{name}", new.client_order_id),
        order_type,
        price: if order_type.has_price() { price } else { Decimal::ZERO },
        stop_price: if order_type.has_stop() { price } else { Decimal::ZERO },
        time_in_force: TimeInForce::Gtc,
        quote_quantity: Decimal::ZERO,
        ..new.clone()
    };

    let (loss_type, profit_type) = match shape {
        0 | 1 => (OrderType::StopLoss, OrderType::LimitMaker),
        2 => (OrderType::StopLossLimit, OrderType::LimitMaker),
        3 => (OrderType::StopLoss, OrderType::TakeProfit),
        _ => (OrderType::StopLossLimit, OrderType::TakeProfitLimit),
    };
    let mut stop_loss = leg("loss", loss_type, Decimal::from(60_000 + losing));
    stop_loss.terms.trailing_delta = (shape == 0).then_some(10);
    let take_profit = leg("profit", profit_type, Decimal::from(60_000 - losing));
    Command::PlaceList(Box::new(NewList { client_id: new.client_order_id.clone(), stop_loss, take_profit }))
}

/// Gives a quantity nine decimal places, so that its quote amounts are rounded.
fn with_odd_quantity(mut command: Command) -> Command {
    if let Command::Place(new) = &mut command {
        new.quantity *= Decimal::new(1_000_001, 6);
    }
    command
}

/// Creates an engine whose accounts can pay for some dozen orders, so that some orders are refused for lack
/// of balance.
fn engine() -> Engine {
    let mut symbol = Symbol::btcusdt();
    symbol.lot.step = Decimal::new(1, 9);
    let mut engine = Engine::new(Product::Spot, vec![symbol], &["sim", "other"], Commission::default());
    for account in ["sim", "other"] {
        for (asset, amount) in [("BTC", 1), ("USDT", 60_000)] {
            let change = Decimal::from(amount);
            let deposit = Command::Transfer { account: account.into(), asset: asset.into(), change };
            engine.apply(0, deposit).expect("deposits are always accepted");
        }
    }
    engine.take_events();
    engine
}

/// Asserts the invariants of a spot engine from `engine()`.
fn assert_invariants(engine: &Engine) {
    let open: Vec<_> = engine.open_orders(SYMBOL).collect();
    assert!(engine.crossed().is_empty(), "the best bid is not below the best ask");

    // Each of the two accounts has deposited 1 BTC and 60,000 USDT.
    for (asset, total) in engine.supply() {
        let paid_in = if asset == "BTC" { 2 } else { 120_000 };
        assert_eq!(total, Decimal::from(paid_in), "the total of {asset} has changed");
    }

    // Once a leg has traded or triggered, the other one is closed.
    for leg in open.iter().filter(|order| order.list_id.is_some()) {
        let has_begun = !leg.executed.is_zero() || (leg.is_working && leg.order_type.has_stop());
        let open_legs = open.iter().filter(|order| order.list_id == leg.list_id).count();
        assert!(!has_begun || open_legs == 1, "both legs of a list can trade");
    }

    // A locked balance is the sum of what the account's open orders have locked.
    for account in ["sim", "other"] {
        for (asset, balance) in engine.balances(account) {
            let own = open.iter().filter(|order| {
                let pays = if order.side == Side::Buy { "USDT" } else { "BTC" };
                order.account == account && pays == asset
            });
            let locked: Decimal = own.map(|order| order.locked).sum();
            assert_eq!(balance.locked, locked, "{account} has {asset} locked without an order");
            assert!(asset == "BTC" || balance.free.normalize().scale() <= 8, "{asset} has too many places");
        }
    }
}

/// Creates a futures engine for the same commands, with some reduce-only orders.
fn futures() -> Engine {
    let accounts = ["sim", "other"];
    let mut engine = Engine::new(Product::Futures, Symbol::futures(), &accounts, Commission::futures());
    for account in accounts {
        let (account, asset) = (account.into(), "USDT".into());
        engine
            .apply(0, Command::Transfer { account, asset, change: 300.into() })
            .expect("deposits are always accepted");
    }
    engine.take_events();
    engine
}

/// Adapts a generated command to futures; `None` for an order that only spot has. `only_reduces` makes an
/// order reduce-only.
fn on_futures(command: Command, only_reduces: bool) -> Option<Command> {
    let Command::Place(new) = command else { return Some(command) };
    let has_price = new.order_type.has_price();
    let order_type = if new.order_type == OrderType::LimitMaker { OrderType::Limit } else { new.order_type };
    // The market maker places no reduce-only orders, and the engine does not check them against its position.
    let reduce_only = only_reduces && new.account != "house";
    let terms = Terms { reduce_only, ..Terms::default() };
    let is_of_futures = new.self_trade_prevention != SelfTradePrevention::Decrement;
    let wanted = is_of_futures && (has_price || new.quote_quantity.is_zero());
    wanted.then_some(Command::Place(NewOrder { order_type, terms, ..new }))
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 300, ..ProptestConfig::default() })]

    #[test]
    fn positions_sum_to_zero_and_reductions_hold(
        script in prop::collection::vec((commands(), any::<bool>()), 1..120),
    ) {
        let mut engine = futures();
        for (second, (command, only_reduces)) in script.into_iter().enumerate() {
            let Some(command) = on_futures(command, only_reduces) else { continue };
            let _refused = engine.apply(second as i64 * 1000, command);
            engine.take_events();
            prop_assert!(engine.crossed().is_empty(), "the best bid is not below the best ask");
            // Each of the two accounts has deposited 300 USDT.
            let supply = engine.supply();
            prop_assert_eq!(supply["USDT"].normalize(), Decimal::from(600), "the total balance has changed");
            let held = |account: &str| engine.positions(account).next().map(|(_, positions)| positions.net().quantity);
            let all: Decimal = ACCOUNTS.iter().filter_map(|account| held(account)).sum();
            prop_assert!(all.is_zero(), "positions must sum to zero");
            for account in ["sim", "other"] {
                let quantity = held(account).unwrap_or_default();
                for (side, left) in [(Side::Sell, quantity), (Side::Buy, -quantity)] {
                    let only_reduce = engine.open_orders(SYMBOL).filter(|order| {
                        let terms = order.terms;
                        order.account == account && order.side == side && terms.reduce_only && order.is_working
                    });
                    let asked: Decimal = only_reduce.map(|order| order.remaining()).sum();
                    prop_assert!(asked <= left.max(Decimal::ZERO), "reduce-only orders for {asked} exceed the position of {left}");
                }
            }
        }
    }

    #[test]
    fn balances_are_conserved_and_limits_hold(
        script in prop::collection::vec(spot_commands(), 1..120),
        rounding in prop::sample::select(vec![Rounding::Down, Rounding::Up, Rounding::Nearest]),
    ) {
        let mut engine = engine();
        engine.set_rounding(rounding);
        for (second, command) in script.into_iter().enumerate() {
            let _refused = engine.apply(second as i64 * 1000, with_odd_quantity(command));
            for event in engine.take_events() {
                let Event::Report(report) = event else { continue };
                let order = &report.order;
                prop_assert!(order.executed + order.prevented <= order.quantity);
                prop_assert!(order.status.is_open() || order.locked.is_zero());
                if let Some(fill) = &report.fill
                    && order.order_type.has_price()
                {
                    let better = if fill.is_buyer { fill.price <= order.price } else { fill.price >= order.price };
                    prop_assert!(better, "a fill at a worse price than the limit");
                }
            }
            assert_invariants(&engine);
        }
    }

    #[test]
    fn same_commands_give_same_events(script in prop::collection::vec(spot_commands(), 1..60)) {
        let play = || {
            let mut engine = engine();
            for (second, command) in script.iter().enumerate() {
                let _refused = engine.apply(second as i64 * 1000, command.clone());
            }
            engine.take_events()
        };
        prop_assert_eq!(play(), play());
    }
}
