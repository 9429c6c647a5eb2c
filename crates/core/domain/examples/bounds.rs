//! Measures the state at its limits: the memory of each row, the time of `apply`, and how long a snapshot
//! blocks it.
//!
//! Run each kind in a process of its own, because the memory is read from `/proc`:
//!
//! ```text
//! cargo run --release -p domain --example bounds -- leases 1000000
//!
//! leases, counts   stored outcomes of commands that take leases or increment keys
//! keys             keys with an expiry
//! lists            time of commands on the longest possible list
//! orders           open orders
//! filled           orders with one fill that are not in the history yet
//! tombstones       tombstones of orders that have moved to the history
//! fills            time of a fill while one order grows, and of the check of a known fact
//! records          time for which the state store blocks `apply` each second, with fills in this many symbols
//! ```

#![expect(clippy::disallowed_types, reason = "it measures time, and no node runs it")]

use std::sync::Arc;
use std::time::Instant;

use domain::Audit;
use domain::desk::books;
use domain::limits::{
    ELEMENT_BYTES, KEYS_MAX, ORDERS_MAX, OUTCOMES_MAX, SETTLED_MS, TOMBSTONES_MAX, VALUE_BYTES_MAX,
};
use domain::orders::PositionSide;
use domain::orders::command::{OrderAction, OrderAnswer, Submit};
use domain::orders::fill::{Commission, Fill, FillKey};
use domain::orders::order::Sender;
use domain::orders::report::{OrderName, Report, ReportSource, Terms, Weight};
use domain::orders::{Fact, Intent, OrderId, OrderType, Side as OrderSide, Tag, TimeInForce};
use domain::trading::Draft;
use domain::trading::Market;
use domain::trading::account::{Account, AccountMode};
use domain::trading::command::TradingAction;
use domain::trading::limits::Limits;
use domain::trading::strategy::Strategy;
use domain::trading::venue::{Instrument, Venue};
use domain::{
    Action, Alteration, Answer, Command, ExpireCondition, Expiry, FeatureLevel, IdempotencyKey, Key,
    LeaseName, ListChange, LogTime, Position, RequestId, SetCondition, Side, Stamp, State, Token,
};

/// Number of commands with the same timestamp, as in a log entry under load.
const BATCH: usize = 500;

fn main() {
    let mut arguments = std::env::args().skip(1);
    let kind = arguments.next().expect(
        "the first argument is leases, counts, keys, lists, orders, filled, tombstones, fills or records",
    );
    let rows = arguments
        .next()
        .and_then(|rows| rows.parse().ok())
        .expect("the second argument is the number of rows");
    match kind.as_str() {
        "lists" => long_lists(rows),
        "orders" | "filled" | "tombstones" => trade(&kind, rows),
        "fills" => fills(rows),
        "records" => records(rows),
        kind => measure(kind, rows),
    }
}

/// Prints the mean time of commands on the longest possible list.
fn long_lists(commands: usize) {
    let (mut state, key) = (State::default(), Key::new(0, b"list".as_slice()));
    let change = |change| Action::Alter { key: key.clone(), alteration: Alteration::List(change) };
    let element = |text: String| Arc::<[u8]>::from(text.into_bytes());
    let longest = VALUE_BYTES_MAX / (ELEMENT_BYTES + 4);
    let elements = vec![element("0000".into()); longest];
    let push = change(ListChange::Push { side: Side::Right, elements, if_present: false });
    let set = |number| {
        let index = (number % longest) as i64;
        change(ListChange::Set { index, element: element(format!("{:04}", number % 9999 + 1)) })
    };
    let remove = |_| change(ListChange::Remove { element: element("none".into()), count: 0 });
    let expire = |_| Action::Expire {
        key: key.clone(),
        expiry: Expiry::InMs(1 << 30),
        condition: ExpireCondition::Always,
        holder: None,
    };
    let mut index = 0;
    let mut apply = |action| {
        index += 1;
        let stamp = Some(Stamp { term: 1, time: LogTime::from_ms(index) });
        state.apply(Position { index, offset: 0, term: 1, stamp }, Command { once: None, action });
    };
    apply(push);
    let kinds: [(&str, &dyn Fn(usize) -> Action); 3] =
        [("set an element", &set), ("remove a missing element", &remove), ("set the expiry", &expire)];
    for (what, make) in kinds {
        let began = Instant::now();
        (0..commands).for_each(|number| apply(make(number)));
        println!("{what}, {longest} elements: {:?} per command", began.elapsed() / commands as u32);
    }
}

/// Applies `rows` commands of a kind, and prints the memory of a row and the times of `apply`, a snapshot and
/// a restore.
fn measure(kind: &str, rows: usize) {
    let rows = rows.min(if kind == "keys" { KEYS_MAX } else { OUTCOMES_MAX });
    let mut state = State::default();
    let (resident, began) = (resident_bytes(), Instant::now());
    for number in 0..rows {
        let time = LogTime::from_ms((number / BATCH) as u64);
        let at =
            Position { index: number as u64 + 1, offset: 0, term: 1, stamp: Some(Stamp { term: 1, time }) };
        state.apply(at, command(kind, number));
    }
    let (grown, each) = (resident_bytes() - resident, began.elapsed() / rows as u32);
    println!("{kind}: {} keys, {} outcomes", state.keys().len(), state.outcomes().len());
    println!("  memory: {} bytes per row; apply: {each:?} per command", grown / rows);

    for _ in 0..3 {
        let began = Instant::now();
        let frozen = state.freeze();
        let held_up = began.elapsed();
        let image = frozen.image();
        println!("  snapshot: apply blocked for {held_up:?}; image made in {:?}", began.elapsed() - held_up);
        drop(image);
    }

    let began = Instant::now();
    let bytes: usize = state.keys().iter().map(|(key, entry)| key.name.len() + entry.value.bytes()).sum();
    println!("  iteration over all keys, {bytes} bytes: {:?}", began.elapsed());

    let (digest, image) = (state.digest(), state.image());
    let began = Instant::now();
    State::from_image(image, digest).expect("the digest is that of the image");
    println!("  state restored from the image: {:?}", began.elapsed());
}

/// Returns the command with this number for [`measure`]. Those of `keys` have no id, so that they store no
/// outcome.
fn command(kind: &str, number: usize) -> Command {
    let holder = format!("bot-{:08}", number % 997).into_bytes();
    let action = match kind {
        "keys" => Action::Set {
            key: Key::new(
                0,
                format!("lease/{:016x}", number.wrapping_mul(0x9e37_79b9_7f4a_7c15)).into_bytes(),
            ),
            value: holder.into(),
            condition: SetCondition::Always,
            expiry: Expiry::InMs(1 << 30),
            previous: false,
        },
        "leases" => Action::Acquire {
            key: Key::new(0, format!("lease/{:08}", number / 2 % 5000).into_bytes()),
            holder: holder.into(),
            ttl_ms: 1 << 30,
            take_over: true,
        },
        _ => Action::Increment { key: Key::new(0, format!("n/{}", number % 1000).into_bytes()), by: 1 },
    };
    // Ids as if the commands came from three nodes in turn.
    let id = RequestId::Node { incarnation: 7 * (number as u64 % 3 + 1), sequence: number as u64 / 3 };
    let once = IdempotencyKey {
        id,
        valid_until: LogTime::from_ms((number / BATCH) as u64 + 10_000),
        fingerprint: None,
    };
    Command { once: (kind != "keys").then_some(once), action }
}

/// Measures `orders`, `filled` or `tombstones`. Tombstones are made from a thousand orders at a time, after a
/// first round that is not measured: the memory of the orders is then reused and does not count.
fn trade(kind: &str, rows: usize) {
    let (most, round) =
        if kind == "tombstones" { (TOMBSTONES_MAX - 2000, 1000) } else { (ORDERS_MAX, ORDERS_MAX) };
    let rows = rows.min(most);
    let mut driver = StateDriver::open(draft());
    if kind == "tombstones" {
        driver.trade(rows..rows + round, true);
        driver.a_day_passes();
    }
    let (resident, began) = (resident_bytes(), Instant::now());
    for first in (0..rows).step_by(round) {
        driver.trade(first..rows.min(first + round), kind != "orders");
        if kind == "tombstones" {
            driver.a_day_passes();
        }
    }
    let (grown, each) = (resident_bytes() - resident, began.elapsed() / rows as u32);
    let orders = driver.state.orders();
    println!("{kind}: {} orders in memory, {} tombstones", orders.len(), orders.tombstone_count());
    println!("  memory: {} bytes per order; apply: {each:?} per order", grown / rows);
}

/// Prints the mean time of a fill for each tenth of the fills of one order.
fn fills(count: usize) {
    let mut driver = StateDriver::open(draft());
    driver.trade(0..1, false);
    let order = driver.state.orders().iter().next().expect("it was authorised").id;
    let known = filled(0, order);
    let (key, fill) = &known.trades()[0];
    let step = count.div_ceil(10);
    for first in (0..count).step_by(step) {
        let began = Instant::now();
        for number in first..first + step {
            let key = FillKey { trade: name(&number.to_string()), ..key.clone() };
            driver.report(Report { fact: Fact::Trades(vec![(key, fill.clone())]), ..known.clone() });
        }
        println!("from fill {first}: {:?} per fill", began.elapsed() / step as u32);
    }
    let known = Report { fact: Fact::Acknowledged, ..known };
    driver.report(known.clone());
    let began = Instant::now();
    assert!(!(0..count).any(|_| books::is_news(driver.state.desk(), &known)));
    println!("check of a known fact: {:?}", began.elapsed() / count as u32);
}

/// Prints the time of an order, and of taking the changes, with a position in each symbol of three accounts.
fn records(symbols: usize) {
    let mut draft = draft();
    let instrument = draft.venues[0].symbols[&name("BTCUSDT")].clone();
    draft.venues[0]
        .symbols
        .extend((1..symbols).map(|number| (name(&format!("A{number}USDT")), instrument.clone())));
    let others = ["second", "third"].map(|id| Account { id: name(id), ..draft.accounts[0].clone() });
    draft.accounts.extend(others);
    let mut driver = StateDriver::open(draft.clone());

    // An external fill in each symbol of each account creates the positions.
    let terms = Terms {
        side: OrderSide::Buy,
        order_type: None,
        time_in_force: None,
        quantity: None,
        price: None,
        position_side: PositionSide::Both,
        conditions: Default::default(),
    };
    let ours = filled(0, OrderId(driver.state.serial()));
    let order = OrderName::Venue(ours.trades()[0].0.venue_order_id.clone());
    let external = Report { order, by: ReportSource::Venue, terms: Some(terms), ..ours };
    for account in &draft.accounts {
        for symbol in draft.venues[0].symbols.keys() {
            driver.report(Report { account: account.id.clone(), symbol: symbol.clone(), ..external.clone() });
        }
    }

    driver.state.track_changes(false);
    let began = Instant::now();
    driver.trade(0..BATCH, false);
    let positions = driver.state.trading().figures().positions().len();
    println!("{positions} positions; apply: {:?} per order", began.elapsed() / BATCH as u32);
    let began = Instant::now();
    let _changes = driver.state.take_changes();
    let copied = began.elapsed();
    std::hint::black_box(driver.state.digest());
    println!("  state store: changes taken in {copied:?}, digest in {:?}", began.elapsed() - copied);
}

/// Applies commands to a state as a leader would, and trades under the lease of one bot.
struct StateDriver {
    state: State,
    index: u64,
    now: LogTime,
    token: Token,
}

impl StateDriver {
    /// Returns a driver whose state has the newest feature level and this configuration.
    fn open(draft: Draft) -> Self {
        let (state, now) = (State::default(), LogTime::ZERO);
        let mut driver =
            Self { state, index: 0, now, token: Token::from_u64(0).expect("0 is a valid token") };
        let audit = Box::new(Audit {
            wall_ms: 0,
            actor: "bounds".into(),
            action: "configure".into(),
            subject: String::new(),
            reason: String::new(),
        });
        driver.apply(Action::RaiseLevel { level: FeatureLevel::NEWEST, audit: audit.clone() });
        driver.apply(Action::Trading(Box::new(TradingAction::Configure {
            expected: None,
            draft,
            tag: Tag::of(1),
            audit,
        })));
        driver
    }

    fn apply(&mut self, action: Action) -> Answer {
        self.index += 1;
        let stamp = Some(Stamp { term: 1, time: self.now });
        let at = Position { index: self.index, offset: 0, term: 1, stamp };
        let answer = self.state.apply(at, Command { once: None, action }).answer;
        // A node writes it to a file.
        drop(self.state.take_unwritten_history());
        answer
    }

    /// Takes the lease anew, and submits one order for each number. With `is_filled` each is reported as
    /// filled.
    fn trade(&mut self, numbers: std::ops::Range<usize>, is_filled: bool) {
        let (key, holder) = (Key::new(0, *b"desk"), (*b"bot").into());
        let acquire = Action::Acquire { key, holder, ttl_ms: 1 << 30, take_over: true };
        let Answer::Lease { lease: Some(lease), .. } = self.apply(acquire) else {
            unreachable!("the lease is free")
        };
        self.token = lease.token;
        for number in numbers {
            let intent = self.intent(number);
            let submit = Submit {
                intent,
                sender: Sender::Bot,
                hold_ms: 0,
                wall_ms: Some(0),
                state: Default::default(),
            };
            let answer = self.apply(Action::Order(Box::new(OrderAction::Submit(submit))));
            let Answer::Order(answer) = answer else { unreachable!("an order is answered") };
            let OrderAnswer::Authorized { order, .. } = *answer else { panic!("{answer:?}") };
            if is_filled {
                self.report(filled(number, order));
            }
        }
    }

    fn report(&mut self, report: Report) {
        self.apply(Action::Order(Box::new(OrderAction::Report(report))));
    }

    /// Advances log time until settled orders are due, and ticks until all are archived. All orders must be
    /// settled.
    fn a_day_passes(&mut self) {
        self.now = self.now.plus_ms(SETTLED_MS);
        while !self.state.orders().is_empty() {
            self.apply(Action::Tick);
        }
    }

    fn intent(&self, number: usize) -> Intent {
        Intent {
            key: name(&format!("0192f3a4-{number:012}")),
            account: name("main-account"),
            strategy: name("market-maker"),
            algorithm: name("grid"),
            trader: name("ann"),
            symbol: name("BTCUSDT"),
            side: OrderSide::Buy,
            order_type: OrderType::Limit,
            time_in_force: Some(TimeInForce::Gtc),
            quantity: name("0.125"),
            price: Some(name("100.01")),
            stop_price: None,
            reduce_only: false,
            options: Default::default(),
            lease: LeaseName::new("desk").expect("a name"),
            token: self.token,
        }
    }
}

/// Returns a bot's report that fills an order completely. `number` makes its trade id and its venue order id
/// unique.
fn filled(number: usize, order: OrderId) -> Report {
    let fill = Fill {
        quantity: name("0.125"),
        price: name("100.01"),
        quote_quantity: None,
        is_bust: false,
        commission: Some(Commission { amount: name("0.0001"), asset: name("BNB") }),
        maker: Some(true),
        venue_ms: Some(0),
        realized_profit: None,
    };
    let venue_order_id = name(&format!("{}", 9_000_000_000 + number));
    let key = FillKey { trade: name(&format!("{}", 7_000_000_000 + number)), venue_order_id };
    Report {
        account: name("main-account"),
        symbol: name("BTCUSDT"),
        order: OrderName::Id(order),
        by: ReportSource::Bot,
        venue_ms: Some(0),
        venue_order_id: Some(key.venue_order_id.clone()),
        client_id: None,
        created_ms: None,
        terms: None,
        fact: Fact::Trades(vec![(key, fill)]),
    }
}

/// Returns a desk with one symbol, one strategy, and one direct account whose bot is trusted.
fn draft() -> Draft {
    let instrument = Instrument {
        base: name("BTC"),
        quote: name("USDT"),
        tick: name("0.01"),
        step: name("0.001"),
        quantity_min: name("0.001"),
        quantity_max: name("1000"),
        notional_min: name("1"),
        order_types: OrderType::ALL.into_iter().collect(),
        reference_price: Some(name("100")),
        contract_size: name("1"),
        market: Market::Spot,
    };
    let account = Account {
        id: name("main-account"),
        venue: name("sim"),
        mode: AccountMode::Direct,
        lease: None,
        window_ms: 2000,
        bot_reports: Weight::Evidence,
        reconciliation: false,
        watch: false,
        on_difference: Default::default(),
        close_on_unknown: false,
        limits: Limits::default(),
        symbol_limits: Default::default(),
        futures: None,
    };
    let strategy = Strategy {
        id: name("market-maker"),
        accounts: [name("main-account")].into(),
        lease: LeaseName::new("desk").expect("a name"),
        cancel_after_lease_loss_ms: None,
        symbols: Default::default(),
        limits: Limits::default(),
        symbol_limits: Default::default(),
        keep_stops: false,
        protect_positions: false,
        stop_required: None,
        safety_stop_bps: None,
        standbys_min: 0,
    };
    let symbols = [(name("BTCUSDT"), instrument)].into();
    let venue = Venue { id: name("sim"), kind: name("simulated"), symbols };
    Draft { venues: vec![venue], accounts: vec![account], strategies: vec![strategy], day_offset_minutes: 0 }
}

fn name<T: std::str::FromStr<Err: std::fmt::Debug>>(text: &str) -> T {
    text.parse().expect("the values in this file are valid")
}

/// Returns the resident memory of this process, assuming pages of 4 KiB.
fn resident_bytes() -> usize {
    let pages = std::fs::read_to_string("/proc/self/statm").expect("Linux has /proc");
    let resident = pages.split(' ').nth(1).and_then(|pages| pages.parse::<usize>().ok());
    4096 * resident.expect("the second number is the resident set size in pages")
}
