use std::sync::Arc;

use api::{Config, Reason};
use domain::elections::{ElectionAction, ElectionChange};
use domain::{Action, Audit, LeaseName};
use tonic::{Code, Request, Response, Status};
use wire::v1::{self, config_service_server::ConfigService};

use testing::node::WALL_MS;

use crate::fixture::Fixture;

impl Fixture {
    pub(crate) fn config(&self) -> Config {
        Config::new(self.replica.clone(), Arc::new(|| WALL_MS))
    }

    /// Returns a fixture whose desk has the values that a node writes for missing keys.
    async fn with_safe_desk() -> Self {
        let fixture = Self::new().await;
        let mut desk = fixture.shown().await;
        desk.accounts.iter_mut().for_each(|account| account.trust_bot_reports = None);
        fixture.apply(desk, false).await.unwrap();
        fixture
    }

    async fn shown(&self) -> v1::Configuration {
        let shown = self.config().show(Request::new(v1::ShowRequest {})).await.unwrap();
        shown.into_inner().configuration.unwrap()
    }

    async fn apply(
        &self,
        configuration: v1::Configuration,
        dry_run: bool,
    ) -> Result<v1::ApplyResponse, Status> {
        let configuration = Some(configuration);
        let request = v1::ApplyRequest { configuration, dry_run, reason: reason(), ..Default::default() };
        self.config().apply(Request::new(request)).await.map(Response::into_inner)
    }

    /// Engages or releases a kill switch, and returns whether that changed it.
    async fn kill(&self, subject: Option<v1::Subject>, engaged: bool) -> Result<bool, Status> {
        let request = v1::SetKillSwitchRequest { subject, engaged, reason: reason(), ..Default::default() };
        self.config().set_kill_switch(Request::new(request)).await.map(|reply| reply.into_inner().changed)
    }

    async fn switches(&self) -> v1::SwitchesResponse {
        self.config().switches(Request::new(v1::SwitchesRequest {})).await.unwrap().into_inner()
    }
}

fn reason() -> Option<v1::Reason> {
    Some(v1::Reason { actor: "ann".into(), text: "drill".into() })
}

fn subject(scope: v1::Scope, name: &str) -> Option<v1::Subject> {
    Some(v1::Subject { scope: scope.into(), name: name.into() })
}

fn trip_breaker(venue: &str) -> Request<v1::SetBreakerRequest> {
    let venue = venue.to_owned();
    Request::new(v1::SetBreakerRequest { venue, forced_open: true, reason: reason(), ..Default::default() })
}

fn all() -> Option<v1::Subject> {
    subject(v1::Scope::All, "")
}

#[tokio::test(flavor = "multi_thread")]
async fn shown_configuration_applies_without_changes() {
    let fixture = Fixture::with_safe_desk().await;
    let shown = fixture.shown().await;
    assert_eq!(fixture.apply(shown.clone(), false).await.unwrap().changes, Vec::<String>::new());
    assert_eq!(fixture.shown().await, shown);
}

#[tokio::test(flavor = "multi_thread")]
async fn dry_run_lists_changes() {
    let fixture = Fixture::with_safe_desk().await;
    let before = fixture.shown().await;
    let mut after = before.clone();
    let limits = after.accounts[0].limits.as_mut().unwrap();
    (limits.quantity_max, limits.limit_exits) = (Some("0.5".into()), Some(true));
    let rate = Some(v1::MessageRate { count: 10, per_ms: 1000 });
    let of_symbol = v1::Limits { message_rate: rate, ..Default::default() };
    let of_symbol = v1::SymbolLimits { symbol: "BTCUSDT".into(), limits: Some(of_symbol) };
    after.strategies[0].symbol_limits = vec![of_symbol];
    after.accounts[1].window_ms = Some(3000);
    let expected = [
        "~ accounts.bots.limits.limit_exits: none -> true",
        "~ accounts.bots.limits.quantity_max: none -> 0.5",
        "~ accounts.desk.window_ms: 2000 -> 3000",
        "+ strategies.mm.symbol_limits.BTCUSDT: message_rate 10 per 1000 ms",
    ];

    // A dry run changes nothing.
    assert_eq!(fixture.apply(after.clone(), true).await.unwrap().changes, expected);
    assert_eq!(fixture.shown().await, before);

    // The real run lists the same changes, and the new limit takes effect.
    assert_eq!(fixture.apply(after.clone(), false).await.unwrap().changes, expected);
    assert_eq!(fixture.shown().await, after);
    // The order's quantity of 1 exceeds the new maximum of 0.5.
    let refused = fixture.authorize(fixture.order("k1")).await.unwrap_err();
    assert_eq!(api::reason_of(&refused), Some(Reason::Limit));
    let audit = fixture.replica.local().history().last_audit().cloned().unwrap();
    assert_eq!((&*audit.actor, &*audit.reason, &*audit.action), ("ann", "drill", "config apply"));
    assert_eq!(audit.subject, expected.join("\n"));
}

#[tokio::test(flavor = "multi_thread")]
async fn malformed_configuration_lists_all_errors() {
    let fixture = Fixture::new().await;
    let before = fixture.shown().await;
    let mut malformed = before.clone();
    malformed.venues[0].symbols[0].tick = "0,01".into();
    let twice = before.venues[0].symbols[0].clone();
    malformed.venues[0].symbols.extend([twice.clone(), twice]);
    malformed.accounts[0].mode = 9;
    malformed.strategies[0].lease = String::new();
    let refused = fixture.apply(malformed, true).await.unwrap_err();
    assert_eq!((api::reason_of(&refused), refused.code()), (Some(Reason::Invalid), Code::InvalidArgument));
    let errors: Vec<_> = api::all_reasons(&refused).into_iter().map(|(_, message)| message).collect();
    assert_eq!(errors.len(), 4, "{errors:?}");
    assert!(errors[0].starts_with("venues.sim.symbols.BTCUSDT.tick: "), "{errors:?}");
    assert_eq!(errors[1], "venues.sim.symbols.BTCUSDT.symbol: is listed twice");
    assert!(errors[2].starts_with("accounts.bots.mode: "), "{errors:?}");
    assert!(errors[3].starts_with("strategies.mm.lease: "), "{errors:?}");
    assert_eq!(fixture.shown().await, before);
}

#[tokio::test(flavor = "multi_thread")]
async fn duplicates_in_lists_are_refused() {
    let fixture = Fixture::new().await;
    let before = fixture.shown().await;
    let mut twice = before.clone();
    twice.strategies[0].accounts.push(before.strategies[0].accounts[0].clone());
    twice.strategies[0].symbols = vec!["BTCUSDT".into(); 2];
    let types = &mut twice.venues[0].symbols[0].order_types;
    types.push(types[0]);
    let refused = fixture.apply(twice, true).await.unwrap_err();
    let errors: Vec<_> = api::all_reasons(&refused).into_iter().map(|(_, message)| message).collect();
    assert_eq!(errors.len(), 3, "{errors:?}");
    assert!(errors[0].starts_with("venues.sim.symbols.BTCUSDT.order_types: "), "{errors:?}");
    assert!(errors[1].starts_with("strategies.mm.accounts: "), "{errors:?}");
    assert_eq!(errors[2], "strategies.mm.symbols: BTCUSDT is listed twice");
    assert_eq!(fixture.shown().await, before);
}

/// Each value is well formed here, so only the validation of the whole configuration finds the errors.
#[tokio::test(flavor = "multi_thread")]
async fn inconsistent_configuration_is_refused() {
    let fixture = Fixture::new().await;
    let before = fixture.shown().await;
    let mut wrong = before.clone();
    wrong.accounts[0].venue = "gone".into();
    wrong.venues[0].symbols[0].tick = "0".into();
    for dry_run in [true, false] {
        let refused = fixture.apply(wrong.clone(), dry_run).await.unwrap_err();
        assert_eq!(api::reason_of(&refused), Some(Reason::Invalid));
        assert!(api::all_reasons(&refused).len() >= 2, "{refused:?}");
    }
    assert_eq!(fixture.shown().await, before);
}

#[tokio::test(flavor = "multi_thread")]
async fn apply_without_configuration_is_refused() {
    let fixture = Fixture::new().await;
    let nothing = fixture.config().apply(Request::new(v1::ApplyRequest::default())).await.unwrap_err();
    assert!(nothing.message().contains("missing"), "{nothing:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn gateway_account_ignores_unsafe_settings() {
    let fixture = Fixture::with_safe_desk().await;
    let before = fixture.shown().await;
    let mut careless = before.clone();
    for account in careless.accounts.iter_mut().filter(|account| account.mode() == v1::AccountMode::Gateway) {
        account.trust_bot_reports = Some(true);
        account.reconciliation = Some(false);
    }
    let mut warnings = fixture.apply(careless, false).await.unwrap().warnings;
    warnings.retain(|warning| warning.starts_with("accounts."));
    assert_eq!(warnings.len(), 2, "{warnings:?}");
    assert!(warnings[0].starts_with("accounts.desk.trust_bot_reports: "), "{warnings:?}");
    assert!(warnings[1].starts_with("accounts.desk.reconciliation: "), "{warnings:?}");
    assert_eq!(fixture.shown().await, before);
}

#[tokio::test(flavor = "multi_thread")]
async fn missing_settings_get_safe_values() {
    let fixture = Fixture::new().await;
    let mut desk = fixture.shown().await;
    let sized = v1::Limits { quantity_max: Some("5".into()), ..Default::default() };
    for account in &mut desk.accounts {
        (account.limits, account.trust_bot_reports) = (Some(sized.clone()), None);
    }
    let strategy = &mut desk.strategies[0];
    (strategy.protect_positions, strategy.keep_stops) = (false, false);
    strategy.limits = Some(v1::Limits { limit_exits: Some(true), long_only: Some(false), ..sized });
    assert_eq!(fixture.apply(desk.clone(), false).await.unwrap().warnings, [""; 0]);

    let shown = fixture.shown().await;
    for account in &shown.accounts {
        let limits = account.limits.as_ref().unwrap();
        assert_eq!((limits.long_only, limits.limit_exits), (Some(true), Some(false)));
        assert_eq!(account.trust_bot_reports(), account.mode() == v1::AccountMode::Direct && !account.watch);
    }
    assert!(shown.strategies[0].protect_positions);
    assert_eq!(shown.strategies[0].limits, desk.strategies[0].limits, "written values stay");
}

#[tokio::test(flavor = "multi_thread")]
async fn desk_takes_no_key_of_election_silently() {
    let fixture = Fixture::new().await;
    let name = |text| LeaseName::new(text).unwrap();
    let change = ElectionChange::Add { counter: Some(name("fence")) };
    let [actor, action, subject, reason] = ["ann", "election add", "leader", "test"].map(String::from);
    let audit = Audit { wall_ms: WALL_MS, actor, action, subject, reason };
    fixture.run(Action::Election(Box::new(ElectionAction { name: name("leader"), change, audit }))).await;

    let mut desk = fixture.shown().await;
    desk.strategies[0].lease = "fence".into();
    let refusal = fixture.apply(desk.clone(), false).await.unwrap_err();
    assert!(refusal.message().contains("fence is the counter of an election"), "{refusal:?}");

    desk.strategies[0].lease = "leader".into();
    for is_new in [true, false] {
        let warnings = fixture.apply(desk.clone(), false).await.unwrap().warnings;
        assert_eq!(warnings.iter().any(|warning| warning.starts_with("the election leader")), is_new);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn switches_keep_actor_and_reason() {
    let fixture = Fixture::new().await;
    assert!(fixture.kill(all(), true).await.unwrap());
    assert!(!fixture.kill(all(), true).await.unwrap(), "it was already engaged");
    let mode = v1::SetModeRequest {
        subject: subject(v1::Scope::Account, "bots"),
        mode: v1::TradingMode::CancelOnly.into(),
        reason: reason(),
        ..Default::default()
    };
    assert!(fixture.config().set_mode(Request::new(mode.clone())).await.unwrap().into_inner().changed);
    assert!(fixture.config().set_breaker(trip_breaker("sim")).await.unwrap().into_inner().changed);

    let switches = fixture.switches().await;
    let [kill] = &switches.kill_switches[..] else { panic!("{switches:?}") };
    assert_eq!((kill.subject.clone(), &*kill.actor, &*kill.reason), (all(), "ann", "drill"));
    assert_eq!((kill.at_ms, kill.serial > 0), (WALL_MS, true));
    let [mode_set] = &switches.modes[..] else { panic!("{switches:?}") };
    assert_eq!(
        (mode_set.subject.clone(), mode_set.mode()),
        (mode.subject.clone(), v1::TradingMode::CancelOnly)
    );
    let [tripped] = &switches.breakers[..] else { panic!("{switches:?}") };
    assert_eq!(tripped.subject, subject(v1::Scope::Venue, "sim"));

    assert!(fixture.kill(all(), false).await.unwrap());
    let normal = v1::SetModeRequest { mode: v1::TradingMode::Normal.into(), ..mode };
    assert!(fixture.config().set_mode(Request::new(normal)).await.unwrap().into_inner().changed);
    let switches = fixture.switches().await;
    assert_eq!((switches.kill_switches.len(), switches.modes.len(), switches.breakers.len()), (0, 0, 1));
}

#[tokio::test(flavor = "multi_thread")]
async fn invalid_scope_or_mode_is_refused() {
    let fixture = Fixture::new().await;
    for (wrong, reason) in [
        (subject(v1::Scope::Account, "none"), Reason::UnknownName),
        (subject(v1::Scope::Account, ""), Reason::Invalid),
        (subject(v1::Scope::All, "x"), Reason::Invalid),
        (None, Reason::Invalid),
    ] {
        let refused = fixture.kill(wrong.clone(), true).await.unwrap_err();
        assert_eq!(api::reason_of(&refused), Some(reason), "{wrong:?}");
    }

    let refused = fixture.config().set_breaker(trip_breaker("none")).await.unwrap_err();
    assert_eq!(api::reason_of(&refused), Some(Reason::UnknownName));

    let unknown = v1::SetModeRequest { subject: all(), mode: 9, ..Default::default() };
    let refused = fixture.config().set_mode(Request::new(unknown)).await.unwrap_err();
    assert_eq!(api::reason_of(&refused), Some(Reason::Invalid));
}

#[tokio::test(flavor = "multi_thread")]
async fn repeated_switch_runs_once() {
    let fixture = Fixture::new().await;
    let request = |engaged| {
        let (subject, request_id) = (all(), vec![7; 16].into());
        Request::new(v1::SetKillSwitchRequest {
            subject,
            engaged,
            cancel: false,
            reason: reason(),
            request_id,
            cancel_except_stops: false,
            all_stops: false,
            flatten: false,
        })
    };
    let first = fixture.config().set_kill_switch(request(true)).await.unwrap().into_inner();
    fixture.kill(all(), false).await.unwrap();

    // The repetition gets the first answer, and must not undo the release.
    let again = fixture.config().set_kill_switch(request(true)).await.unwrap().into_inner();
    assert!(first.changed && again.changed && again.header.unwrap().repeated);
    assert!(fixture.switches().await.kill_switches.is_empty());
}

#[tokio::test(flavor = "multi_thread")]
async fn apply_rejects_outdated_revision() {
    let fixture = Fixture::with_safe_desk().await;
    let shown = fixture.config().show(Request::new(v1::ShowRequest {})).await.unwrap().into_inner();
    let request = |configuration: &v1::Configuration, expected: &str, id: u8| {
        let (configuration, expected) = (Some(configuration.clone()), Some(expected.to_owned()));
        let request_id = vec![id; 16].into();
        Request::new(v1::ApplyRequest {
            configuration,
            expected,
            reason: reason(),
            request_id,
            dry_run: false,
        })
    };
    let mut first = shown.configuration.clone().unwrap();
    first.day_offset_minutes = 60;
    let mut second = first.clone();
    second.day_offset_minutes = 120;
    let applied = fixture.config().apply(request(&first, &shown.revision, 1)).await.unwrap().into_inner();
    assert_eq!(applied.changes, ["~ day_offset_minutes: 0 -> 60"]);

    // Two clients read the same revision; the second apply is rejected.
    let refused = fixture.config().apply(request(&second, &shown.revision, 2)).await.unwrap_err();
    assert_eq!((api::reason_of(&refused), refused.code()), (Some(Reason::StaleRevision), Code::Aborted));
    assert_eq!(fixture.shown().await, first);
    let applied = fixture.config().apply(request(&second, &applied.revision, 3)).await.unwrap().into_inner();

    // The first request again counts as repeated, although the revision has changed.
    let again = fixture.config().apply(request(&first, &shown.revision, 1)).await.unwrap().into_inner();
    assert!(again.header.unwrap().repeated && again.changes.is_empty());
    assert_ne!(again.revision, applied.revision);
    assert_eq!(fixture.shown().await, second);

    // A different request under the first id is rejected, and not answered with the first result.
    let reused = fixture.config().apply(request(&second, &shown.revision, 1)).await.unwrap_err();
    assert_eq!(api::reason_of(&reused), Some(Reason::Invalid), "{reused:?}");
    assert!(reused.message().starts_with("request_id: already used"), "{reused:?}");
    let wrong = fixture.config().apply(request(&second, "7", 4)).await.unwrap_err();
    assert!(wrong.message().starts_with("expected: not a revision"), "{wrong:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn resuming_trading_needs_reason() {
    let fixture = Fixture::new().await;
    let config = fixture.config();

    // Each switch is set without a reason, and its opposite is prepared without one too.
    let kill = v1::SetKillSwitchRequest { subject: all(), engaged: true, ..Default::default() };
    config.set_kill_switch(Request::new(kill.clone())).await.unwrap();
    let release = v1::SetKillSwitchRequest { engaged: false, ..kill };
    let mode =
        v1::SetModeRequest { subject: all(), mode: v1::TradingMode::Halted.into(), ..Default::default() };
    config.set_mode(Request::new(mode.clone())).await.unwrap();
    let normal = v1::SetModeRequest { mode: v1::TradingMode::Normal.into(), ..mode };
    let trip = v1::SetBreakerRequest { venue: "sim".into(), forced_open: true, ..Default::default() };
    config.set_breaker(Request::new(trip.clone())).await.unwrap();
    let reset = v1::SetBreakerRequest { forced_open: false, ..trip };
    let apply = v1::ApplyRequest { configuration: Some(fixture.shown().await), ..Default::default() };

    let refused = [
        config.set_kill_switch(Request::new(release)).await.unwrap_err(),
        config.set_mode(Request::new(normal)).await.unwrap_err(),
        config.set_breaker(Request::new(reset)).await.unwrap_err(),
        config.apply(Request::new(apply)).await.unwrap_err(),
    ];
    for refused in refused {
        assert_eq!(api::reason_of(&refused), Some(Reason::Invalid), "{refused:?}");
        assert!(refused.message().starts_with("reason: missing"), "{refused:?}");
    }

    // A mode that allows more than the current one needs a reason as well, even if it is not `normal`.
    let unexplained = |mode: v1::TradingMode| {
        Request::new(v1::SetModeRequest { subject: all(), mode: mode.into(), ..Default::default() })
    };
    let refused = config.set_mode(unexplained(v1::TradingMode::ReduceOnly)).await.unwrap_err();
    assert_eq!(api::reason_of(&refused), Some(Reason::Invalid), "{refused:?}");
    assert!(refused.message().starts_with("reason: missing"), "{refused:?}");
    let switches = fixture.switches().await;
    assert_eq!((switches.kill_switches.len(), switches.modes.len(), switches.breakers.len()), (1, 1, 1));
    assert_eq!(switches.modes[0].mode(), v1::TradingMode::Halted);
}

#[tokio::test(flavor = "multi_thread")]
async fn stopping_trading_accepts_long_reason() {
    let fixture = Fixture::new().await;
    let config = fixture.config();
    let long = || Some(v1::Reason { actor: "ann".repeat(2000), text: "\u{e9}".repeat(4000) });
    let kill =
        v1::SetKillSwitchRequest { subject: all(), engaged: true, reason: long(), ..Default::default() };
    config.set_kill_switch(Request::new(kill.clone())).await.unwrap();
    let mode = v1::TradingMode::Halted.into();
    let halt = v1::SetModeRequest { subject: all(), mode, reason: long(), ..Default::default() };
    config.set_mode(Request::new(halt)).await.unwrap();
    let trip = v1::SetBreakerRequest {
        venue: "sim".into(),
        forced_open: true,
        reason: long(),
        ..Default::default()
    };
    config.set_breaker(Request::new(trip)).await.unwrap();

    // A release is refused for the same long reason, so all three switches stay.
    let release = v1::SetKillSwitchRequest { engaged: false, ..kill };
    config.set_kill_switch(Request::new(release)).await.unwrap_err();
    let switches = fixture.switches().await;
    assert_eq!((switches.kill_switches.len(), switches.modes.len(), switches.breakers.len()), (1, 1, 1));
}

#[tokio::test(flavor = "multi_thread")]
async fn unknown_scope_cannot_be_reset() {
    let fixture = Fixture::new().await;
    let config = fixture.config();
    let none = || subject(v1::Scope::Account, "none");
    let normal = v1::SetModeRequest {
        subject: none(),
        mode: v1::TradingMode::Normal.into(),
        reason: reason(),
        ..Default::default()
    };
    let reset = v1::SetBreakerRequest { venue: "none".into(), reason: reason(), ..Default::default() };
    let refused = [
        fixture.kill(none(), false).await.unwrap_err(),
        config.set_mode(Request::new(normal)).await.unwrap_err(),
        config.set_breaker(Request::new(reset)).await.unwrap_err(),
    ];
    for refused in refused {
        assert_eq!(api::reason_of(&refused), Some(Reason::UnknownName), "{refused:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn unknown_kind_needs_direct_accounts() {
    let fixture = Fixture::new().await;
    let mut desk = fixture.shown().await;
    desk.venues[0].kind = "binance-sopt".into();

    let refused = fixture.apply(desk.clone(), true).await.unwrap_err();
    assert!(refused.message().starts_with("venues.sim.kind: binance-sopt is unknown"), "{refused:?}");

    desk.accounts.iter_mut().for_each(|account| account.set_mode(v1::AccountMode::Direct));
    fixture.apply(desk, true).await.unwrap();
}
