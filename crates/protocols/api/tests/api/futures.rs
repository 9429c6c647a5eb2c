//! Tests of futures accounts: their settings, orders, positions, findings and problems.

use std::sync::Arc;

use api::{Accounts, Reason, reason_of};
use domain::Action;
use domain::orders::command::OrderAction;
use domain::orders::external::ForcedCause;
use domain::orders::report::{OrderName, ReportSource, Terms, Text};
use domain::orders::{Fact, Fill, FillKey, OrderType, PositionSide, Report, Side};
use domain::trading::Draft;
use domain::trading::balance::BalanceEntry;
use domain::trading::command::TradingAction;
use domain::trading::futures::books::FuturesEntry;
use domain::trading::futures::margin::{AssetMargin, Margins, PositionMargin};
use domain::trading::futures::settings::{FuturesSettings, MarginSettings, MarginType, PositionMode};
use testing::desk::{draft, name};
use testing::node::WALL_MS;
use tonic::{Request, Status};
use wire::v1::account_service_server::AccountService;
use wire::v1::config_service_server::ConfigService;
use wire::v1::{self, PositionSide::Long, PositionSide::Short};

use crate::fixture::Fixture;

/// Returns the desk with both accounts in hedge mode.
pub(crate) fn hedged() -> Draft {
    let mut draft = draft("desk");
    draft.venues[0].kind = name("binance-usdm");
    for account in &mut draft.accounts {
        account.futures = Some(FuturesSettings {
            position_mode: PositionMode::Hedge,
            margin: MarginSettings { leverage: 5, margin_type: MarginType::Cross },
            symbols: Default::default(),
            countdown_ms: None,
            liquidation_distance_min_bps: 500,
        });
    }
    draft
}

pub(crate) fn trade(venue_order_id: &str, quantity: &str) -> Fact {
    let key = FillKey { trade: name(venue_order_id), venue_order_id: name(venue_order_id) };
    let fill = Fill {
        quantity: name(quantity),
        price: name("100"),
        quote_quantity: None,
        is_bust: false,
        commission: None,
        maker: None,
        venue_ms: Some(WALL_MS),
        realized_profit: Some(name("0")),
    };
    Fact::Trades(vec![(key, fill)])
}

impl Fixture {
    pub(crate) async fn hedged() -> Self {
        let fixture = Self::new().await;
        fixture.configure(hedged()).await;
        fixture
    }

    /// Returns an order of the gateway account that opens 1 BTCUSDT on one side.
    pub(crate) fn entry(&self, key: &str, position_side: v1::PositionSide) -> v1::NewOrder {
        let side = if position_side == Short { v1::Side::Sell } else { v1::Side::Buy };
        v1::NewOrder { side: side.into(), position_side: position_side.into(), ..self.gateway_order(key) }
    }

    /// Places an order of the gateway account, and fills it at 100.
    pub(crate) async fn traded(&self, order: v1::NewOrder) {
        let quantity = order.quantity.clone();
        let id = self.submit(order).await.unwrap().order.unwrap().order_id;
        self.venue_reports(id, trade(&id.to_string(), &quantity)).await;
    }

    /// Places a strategy's stop for the LONG position, which the exchange confirms. Returns its id.
    async fn rest_long_stop(&self, strategy: &str) -> u64 {
        let stop = v1::NewOrder {
            strategy: strategy.into(),
            side: v1::Side::Sell.into(),
            r#type: v1::OrderType::StopLoss.into(),
            price: None,
            stop_price: Some("90".into()),
            ..self.entry("stop", Long)
        };
        let id = self.submit(stop).await.unwrap().order.unwrap().order_id;
        self.venue_reports(id, Fact::Acknowledged).await;
        id
    }

    fn accounts(&self) -> Accounts {
        Accounts::new(self.replica.clone(), Arc::new(|| WALL_MS))
    }

    async fn record(&self, entry: FuturesEntry) {
        // No entry counts before the opening balances.
        let opening =
            BalanceEntry::Opening { opened_ms: WALL_MS, is_provisional: false, assets: Default::default() };
        self.trading(TradingAction::RecordBalance { account: name("desk"), entry: opening }).await;
        self.trading(TradingAction::RecordFutures { account: name("desk"), entry }).await;
    }

    /// Lets the exchange liquidate 1 BTCUSDT of the LONG position.
    async fn liquidate(&self) {
        let terms = Terms {
            side: Side::Sell,
            order_type: Some(OrderType::Limit),
            time_in_force: None,
            quantity: Some(name("1")),
            price: Some(name("100")),
            position_side: PositionSide::Long,
            conditions: Default::default(),
        };
        for fact in [trade("900", "1"), Fact::Forced(ForcedCause::Liquidation)] {
            let report = Report {
                account: name("desk"),
                symbol: name("BTCUSDT"),
                order: OrderName::Venue(name("900")),
                by: ReportSource::Venue,
                venue_ms: Some(WALL_MS),
                venue_order_id: Some(name("900")),
                client_id: None,
                created_ms: None,
                terms: Some(terms.clone()),
                fact,
            };
            self.run(Action::Order(Box::new(OrderAction::Report(report)))).await;
        }
    }

    async fn statement(&self) -> v1::BalancesResponse {
        self.accounts().balances(Request::new(v1::BalancesRequest::default())).await.unwrap().into_inner()
    }

    fn gateway_verdict(&self) -> v1::Verdict {
        let verdicts = diagnosis::verdict::of_state(&self.replica.local(), self.replica.status().term);
        verdicts.into_iter().find(|verdict| verdict.account == "desk").unwrap()
    }

    fn risk_notes(&self) -> Vec<v1::TradingNote> {
        api::risk::notes(&self.replica.local(), WALL_MS)
    }

    /// Returns the warnings of a dry run of the present desk with a change.
    async fn warnings(&self, change: impl FnOnce(&mut v1::Configuration)) -> Result<Vec<String>, Status> {
        let mut desk =
            self.config().show(Request::new(v1::ShowRequest {})).await?.into_inner().configuration.unwrap();
        desk.accounts.iter_mut().for_each(|account| account.trust_bot_reports = None);
        change(&mut desk);
        let request = v1::ApplyRequest { configuration: Some(desk), dry_run: true, ..Default::default() };
        Ok(self.config().apply(Request::new(request)).await?.into_inner().warnings)
    }
}

#[tokio::test]
async fn apply_warns_of_countdown_and_missing_mode() {
    let fixture = Fixture::hedged().await;
    assert_eq!(fixture.warnings(|_| {}).await.unwrap(), [""; 0]);

    let counted =
        fixture.warnings(|desk| desk.accounts[1].futures.as_mut().unwrap().countdown_ms = Some(120_000));
    assert!(counted.await.unwrap()[0].contains("also those placed by hand"));

    let plain = fixture
        .warnings(|desk| desk.accounts.iter_mut().for_each(|account| account.futures = None))
        .await
        .unwrap();
    assert!(
        matches!(&plain[..], [only] if only.starts_with("accounts.desk.position_mode: missing")),
        "{plain:?}"
    );
}

#[tokio::test]
async fn only_all_stops_cancels_stops() {
    for (all_stops, kept_and_canceled) in [(false, (1, 0)), (true, (0, 1))] {
        let fixture = Fixture::hedged().await;
        fixture.traded(fixture.entry("long", Long)).await;
        fixture.rest_long_stop("mm").await;

        let request = v1::SetKillSwitchRequest {
            subject: Some("all".parse::<wire::switch::Scope>().unwrap().0),
            engaged: true,
            cancel: true,
            all_stops,
            ..Default::default()
        };
        let engaged = fixture.config().set_kill_switch(Request::new(request)).await.unwrap().into_inner();
        let progress = engaged.mass_cancel.unwrap();
        assert_eq!((progress.stops_kept, progress.stops_canceled), kept_and_canceled);
        assert_eq!(progress.stops_unguarded, 0, "its bot cannot cancel a kept stop");
    }
}

#[tokio::test]
async fn spot_order_shows_side_both() {
    let order = Fixture::new().await.authorized("a").await;
    assert_eq!(
        (order.position_side(), order.triggered, order.amendment),
        (v1::PositionSide::Both, false, None)
    );
}

#[tokio::test]
async fn order_shows_protection_and_expiry() {
    let fixture = Fixture::hedged().await;
    let stop = |key| v1::NewOrder {
        r#type: v1::OrderType::StopLoss.into(),
        price: None,
        stop_price: Some("110".into()),
        ..fixture.entry(key, Long)
    };
    let tomorrow_ms = Some(WALL_MS + 86_400_000);

    let dated = v1::NewOrder { price_protect: true, expires_at_ms: tomorrow_ms, ..stop("dated") };
    let bound = v1::NewOrder { expires_with_position: true, ..stop("bound") };
    for (order, expected) in [(dated, (true, false, tomorrow_ms)), (bound, (false, true, None))] {
        let id = fixture.submit(order).await.unwrap().order.unwrap().order_id;
        let shown = fixture.get(id).await.unwrap();
        assert_eq!((shown.price_protect, shown.expires_with_position, shown.expires_at_ms), expected);
    }
}

#[tokio::test]
async fn bot_reports_stop_and_its_order() {
    let fixture = Fixture::hedged().await;
    let stop = v1::NewOrder {
        side: v1::Side::Sell.into(),
        r#type: v1::OrderType::StopLoss.into(),
        quantity: String::new(),
        price: None,
        stop_price: Some("90".into()),
        position_side: Long.into(),
        working_type: v1::WorkingType::MarkPrice.into(),
        close_position: true,
        ..fixture.order("stop")
    };
    let stop = fixture.authorize(stop).await.unwrap().order.unwrap();
    assert_eq!(
        (stop.position_side(), stop.working_type(), stop.close_position),
        (Long, v1::WorkingType::MarkPrice, true)
    );

    let which = Some(v1::order_report::Which::OrderId(stop.order_id));
    let accepted = v1::OrderReport { which, acknowledged: true, ..Default::default() };
    let of_stop =
        v1::OrderReport { venue_stop_id: Some("77".into()), position_side: Long.into(), ..accepted.clone() };
    let report =
        async |report| Ok::<_, Status>(fixture.report(vec![report]).await?.results.remove(0).order.unwrap());

    let wrong_side =
        report(v1::OrderReport { position_side: Short.into(), ..of_stop.clone() }).await.unwrap_err();
    assert!(wrong_side.message().contains("position_side: is SHORT"), "{wrong_side}");

    let resting = report(of_stop).await.unwrap();
    assert_eq!((resting.venue_stop_id(), resting.venue_order_id(), resting.triggered), ("77", "", false));

    let triggered = report(v1::OrderReport { venue_order_id: Some("5".into()), ..accepted }).await.unwrap();
    assert_eq!(
        (triggered.venue_stop_id(), triggered.venue_order_id(), triggered.triggered),
        ("77", "5", true)
    );
}

#[tokio::test]
async fn failed_stop_is_a_problem() {
    let fixture = Fixture::hedged().await;
    fixture.traded(fixture.entry("long", Long)).await;
    let id = fixture.rest_long_stop("mm").await;
    fixture.venue_reports(id, Fact::TriggerFailed(Text::new("Margin is insufficient"))).await;

    let failed = fixture.get(id).await.unwrap();
    assert!(failed.status() == v1::OrderStatus::Expired && failed.reason().contains("Margin"), "{failed:?}");

    let [note] = &fixture.risk_notes()[..] else { panic!("{:?}", fixture.risk_notes()) };
    assert_eq!(note.code, "stop_failed");
    assert!(
        note.next.contains("--scope strategy:mm --flatten") && note.next.contains("--position-side long"),
        "{note:?}"
    );
}

#[tokio::test]
async fn long_and_short_are_never_netted() {
    let fixture = Fixture::hedged().await;
    fixture.traded(fixture.entry("long", Long)).await;
    fixture.traded(fixture.entry("short", Short)).await;

    let request = v1::PositionsRequest { strategy: "mm".into(), ..Default::default() };
    let positions = fixture.accounts().positions(Request::new(request)).await.unwrap().into_inner().positions;
    let shown: Vec<_> =
        positions.iter().map(|row| (row.position_side(), row.quantity.as_str(), row.funding())).collect();
    assert_eq!(shown, [(Long, "1", "0"), (Short, "-1", "0")]);

    let mut request = Request::new(v1::OverviewRequest {});
    request.extensions_mut().insert(access::ReadScope::Everything);
    let totals = fixture.accounts().overview(request).await.unwrap().into_inner().totals;
    // Each side is worth 100, and they add up.
    assert_eq!((totals[0].exposure(), totals[0].positions), ("200", 2));
}

#[tokio::test]
async fn adjustment_needs_side_of_the_mode() {
    let fixture = Fixture::hedged().await;
    let adjust = async |position_side: v1::PositionSide| {
        let request = v1::AdjustPositionRequest {
            account: "desk".into(),
            strategy: "mm".into(),
            symbol: "BTCUSDT".into(),
            by: "-2".into(),
            price: Some("100".into()),
            reason: Some(v1::Reason { actor: "ann".into(), text: "a test".into() }),
            position_side: position_side.into(),
            ..Default::default()
        };
        fixture.accounts().adjust_position(Request::new(request)).await
    };

    assert_eq!(reason_of(&adjust(v1::PositionSide::Unspecified).await.unwrap_err()), Some(Reason::Invalid));
    let position = adjust(Short).await.unwrap().into_inner().positions.remove(0);
    assert_eq!((position.position_side(), position.quantity.as_str()), (Short, "-2"));
}

#[tokio::test]
async fn near_liquidation_is_a_problem() {
    let fixture = Fixture::hedged().await;
    fixture.traded(fixture.entry("long", Long)).await;

    // The desk's minimum distance is 500 basis points, and the mark price is 100.
    for (liquidation_price, distance_bps, codes) in
        [("95", 500, &[][..]), ("95.01", 499, &["liquidation_near"])]
    {
        let position = PositionMargin {
            entry_price: name("100"),
            mark_price: name("100"),
            margin: name("20"),
            maintenance_margin: name("0.4"),
            liquidation_price: Some(name(liquidation_price)),
        };
        let asset = AssetMargin {
            margin_balance: name("50"),
            maintenance_margin: name("0.4"),
            available: name("30"),
        };
        let margins = Margins {
            venue_ms: WALL_MS + i64::from(1000 - distance_bps),
            assets: [(name("USDT"), asset)].into(),
            positions: [((name("BTCUSDT"), PositionSide::Long), position)].into(),
        };
        fixture.record(FuturesEntry::Margins(margins)).await;

        let shown =
            fixture.accounts().positions(Request::new(v1::PositionsRequest::default())).await.unwrap();
        let margin = shown.into_inner().positions.remove(0).margin.unwrap();
        assert_eq!(
            (margin.liquidation_distance_bps, margin.leverage, &*margin.margin),
            (Some(distance_bps), 5, "20")
        );
        assert_eq!(fixture.risk_notes().iter().map(|note| &note.code).collect::<Vec<_>>(), codes);
    }
    assert_eq!(fixture.statement().await.margins[0].available, "30");
}

#[tokio::test]
async fn owner_sees_liquidation_on_request() {
    let fixture = Fixture::hedged().await;
    fixture.traded(fixture.entry("long", Long)).await;
    fixture.liquidate().await;

    let request = v1::ListOrdersRequest { strategy: "mm".into(), ..Default::default() };
    assert_eq!(fixture.list(request.clone()).await.orders.len(), 1);

    let forced =
        fixture.list(v1::ListOrdersRequest { include_owned: true, ..request }).await.orders.remove(0);
    assert_eq!(
        (forced.forced(), forced.owner(), forced.position_side()),
        (v1::ForcedCause::Liquidation, "mm", Long)
    );
    assert_eq!(forced.fills[0].realized_profit(), "0");
}

#[tokio::test]
async fn liquidation_limits_symbol_until_accepted() {
    let fixture = Fixture::hedged().await;
    fixture.traded(fixture.entry("long", Long)).await;
    fixture.liquidate().await;

    let finding = fixture.statement().await.findings.remove(0);
    assert_eq!(
        (&*finding.kind, finding.symbol(), &*finding.effect),
        ("liquidation", "BTCUSDT", "reduce-only")
    );
    let verdict = fixture.gateway_verdict();
    assert_eq!(
        (verdict.state(), &*verdict.obstacles[0].code),
        (v1::TradingState::Limited, "position_liquidated")
    );
    assert!(fixture.submit(fixture.entry("refused", Long)).await.is_err());
    assert_eq!(fixture.risk_notes(), [], "the finding is the problem");

    let reason = Some(v1::Reason { actor: "ann".into(), text: "seen".into() });
    let accept = v1::AcceptFindingRequest { id: finding.id, reason, ..Default::default() };
    fixture.accounts().accept_finding(Request::new(accept)).await.unwrap();
    assert_eq!(fixture.gateway_verdict().state(), v1::TradingState::Trading);
    fixture.submit(fixture.entry("again", Long)).await.unwrap();
}

#[tokio::test]
async fn differing_setting_names_its_command() {
    let fixture = Fixture::hedged().await;
    let difference = Text::new("the leverage is 20 at the exchange, and 5 in the desk file");
    fixture.record(FuturesEntry::SettingDifference(Some(name("BTCUSDT")), Some(difference))).await;

    let note = fixture.risk_notes().remove(0);
    assert!(note.code == "settings_differ" && note.what.contains("leverage is 20"), "{note:?}");
    assert!(note.next.ends_with("tenure venue configure sim --account desk"), "{note:?}");
    assert_eq!(fixture.gateway_verdict().obstacles[0].code, "settings_differ");
}

#[tokio::test]
async fn stranded_position_is_to_be_kept() {
    let fixture = Fixture::hedged().await;
    fixture.traded(fixture.entry("long", Long)).await;

    let mut one_way = hedged();
    for settings in one_way.accounts.iter_mut().filter_map(|account| account.futures.as_mut()) {
        settings.position_mode = PositionMode::OneWay;
    }
    fixture.configure(one_way).await;

    let [note] = &fixture.risk_notes()[..] else { panic!("{:?}", fixture.risk_notes()) };
    assert_eq!(note.code, "position_stranded");
    assert!(note.next.starts_with("keep it in the desk file"), "{note:?}");
}

#[tokio::test]
async fn inherited_stop_is_canceled_last() {
    let fixture = Fixture::hedged().await;
    fixture.traded(fixture.entry("long", Long)).await;
    let id = fixture.rest_long_stop("mm").await;

    // The desk renames the strategy, so the stop belongs to a name that it no longer has.
    let mut renamed = hedged();
    for strategy in renamed.strategies.iter_mut().filter(|strategy| strategy.id.as_str() == "mm") {
        strategy.id = name("new");
    }
    fixture.configure(renamed).await;

    let [note] = &fixture.risk_notes()[..] else { panic!("{:?}", fixture.risk_notes()) };
    assert_eq!(note.code, "position_stranded");
    assert!(note.next.starts_with(&format!("leave stop {id}: it protects strategy new")), "{note:?}");

    fixture.rest_long_stop("new").await;
    let [note] = &fixture.risk_notes()[..] else { panic!("{:?}", fixture.risk_notes()) };
    assert_eq!(note.next, format!("tenure order cancel {id} --force --reason WHY"));
}
