use api::Reason;
use domain::orders::reason::Mode;
use domain::orders::report::Weight;
use domain::trading::account::{Account, AccountMode};
use domain::trading::command::TradingAction;
use domain::trading::{Draft, Subject};
use domain::{Action, Key, Token};
use tonic::{Code, Status};
use wire::v1;

use testing::desk::{audit, draft, name};

use crate::fixture::Fixture;

impl Fixture {
    pub(crate) async fn kill_switch(&self, engaged: bool) {
        let (subject, audit) = (Subject::All, audit());
        self.trading(TradingAction::SetKillSwitch { subject, engaged, audit }).await;
    }
}

#[track_caller]
fn assert_refused(refused: &Status, reason: Reason, code: Code) {
    assert_eq!((api::reason_of(refused), refused.code()), (Some(reason), code), "{refused:?}");
    assert!(!refused.message().is_empty());
}

/// Returns the desk with this account changed.
fn changed(id: &str, change: impl FnOnce(&mut Account)) -> Draft {
    let mut draft = draft("desk");
    let account = draft.accounts.iter_mut().find(|account| account.id.as_str() == id);
    change(account.unwrap());
    draft
}

#[tokio::test(flavor = "multi_thread")]
async fn malformed_order_lists_all_errors() {
    let fixture = Fixture::new().await;
    let refused =
        fixture.authorize(v1::NewOrder { time_in_force: 9, ..Default::default() }).await.unwrap_err();
    assert_refused(&refused, Reason::InvalidOrder, Code::InvalidArgument);
    for field in [
        "key",
        "account",
        "strategy",
        "algorithm",
        "trader",
        "symbol",
        "side",
        "type",
        "time_in_force",
        "quantity",
        "lease",
        "token",
    ] {
        assert!(refused.message().contains(&format!("{field}: ")), "{field}: {refused:?}");
    }
    assert_eq!(api::all_reasons(&refused).len(), 12);
    let hold = v1::NewOrder { hold_ms: u64::MAX, price: Some("1.".into()), ..fixture.order("k") };
    let refused = fixture.authorize(hold).await.unwrap_err();
    assert!(refused.message().contains("hold_ms: must be at most"), "{refused:?}");
    assert!(refused.message().contains("price: "), "{refused:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn invalid_order_is_refused_with_reason() {
    let fixture = Fixture::new().await;
    fixture.authorized("known").await;
    type Change = fn(&mut v1::NewOrder);
    let cases: [(Change, Reason, Code); 7] = [
        (|order| order.quantity = "0.0001".into(), Reason::InvalidOrder, Code::InvalidArgument),
        (|order| order.account = "none".into(), Reason::UnknownName, Code::NotFound),
        (|order| order.account = "desk".into(), Reason::AccountMode, Code::FailedPrecondition),
        (|order| order.lease = "other".into(), Reason::WrongLease, Code::FailedPrecondition),
        (|order| order.token += 1, Reason::Fenced, Code::FailedPrecondition),
        (
            |order| (order.key, order.quantity) = ("known".into(), "2".into()),
            Reason::DuplicateKey,
            Code::AlreadyExists,
        ),
        // The key begins with a time in 2010, and may be at most two days old.
        (|order| order.key = "1264534000000-1".into(), Reason::KeyExpired, Code::FailedPrecondition),
    ];
    for (change, reason, code) in cases {
        let mut order = fixture.order("k1");
        change(&mut order);
        assert_refused(&fixture.authorize(order).await.unwrap_err(), reason, code);
    }

    // The strategy loses the order's account.
    let mut draft = draft("desk");
    draft.strategies[0].accounts = [name("desk")].into();
    fixture.configure(draft).await;
    let refused = fixture.authorize(fixture.order("k1")).await.unwrap_err();
    assert_refused(&refused, Reason::NotPermitted, Code::PermissionDenied);

    // The desk is as before, but the lease is free.
    fixture.configure(testing::desk::draft("desk")).await;
    let (key, holder) = (Key::new(0, *b"desk"), (*b"bot").into());
    fixture
        .run(Action::Release { key, holder, token: Token::from_u64(fixture.token), is_failure: false })
        .await;
    let refused = fixture.authorize(fixture.order("k1")).await.unwrap_err();
    assert_refused(&refused, Reason::Expired, Code::FailedPrecondition);
}

#[tokio::test(flavor = "multi_thread")]
async fn denied_order_lists_all_reasons() {
    let fixture = Fixture::new().await;
    let refused = || async { fixture.authorize(fixture.order("k1")).await.unwrap_err() };
    fixture.configure(changed("bots", |account| account.reconciliation = true)).await;
    assert_refused(&refused().await, Reason::Unreconciled, Code::FailedPrecondition);
    fixture.configure(changed("bots", |account| account.limits.quantity_max = Some(name("0.5")))).await;
    assert_refused(&refused().await, Reason::Limit, Code::ResourceExhausted);
    fixture.configure(draft("desk")).await;

    let (venue, audit_of) = (name("sim"), audit());
    fixture.trading(TradingAction::SetBreaker { venue, forced_open: true, audit: audit_of }).await;
    assert_refused(&refused().await, Reason::BreakerOpen, Code::FailedPrecondition);
    let (subject, mode) = (Subject::Account(name("bots")), Mode::Halted);
    fixture.trading(TradingAction::SetMode { subject, mode, audit: audit() }).await;
    fixture.kill_switch(true).await;
    let refused = refused().await;
    let reasons = api::all_reasons(&refused);
    let mut codes: Vec<&str> = reasons.iter().map(|(code, _)| code.as_str()).collect();
    assert_eq!(api::reason_of(&refused).map(Reason::name), codes.first().copied());
    codes.sort_unstable();
    assert_eq!(codes, ["BREAKER_OPEN", "KILLED", "MODE"]);
    for (_, message) in &reasons {
        assert!(refused.message().contains(message.as_str()), "{refused:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn missing_order_is_refused() {
    let fixture = Fixture::new().await;
    assert_refused(&fixture.cancel(1_000_000).await.unwrap_err(), Reason::UnknownOrder, Code::NotFound);
    assert_refused(&fixture.get(1_000_000).await.unwrap_err(), Reason::UnknownOrder, Code::NotFound);
    let foreign = v1::get_order_request::Which::ClientOrderId("qzzzz000000000aa".into());
    assert_refused(&fixture.get_by(foreign).await.unwrap_err(), Reason::UnknownOrder, Code::NotFound);
    let nonsense = v1::get_order_request::Which::ClientOrderId("x".into());
    assert_refused(&fixture.get_by(nonsense).await.unwrap_err(), Reason::Invalid, Code::InvalidArgument);
}

#[tokio::test(flavor = "multi_thread")]
async fn cancel_of_closed_order_is_refused() {
    let fixture = Fixture::new().await;

    // The account must trust its bot, or the report would only be a hint.
    let evidence = changed("bots", |account| {
        assert_eq!(account.mode, AccountMode::Direct);
        account.bot_reports = Weight::Evidence;
    });
    fixture.configure(evidence).await;
    let order = fixture.authorized("k1").await;
    let report = v1::OrderReport {
        which: Some(v1::order_report::Which::OrderId(order.order_id)),
        not_sent: true,
        ..Default::default()
    };
    fixture.report(vec![report]).await.unwrap();
    let refused = fixture.cancel(order.order_id).await.unwrap_err();
    assert_refused(&refused, Reason::OrderState, Code::FailedPrecondition);
}
