//! Tests of the trader's overview, and of the series that a node samples.

use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering::Relaxed};
use std::time::Duration;

use access::ReadScope;
use api::account::Sampler;
use api::limits::{RISK_NOTES_PER_CODE_MAX, ROWS_PER_LOCK_MAX};
use api::{Accounts, Reason, reason_of};
use consensus::limits::STANDBY_NAME_BYTES_MAX;
use domain::limits::MARKET_PRICE_AGE_MS_MAX;
use domain::orders::PositionSide;
use domain::orders::fill::Commission;
use domain::orders::{Fact, Fill, FillKey};
use domain::trading::command::{Adjustment, TradingAction};
use domain::trading::{Day, Draft, MarketPrice};
use domain::{Access, Action, Key, Rights, Role, Serial, User};
use testing::desk::{audit, draft, name};
use testing::node::WALL_MS;
use tonic::{Request, Status};
use wire::v1::{self, account_service_server::AccountService};

use crate::fixture::Fixture;

/// Time between two samples in the finest range, of 15 minutes. Its newest step has the number 179.
const STEP_MS: i64 = 5_000;

/// A desk with ETHBTC beside BTCUSDT, and a wall clock that the test moves.
struct Desk {
    fixture: Fixture,
    accounts: Accounts,
    sampler: Sampler,
    now_ms: Arc<AtomicI64>,
}

fn two_quotes() -> Draft {
    let mut draft = draft("desk");
    let symbols = &mut draft.venues[0].symbols;
    let mut ether = symbols[&name("BTCUSDT")].clone();
    (ether.base, ether.quote) = (name("ETH"), name("BTC"));
    symbols.insert(name("ETHBTC"), ether);

    draft.accounts[1].limits.daily_loss_max = Some(name("40"));
    draft.accounts[1].limits.position_max = Some(name("10"));
    draft.strategies[0].standbys_min = 2;
    draft
}

/// Returns the scope of a user who has the account `desk`, and no lease.
fn only_gateway() -> ReadScope {
    let accounts = domain::Accounts::Named([name("desk")].into());
    let rights = Rights { accounts, ..Rights::new(Role::Viewer) };
    let users = [(name("ann"), User { rights, password: None, added: Serial(1) })].into();
    ReadScope::Limited(Arc::new(Access { users, ..Access::default() }), name("ann"), Arc::default())
}

fn seen_by<T>(read_scope: ReadScope, message: T) -> Request<T> {
    let mut request = Request::new(message);
    request.extensions_mut().insert(read_scope);
    request
}

impl Desk {
    async fn new(draft: Draft) -> Self {
        let fixture = Fixture::new().await;
        fixture.configure(draft).await;

        let now_ms = Arc::new(AtomicI64::new(WALL_MS));
        let shared_ms = now_ms.clone();
        let clock = Arc::new(move || shared_ms.load(Relaxed));
        let accounts = Accounts::new(fixture.replica.clone(), clock.clone());
        let sampler = Sampler::new(fixture.replica.clone(), clock);
        Self { fixture, accounts, sampler, now_ms }
    }

    /// Buys 1 at 100 on the gateway account, for a fee of 0.5 in this asset. The exchange answers after 200
    /// ms.
    async fn buy(&self, symbol: &str, fee_asset: &str) {
        let order = v1::NewOrder { symbol: symbol.into(), ..self.fixture.gateway_order(symbol) };
        let id = self.fixture.submit(order).await.unwrap().order.unwrap().order_id;
        self.fixture.pass(Duration::from_millis(200));
        self.fixture.venue_reports(id, Fact::Acknowledged).await;

        let fill = Fill {
            quantity: name("1"),
            price: name("100"),
            quote_quantity: None,
            is_bust: false,
            commission: Some(Commission { amount: name("0.5"), asset: name(fee_asset) }),
            maker: None,
            venue_ms: Some(WALL_MS - 3_600_000),
            realized_profit: None,
        };
        let key = FillKey { trade: name("1"), venue_order_id: name(symbol) };
        self.fixture.venue_reports(id, Fact::Trades(vec![(key, fill)])).await;
    }

    /// Gives the strategy a position on the direct account.
    async fn assign(&self, symbol: &str, quantity: &str) {
        let adjustment = Adjustment {
            account: name("bots"),
            symbol: name(symbol),
            from: None,
            to: Some(name("mm")),
            quantity: name(quantity),
            price: None,
            position_side: PositionSide::Both,
        };
        self.fixture.trading(TradingAction::AdjustPosition { adjustment, key: None, audit: audit() }).await;
    }

    async fn price(&self, symbol: &str, price: &str, age_ms: u64) {
        let price = MarketPrice { price: name(price), venue_ms: WALL_MS - age_ms.cast_signed() };
        let action = TradingAction::RecordPrice { venue: name("sim"), symbol: name(symbol), price };
        self.fixture.trading(action).await;
    }

    async fn overview(&self, read_scope: ReadScope) -> v1::OverviewResponse {
        self.accounts.overview(seen_by(read_scope, v1::OverviewRequest {})).await.unwrap().into_inner()
    }

    /// Moves the wall clock by a number of steps, and returns whether a sample was recorded then.
    async fn sample_after(&mut self, steps: i64) -> bool {
        self.now_ms.fetch_add(steps * STEP_MS, Relaxed);
        self.sampler.sample().await
    }

    async fn series(
        &self,
        read_scope: ReadScope,
        range: &str,
        account: &str,
    ) -> Result<v1::SeriesResponse, Status> {
        let request = v1::SeriesRequest { range: range.into(), account: account.into() };
        Ok(self.accounts.series(seen_by(read_scope, request)).await?.into_inner())
    }
}

/// Returns each asset with today's profit and the exposure. `?` is an unknown figure.
fn shown(figures: &[v1::Figures]) -> Vec<String> {
    let row = |figures: &v1::Figures| {
        let [profit, exposure] =
            [&figures.profit_today, &figures.exposure].map(|amount| amount.as_deref().unwrap_or("?"));
        format!("{} {profit} {exposure}", figures.asset)
    };
    figures.iter().map(row).collect()
}

/// Returns each point: its step, its number of orders, and each asset with profit and exposure.
fn points(series: &v1::SeriesResponse) -> Vec<String> {
    let row = |point: &v1::SeriesPoint| {
        let assets =
            point.assets.iter().map(|row| format!(", {} {} {}", row.asset, row.profit, row.exposure));
        let day = if point.begins_day { ", new day" } else { "" };
        format!("{}: {} orders{}{day}", point.step, point.orders, String::from_iter(assets))
    };
    series.points.iter().map(row).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn overview_keeps_assets_apart() {
    let desk = Desk::new(two_quotes()).await;
    let before = desk.overview(ReadScope::Everything).await;
    assert_eq!((before.day.as_str(), before.totals.len()), ("2026-09-21", 0));
    assert_eq!(before.accounts[1].limits.len(), 2, "limits are shown before the first order");

    desk.buy("BTCUSDT", "USDT").await;
    desk.buy("ETHBTC", "BTC").await;
    desk.price("BTCUSDT", "80.5", 0).await;
    desk.price("ETHBTC", "103", 0).await;
    desk.assign("BTCUSDT", "-3").await;

    // The long and the short position of two accounts do not offset each other. In USDT, the purchase at 100
    // has lost 19.5 and its fee of 0.5, and the exposure is (1 + 3) × 80.5. In BTC, it has gained 3 less the
    // fee.
    let overview = desk.overview(ReadScope::Everything).await;
    assert_eq!(shown(&overview.totals), ["BTC 2.5 103", "USDT -20 322"]);
    assert_eq!(overview.strategies[0].figures, overview.totals);
    assert_eq!(shown(&overview.accounts[0].figures), ["USDT 0 241.5"]);
    assert_eq!(overview.totals[1].fees, [("USDT".into(), "0.5".into())].into());

    let limit = |row: &v1::LimitUse| {
        format!("{} {:?} {} {} {}", row.limit, row.symbol, row.used, row.asset(), row.share)
    };
    assert_eq!(
        Vec::from_iter(overview.accounts[1].limits.iter().map(limit)),
        ["daily_loss_max None 20 USDT 0.5", "position_max Some(\"BTCUSDT\") 1 BTC 0.1"]
    );

    desk.fixture.trading(TradingAction::RollDay(Day(WALL_MS / 86_400_000 + 1))).await;
    let next_day = desk.overview(ReadScope::Everything).await;
    assert_eq!((next_day.day.as_str(), next_day.day_began_unix_ms), ("2026-09-22", 1_790_035_200_000));
    assert_eq!((next_day.totals[1].profit_today(), next_day.totals[1].profit_total()), ("0", "-20"));
}

#[tokio::test(flavor = "multi_thread")]
async fn figures_without_price_are_unknown() {
    let mut desk = Desk::new(two_quotes()).await;
    desk.assign("BTCUSDT", "2").await;
    desk.sample_after(0).await;
    desk.sample_after(1).await;
    assert_eq!(shown(&desk.overview(ReadScope::Everything).await.totals), ["USDT ? ?"]);

    // The loss limit goes on with an old price, and so does the overview. A chart must not show it as a calm
    // market.
    desk.buy("ETHBTC", "BTC").await;
    desk.price("BTCUSDT", "100", MARKET_PRICE_AGE_MS_MAX + 60_000).await;
    desk.sample_after(1).await;
    let outdated = &desk.overview(ReadScope::Everything).await.totals[1];
    assert_eq!((outdated.exposure(), outdated.outdated), ("200", true));

    desk.price("BTCUSDT", "101", 0).await;
    desk.sample_after(1).await;
    let series = desk.series(ReadScope::Everything, "", "").await.unwrap();
    // Only the last step has a current price of BTCUSDT: the position of 2 has gained 1 each. ETHBTC never
    // has one.
    assert_eq!(points(&series), ["177: 0 orders", "178: 1 orders", "179: 0 orders, USDT 2 202"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn scope_limits_sums() {
    let mut desk = Desk::new(two_quotes()).await;
    desk.buy("BTCUSDT", "USDT").await;
    desk.price("BTCUSDT", "100", 0).await;
    desk.assign("BTCUSDT", "5").await;
    desk.sample_after(0).await;
    desk.sample_after(1).await;

    let overview = desk.overview(only_gateway()).await;
    assert_eq!((shown(&overview.totals), overview.accounts.len()), (vec!["USDT -0.5 100".into()], 1));
    let strategy = v1::StrategyOverview {
        strategy: "mm".into(),
        accounts: vec!["desk".into()],
        standbys_min: 2,
        ..Default::default()
    };
    assert_eq!(overview.strategies, [strategy]);
    assert_eq!(desk.overview(ReadScope::Nothing).await.strategies, []);

    for (read_scope, account, expected) in [
        (ReadScope::Everything, "", vec!["179: 0 orders, USDT -0.5 600"]),
        (ReadScope::Everything, "bots", vec!["179: 0 orders, USDT 0 500"]),
        (only_gateway(), "", vec!["179: 0 orders, USDT -0.5 100"]),
        (only_gateway(), "bots", vec![]),
    ] {
        assert_eq!(points(&desk.series(read_scope, "", account).await.unwrap()), expected);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn strategy_shows_holder_and_standbys() {
    let mut draft = two_quotes();
    draft.strategies[0].lease = domain::LeaseName::new("other").unwrap();
    let desk = Desk::new(draft).await;

    let holder = "x".repeat(STANDBY_NAME_BYTES_MAX + 1);
    let key = Key::new(0, *b"other");
    let acquire =
        Action::Acquire { key, holder: holder.as_bytes().into(), ttl_ms: 600_000, take_over: false };
    desk.fixture.run(acquire).await;

    // A standby is listed for some seconds only, and a stalled test may miss them.
    loop {
        let standby = v1::Standby { holder: "second".into(), ..Default::default() };
        desk.fixture.replica.standbys().announce("other", standby.clone());
        let announced = std::time::Instant::now();
        let lease = desk.overview(ReadScope::Everything).await.strategies.remove(0).lease.unwrap();
        if announced.elapsed() < consensus::limits::STANDBY_TIMEOUT / 2 {
            assert_eq!(lease.holder(), &holder[1..]);
            assert_eq!(lease.standbys, [standby]);
            return;
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn idle_bots_hide_no_missing_standby() {
    let mut draft = two_quotes();
    for number in 0..RISK_NOTES_PER_CODE_MAX {
        let mut idle = draft.strategies[0].clone();
        idle.id = name(&format!("idle{number}"));
        idle.lease = domain::LeaseName::new(&format!("idle{number}")).unwrap();
        draft.strategies.push(idle);
    }
    let desk = Desk::new(draft).await;
    let replica = &desk.fixture.replica;

    let notes = api::standby::notes(&replica.local(), replica.standbys());
    assert_eq!((notes.len(), notes[0].subject.as_str()), (RISK_NOTES_PER_CODE_MAX, "mm"));
    assert!(notes[RISK_NOTES_PER_CODE_MAX - 1].what.ends_with("and 1 more like this"));
}

#[tokio::test(flavor = "multi_thread")]
async fn positions_beyond_one_lock_count_once() {
    let mut draft = draft("desk");
    let instrument = draft.venues[0].symbols[&name("BTCUSDT")].clone();
    let symbols = Vec::from_iter((0..=ROWS_PER_LOCK_MAX).map(|number| format!("COIN{number}USDT")));
    draft.venues[0].symbols.extend(symbols.iter().map(|symbol| (name(symbol), instrument.clone())));
    let desk = Desk::new(draft).await;

    for (count, symbol) in (1..).zip(&symbols) {
        desk.assign(symbol, "1").await;
        if count >= ROWS_PER_LOCK_MAX {
            assert_eq!(desk.overview(ReadScope::Everything).await.totals[0].positions as usize, count);
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn series_has_gaps_and_days() {
    let mut desk = Desk::new(two_quotes()).await;
    assert!(!desk.sample_after(0).await, "the first round only drops old latencies");
    desk.buy("BTCUSDT", "USDT").await;
    desk.price("BTCUSDT", "110", 0).await;
    assert!(desk.sample_after(1).await);

    assert!(!desk.sample_after(3).await, "so does the first after a gap");
    desk.fixture.trading(TradingAction::RollDay(Day(WALL_MS / 86_400_000 + 1))).await;
    assert!(desk.sample_after(1).await);

    let series = desk.series(ReadScope::Everything, "", "").await.unwrap();
    assert_eq!((series.range.as_str(), series.from_unix_ms), ("15m", WALL_MS + 5 * STEP_MS - 179 * STEP_MS));
    // The purchase at 100 has gained 10, less its fee of 0.5. The new day begins at zero.
    assert_eq!(points(&series), ["175: 1 orders, USDT 9.5 110", "179: 0 orders, USDT 0 110, new day"]);
    assert!(series.points[0].median_ms() >= 190.0 && series.points[1].p99_ms.is_none(), "{series:?}");
    assert_eq!(
        points(&desk.series(ReadScope::Everything, "24h", "").await.unwrap()),
        ["287: 1 orders, USDT 0 110"]
    );

    for (range, account, reason) in [("1d", "", Reason::Invalid), ("", "mian", Reason::UnknownName)] {
        let refusal = desk.series(ReadScope::Everything, range, account).await.unwrap_err();
        assert_eq!(reason_of(&refusal), Some(reason));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn latency_counts_first_answers_only() {
    let fixture = Fixture::new().await;
    let unsent = fixture.submit(fixture.gateway_order("unsent")).await.unwrap().order.unwrap();
    fixture.venue_reports(unsent.order_id, Fact::NotSent).await;
    fixture.authorized("silent").await;

    let answered = fixture.opened("answered").await;
    fixture.cancel(answered.order_id).await.unwrap();

    let latencies = fixture.replica.samples().take_latencies();
    let counts = Vec::from_iter(latencies.iter().map(|(account, times)| (account.as_str(), times.orders())));
    assert_eq!(counts, [("bots", 1)]);
}
