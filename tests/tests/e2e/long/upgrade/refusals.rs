//! Refused orders and configurations in a group of two builds. Refusals are part of the replicated state, so
//! nodes that hash them differently would go out of service.

use std::collections::BTreeSet;

use anyhow::{Context, Result, ensure};
use tests::cli::Cli;
use tests::{grpc, trading};
use tonic::Status;
use tonic_types::StatusExt;
use wire::v1::{self, OrderType};

/// Account with a tight limit of every kind.
const TIGHT: &str = "tight";

/// Person whose orders are stopped by a kill switch, and then by a mode.
const STOPPED: &str = "eve";

/// Every reason that an order can meet on this desk, for this caller.
const REASONS: [&str; 14] = [
    "ACCOUNT_MODE",
    "BREAKER_OPEN",
    "DUPLICATE_KEY",
    "EXPIRED",
    "FENCED",
    "INVALID_ORDER",
    "KEY_EXPIRED",
    "KILLED",
    "LIMIT",
    "MODE",
    "NOT_PERMITTED",
    "UNKNOWN_NAME",
    "UNRECONCILED",
    "WRONG_LEASE",
];

type Change = fn(&mut v1::NewOrder);

/// Changes that make an accepted order a refused one.
const CHANGES: [Change; 23] = [
    |order| order.quantity = "0".into(),
    |order| order.quantity = "0.1005".into(),
    |order| order.quantity = "0.0001".into(),
    |order| order.quantity = "1001".into(),
    |order| order.quantity = "11".into(),
    |order| order.price = None,
    |order| order.price = Some("0.01".into()),
    |order| order.stop_price = Some("100".into()),
    |order| (order.r#type, order.price) = (OrderType::Market.into(), None),
    |order| order.reduce_only = true,
    |order| order.key = "9999999999999-1".into(),
    |order| order.key = "1000000000000-1".into(),
    |order| order.account = "nobody".into(),
    |order| order.strategy = "nobody".into(),
    |order| order.symbol = "DOGEUSDT".into(),
    |order| order.lease = "other".into(),
    |order| order.token += 1,
    |order| (order.strategy, order.lease) = ("unled".into(), "unled".into()),
    |order| order.account = "gateway".into(),
    |order| order.account = "halted".into(),
    |order| order.account = "hidden".into(),
    |order| (order.account, order.quantity, order.price) = (TIGHT.into(), "5".into(), Some("120".into())),
    |order| order.algorithm = "another".into(),
];

/// Lets orders and configurations be refused for every reason, at this node.
pub(super) async fn refuse_everything(cli: &Cli, port: u16, token: u64, round: usize) -> Result<()> {
    configure(port).await?;
    let stopped = format!("trader:{STOPPED}");
    let trip = ["breaker", "trip", "halted", "--reason", "test", "--yes"];
    cli.json(&trip).await?;
    let mut reasons = BTreeSet::new();
    let known = v1::NewOrder {
        key: format!("refused-{round}"),
        ..trading::order(trading::next_authorized(0), token)
    };
    ensure!(refusal(port, known.clone()).await?.is_none(), "an order without a fault was refused");

    for (number, change) in CHANGES.iter().enumerate() {
        let mut order = known.clone();
        // The last change is one of an order whose key is in use.
        if number + 1 < CHANGES.len() {
            order.key = format!("{}-{number}", order.key);
        }
        change(&mut order);
        let refused = refusal(port, order).await?.with_context(|| format!("change {number} was accepted"))?;
        reasons.extend(reasons_of(&refused));
    }

    let person = |suffix: &str| v1::NewOrder {
        key: format!("{}-{suffix}", known.key),
        trader: STOPPED.into(),
        ..known.clone()
    };
    cli.json(&["kill-switch", "engage", "--scope", &stopped, "--reason", "test", "--yes"]).await?;
    reasons.extend(refusal(port, person("killed")).await?.iter().flat_map(reasons_of));
    cli.json(&["kill-switch", "release", "--scope", &stopped, "--reason", "test"]).await?;
    cli.json(&["mode", "set", "halted", "--scope", &stopped, "--reason", "test", "--yes"]).await?;
    reasons.extend(refusal(port, person("halted")).await?.iter().flat_map(reasons_of));
    cli.json(&["mode", "set", "normal", "--scope", &stopped, "--reason", "test", "--yes"]).await?;
    cli.json(&["breaker", "reset", "halted", "--reason", "test"]).await?;

    ensure!(reasons.iter().eq(REASONS.iter()), "orders were refused for {reasons:?}");
    refuse_configuration(port).await
}

/// Adds accounts and a strategy that the load does not use.
async fn configure(port: u16) -> Result<()> {
    let mut desk = shown(port).await?;
    if desk.accounts.iter().any(|account| account.id == TIGHT) {
        return Ok(());
    }
    let venue = v1::Venue { id: "halted".into(), ..desk.venues[0].clone() };
    desk.venues.push(venue);
    let limits = v1::Limits {
        price_collar_bps: Some(1),
        quantity_max: Some("1".into()),
        notional_max: Some("100".into()),
        position_max: Some("1".into()),
        open_orders_max: Some(1),
        message_rate: Some(v1::MessageRate { count: 2, per_ms: 60_000 }),
        daily_notional_max: Some("100".into()),
        duplicate_window_ms: Some(60_000),
        daily_loss_max: None,
        limit_exits: None,
        long_only: None,
    };

    let direct = desk.accounts[0].clone();
    desk.accounts.push(v1::Account { id: TIGHT.into(), limits: Some(limits), ..direct.clone() });
    desk.accounts.push(v1::Account { id: "halted".into(), venue: "halted".into(), ..direct.clone() });
    let (mode, trust_bot_reports, reconciliation) = (v1::AccountMode::Gateway.into(), None, None);
    desk.accounts.push(v1::Account {
        id: "gateway".into(),
        mode,
        trust_bot_reports,
        reconciliation,
        ..direct
    });

    let accounts: Vec<String> = desk.accounts.iter().map(|account| account.id.clone()).collect();
    for strategy in &mut desk.strategies {
        strategy.accounts.clone_from(&accounts);
    }
    // No strategy may trade this one.
    desk.accounts.push(v1::Account { id: "hidden".into(), ..desk.accounts[0].clone() });
    let unled = v1::Strategy { id: "unled".into(), lease: "unled".into(), ..desk.strategies[0].clone() };
    desk.strategies.push(unled);
    apply(port, desk).await?;
    Ok(())
}

/// Removes the gateway account and the limits on prices, whose exchange no node reads: `tenure status`
/// reports both as problems.
pub(super) async fn remove_problems(port: u16) -> Result<()> {
    let mut desk = shown(port).await?;
    desk.accounts.retain(|account| account.id != "gateway");
    for account in desk.accounts.iter_mut().filter(|account| account.id == TIGHT) {
        account.limits = None;
    }
    for strategy in &mut desk.strategies {
        strategy.accounts.retain(|account| account != "gateway");
    }
    Ok(apply(port, desk).await?)
}

/// A wrong configuration is refused with all its errors, and the refusal becomes a deduplication entry.
async fn refuse_configuration(port: u16) -> Result<()> {
    let mut desk = shown(port).await?;
    desk.venues[0].symbols[0].tick = "0".into();
    desk.accounts[0].venue = "nowhere".into();
    desk.strategies[0].lease = desk.strategies[0].lease.to_uppercase();
    let refused = apply(port, desk).await.err().context("a wrong configuration was applied")?;
    ensure!(grpc::reason(&refused).as_deref() == Some("INVALID"), "{refused:?}");
    Ok(())
}

/// Returns the present configuration of the desk.
pub(super) async fn shown(port: u16) -> Result<v1::Configuration> {
    let shown = grpc::config(port)?.show(v1::ShowRequest {}).await?.into_inner();
    shown.configuration.context("the desk is configured")
}

pub(super) async fn apply(port: u16, configuration: v1::Configuration) -> Result<(), Status> {
    let request = v1::ApplyRequest {
        configuration: Some(configuration),
        dry_run: false,
        expected: None,
        reason: Some(v1::Reason { actor: "test".into(), text: "refusals".into() }),
        request_id: grpc::request_id(),
    };
    let mut config = grpc::config(port).map_err(|error| Status::internal(error.to_string()))?;
    config.apply(request).await.map(drop)
}

/// Asks to authorise an order. Returns the refusal, or `None` if it was authorised.
async fn refusal(port: u16, order: v1::NewOrder) -> Result<Option<Status>> {
    let request = v1::AuthorizeRequest { order: Some(order), request_id: grpc::request_id() };
    Ok(grpc::orders(port)?.authorize(request).await.err())
}

/// Returns all reason codes of a refusal.
fn reasons_of(refused: &Status) -> Vec<String> {
    let failure = refused.get_details_precondition_failure();
    let all = failure.map(|failure| failure.violations).unwrap_or_default();
    all.into_iter().map(|violation| violation.r#type).chain(grpc::reason(refused)).collect()
}
