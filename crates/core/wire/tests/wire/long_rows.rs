//! Tests of rows that are split into parts: orders with many fills, configurations and counters.
//!
//! A row that can exceed the largest value of the state store is stored in parts of 60 KiB. When it shrinks
//! or is removed, its old parts must be deleted too.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use domain::Audit;
use domain::image::{Configured, TradingRecords};
use domain::limits::{FILLS_PER_ORDER_MAX, TRADES_PER_REPORT_MAX};
use domain::orders::PositionSide;
use domain::orders::command::OrderAction;
use domain::orders::evidence::Evidence;
use domain::orders::fill::{Commission, Fill, FillKey};
use domain::orders::fills::Fills;
use domain::orders::order::Origin;
use domain::orders::report::{OrderName, ReportSource, Terms};
use domain::orders::{Fact, Intent, Order, OrderId, OrderType, Report, Side, Tag, TimeInForce};
use domain::trading::Market;
use domain::trading::command::TradingAction;
use domain::trading::configuration::{Configuration, Draft, Revision};
use domain::trading::venue::{Instrument, Venue};
use domain::trading::{Holder, PositionKey};
use domain::{Action, Changes, Command, Digest, Image, RowCounts, Serial};
use proptest::prelude::*;
use prost::Message;
use wire::image::BLOCK_BYTES;
use wire::{StateDecoder, StoredRow, log};

use crate::{any, desk};

/// Largest value of a state store.
const STORE_VALUE_BYTES_MAX: usize = 68 * 1024;

/// Model of a state store: rows by table number and key.
#[derive(Default)]
struct Store(BTreeMap<(usize, Vec<u8>), Vec<u8>>);

impl Store {
    /// Writes and deletes the rows of the changes, and asserts that each value fits the store.
    fn apply(&mut self, changes: &Changes) {
        for StoredRow { table, key, value } in wire::encode_changes(changes, Digest(0)) {
            let table = wire::TABLES.iter().position(|known| *known == table).expect("a table");
            match value {
                Some(value) => {
                    assert!(value.len() <= STORE_VALUE_BYTES_MAX, "{} bytes", value.len());
                    self.0.insert((table, key), value);
                }
                None => drop(self.0.remove(&(table, key))),
            }
        }
    }

    /// Returns the number of stored rows in a table.
    fn parts_of(&self, table: &str) -> usize {
        self.0.keys().filter(|(known, _)| wire::TABLES[*known] == table).count()
    }

    /// Reads the state back, as a node does when it starts.
    fn image(&self) -> Image {
        decode_image(self.0.values().cloned().map(Bytes::from))
    }
}

fn decode_image(blocks: impl Iterator<Item = Bytes>) -> Image {
    let mut decoder = StateDecoder::new();
    blocks.for_each(|block| decoder.push(&block).expect("whole rows"));
    decoder.finish().expect("all rows").0
}

/// Returns the maximum number of fills, with names of the maximum length.
fn many_fills() -> Fills {
    let fill = |number: usize| {
        let key = FillKey {
            trade: desk::name(&format!("{number:064}")),
            venue_order_id: desk::name(&"v".repeat(64)),
        };
        let number = || desk::number("12345678901234567.890");
        let fill = Fill {
            quantity: number(),
            price: number(),
            quote_quantity: None,
            is_bust: true,
            commission: Some(Commission { amount: number(), asset: desk::name(&"A".repeat(64)) }),
            maker: Some(true),
            venue_ms: Some(i64::MIN),
            realized_profit: None,
        };
        (key, fill)
    };
    (0..FILLS_PER_ORDER_MAX).map(fill).collect()
}

/// Returns an order with the maximum number of fills twice: reported by the venue, and by a bot.
fn large_order(id: u64) -> Order {
    let evidence = || Evidence { fills: many_fills(), ..Evidence::default() };
    let intent = Intent { key: desk::name("large"), ..desk::intent() };
    let (venue, hints) = (evidence(), evidence().into());
    Order { id: OrderId(Serial(id)), origin: Origin::Intent(Arc::new(intent)), venue, hints, ..desk::order() }
}

#[test]
fn largest_order_fits_blocks_and_store() {
    let orders = vec![Arc::new(desk::order()), Arc::new(large_order(u64::MAX))];
    let image = Image { orders, ..Image::default() };
    let blocks: Vec<Bytes> = wire::encode_state(&image, Digest(0)).collect();
    assert!(blocks.iter().all(|block| block.len() <= BLOCK_BYTES));
    assert_eq!(decode_image(blocks.into_iter()), image);

    let mut store = Store::default();
    store.apply(&Changes::from(image.clone()));
    assert!((80..=100).contains(&store.parts_of("orders")), "{} parts", store.parts_of("orders"));
    assert_eq!(store.image(), image);
}

/// The store has a small order in one part, and a large one in many. After the large one is removed, only
/// that one part is left.
#[test]
fn removed_order_leaves_no_parts() {
    let small = Arc::new(desk::order());
    let large = Arc::new(large_order(u64::MAX));
    let mut store = Store::default();
    let image = Image { orders: vec![small.clone(), large.clone()], ..Image::default() };
    store.apply(&Changes::from(image));

    let counts = RowCounts { orders: 1, ..RowCounts::default() };
    store.apply(&Changes {
        orders: vec![(large.id, None)],
        removed_order_bytes_max: large.bytes(),
        single: Image::default(),
        counts,
        ..Changes::default()
    });
    assert_eq!(store.parts_of("orders"), 1);
    assert_eq!(store.image().orders, [small]);
}

/// Returns a configuration with this many symbols, each with a name of the maximum length.
fn configured(symbols: usize) -> Configured {
    let number = || desk::number("0.000000000000000001");
    let instrument = Instrument {
        base: desk::name("BTC"),
        quote: desk::name("USDT"),
        tick: number(),
        step: number(),
        quantity_min: number(),
        quantity_max: number(),
        notional_min: number(),
        order_types: OrderType::ALL.into(),
        reference_price: Some(number()),
        contract_size: number(),
        market: Market::Spot,
    };
    let symbols = (0..symbols).map(|index| (desk::name(&format!("{index:064}")), instrument.clone()));
    let venue = Venue { id: desk::name("sim"), kind: desk::name("sim"), symbols: symbols.collect() };
    let draft = Draft { venues: vec![venue], ..Draft::default() };
    let configuration = Arc::new(Configuration::try_from(draft).expect("nothing is wrong with it"));
    Configured { tag: desk::tag(), configuration }
}

/// Returns trading records with this many positions, each of an account with a name of the maximum length.
fn trading(positions: usize) -> TradingRecords {
    let mut trading = TradingRecords::default();
    trading.counters.positions = (0..positions)
        .map(|number| {
            let key = PositionKey {
                account: desk::name(&format!("{number:064}")),
                symbol: desk::name("BTCUSDT"),
                holder: Holder::Strategy(desk::name("mm")),
                position_side: PositionSide::Both,
            };
            (key, desk::name("-1.5"))
        })
        .collect();
    trading
}

/// The configuration and the trading records grow and shrink in one store. Each step has a size, and the
/// number of parts that both rows must then have.
#[test]
fn shortened_row_leaves_no_parts() {
    let mut store = Store::default();
    for (rows, parts) in [(1500, 3), (1, 1), (1000, 2), (1, 1)] {
        let configured = configured(rows / 2);
        let trading = trading(rows);
        let image = Image { configured: Some(configured), trading, ..Image::default() };
        let changes = Changes { everything: store.0.is_empty(), ..Changes::from(image.clone()) };
        store.apply(&changes);
        let found = [store.parts_of("configuration"), store.parts_of("trading")];
        assert_eq!(found, [parts, parts], "{rows} rows");
        assert_eq!(store.image(), image);
    }
}

/// A snapshot leaves empty trading records out, but the store must write them, or it would keep the old
/// position.
#[test]
fn reset_counters_replace_old_ones() {
    let mut store = Store::default();
    for trading in [trading(1), TradingRecords::default()] {
        let image = Image { trading, ..Image::default() };
        store.apply(&Changes { everything: false, ..Changes::from(image.clone()) });
        assert_eq!(store.image(), image);
    }

    // `None` means that the records have not changed.
    let nothing_new = Changes { trading: None, everything: false, ..Changes::from(Image::default()) };
    store.apply(&nothing_new);
    assert_eq!(store.parts_of("trading"), 1, "the row stays if nothing was written");
}

/// Size that `consensus` adds to that of an action when it fills an entry with commands.
const COMMAND_BYTES: usize = 64;

/// Asserts that the encoded command is no longer than the size that `consensus` counts for it when it fills
/// an entry.
fn assert_fits_counted_size(action: Action) {
    let counted = COMMAND_BYTES + action.bytes();
    let encoded = log::Command::from(&Command::harmless(action)).encoded_len();
    assert!(encoded <= counted, "{encoded} bytes, but counted as {counted}");
}

/// If a command were larger than counted, its entry could exceed the limit, which would end the leader, and
/// then the next one.
#[test]
fn largest_commands_fit_their_counted_size() {
    let fills = many_fills();
    let trades =
        fills.iter().take(TRADES_PER_REPORT_MAX).map(|(key, fill)| (key.clone(), fill.clone())).collect();
    let report = Report {
        account: desk::name(&"a".repeat(64)),
        symbol: desk::name(&"s".repeat(64)),
        order: OrderName::Venue(desk::name(&"o".repeat(64))),
        by: ReportSource::Venue,
        venue_ms: Some(i64::MIN),
        venue_order_id: Some(desk::name(&"v".repeat(64))),
        client_id: None,
        created_ms: None,
        terms: Some(Terms {
            side: Side::Sell,
            order_type: Some(OrderType::TakeProfitLimit),
            time_in_force: Some(TimeInForce::Fok),
            quantity: Some(desk::number("12345678901234567.890")),
            price: Some(desk::number("12345678901234567.890")),
            position_side: PositionSide::Both,
            conditions: Default::default(),
        }),
        fact: Fact::Trades(trades),
    };
    assert_fits_counted_size(Action::Order(Box::new(OrderAction::Report(report))));

    let configured = configured(500);
    let draft = configured.configuration.draft();
    let tag = configured.tag;
    let audit = Box::new(Audit {
        wall_ms: i64::MIN,
        actor: String::new(),
        action: String::new(),
        subject: String::new(),
        reason: String::new(),
    });
    let configure = TradingAction::Configure { draft, expected: Some(Revision(u128::MAX)), tag, audit };
    assert_fits_counted_size(Action::Trading(Box::new(configure)));
}

proptest! {
    #[test]
    fn order_command_fits_counted_size(action in any::orders::order_action()) {
        assert_fits_counted_size(Action::Order(Box::new(action)));
    }

    #[test]
    fn configuration_fits_counted_size(draft in any::trading::draft()) {
        let text = String::new;
        let audit = Box::new(Audit { wall_ms: 0, actor: text(), action: text(), subject: text(), reason: text() });
        let configure = TradingAction::Configure { draft, expected: None, tag: Tag::of(7), audit };
        assert_fits_counted_size(Action::Trading(Box::new(configure)));
    }
}
