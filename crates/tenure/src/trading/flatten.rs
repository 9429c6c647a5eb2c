//! `tenure kill-switch engage --flatten`: the list of its market orders before the confirmation, and the
//! report of what is left.

use std::time::Duration;

use anyhow::Result;
use cli_common::failure::{Exit, Failure};
use cli_common::output::{Format, Table, or_dash};
use tenure_client::{Cause, Client, Error};
use tenure_json::account::position_name;
use tenure_json::switch::{Flatten, FlattenPlan, LeftPosition, PlannedClose};
use tokio::time::timeout;
use wire::switch::Scope;

/// Time for the list. The question must also come while the nodes hang.
const PLAN_WITHIN: Duration = Duration::from_secs(3);

pub(super) async fn dry_run(client: &Client, Scope(subject): &Scope, format: Format) -> Result<()> {
    let plan = FlattenPlan::from(client.plan_flatten(subject.clone()).await?);
    Ok(format.one(&plan, describe)?)
}

/// Returns the question with the list of orders. Fails if the cluster would refuse the kill switch.
pub(super) async fn question(client: &Client, scope: &Scope) -> Result<String, Failure> {
    let list = match timeout(PLAN_WITHIN, client.plan_flatten(scope.0.clone())).await {
        Ok(Ok(plan)) => describe(&plan.into()),
        Ok(Err(refusal @ Error::Refused { .. })) => return Err(refusal.into()),
        Ok(Err(_)) | Err(_) => "The positions could not be listed: no node answers with a quorum.\n".into(),
    };
    Ok(format!(
        "{list}Stop all new orders, cancel the open ones, and close the positions at the market ({scope})?"
    ))
}

fn describe(FlattenPlan { orders, left, warnings }: &FlattenPlan) -> String {
    let mut table = Table::with_head(&["account", "strategy", "symbol", "market_order"]);
    for PlannedClose { account, strategy, symbol, position_side, side, quantity } in orders {
        table.row([
            account,
            strategy,
            &position_name(symbol, position_side),
            &format!("{} {quantity}", or_dash(*side)),
        ]);
    }

    let orders =
        if orders.is_empty() { "The log has no position to close.\n".into() } else { table.to_string() };
    let lines =
        left.iter().map(left_line).chain(warnings.iter().map(|warning| format!("warning: {warning}")));
    lines.fold(orders, |text, line| format!("{text}{line}\n"))
}

/// Returns a line for each position that is still open.
pub(super) fn left_lines(flatten: &Flatten) -> impl Iterator<Item = String> {
    flatten.rests.iter().chain(&flatten.direct).map(left_line)
}

fn left_line(LeftPosition { account, symbol, position_side, quantity, cause, .. }: &LeftPosition) -> String {
    format!("left: {quantity} {} on account {account}: {cause}", position_name(symbol, position_side))
}

/// How a command judges a remainder that is too small for an order.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Dust {
    IsClosed,
    IsLeft,
}

/// Fails if a position is still open. `rests` are those that the cluster could not close, and `direct` those
/// of direct accounts, which only their bots can close.
pub(super) fn all_closed(flatten: &Flatten, dust: Dust) -> Result<(), Failure> {
    let is_only_dust = flatten.rests.iter().all(|rest| rest.typed_cause() == Some(Cause::Dust));
    let (reason, next) = match (&flatten.rests[..], &flatten.direct[..]) {
        ([], []) => return Ok(()),
        ([], _) => ("ACCOUNT_MODE", "close them at the exchange"),
        (_, []) if is_only_dust && dust == Dust::IsClosed => return Ok(()),
        (_, []) if is_only_dust => ("REFUSED", "nothing: no order can close dust"),
        (rests, _) if rests.iter().any(|rest| rest.typed_cause() == Some(Cause::NoStrategy)) => (
            "REFUSED",
            "assign the positions without a strategy (see `tenure reconcile report`), remove the cause in each other `left:` line and repeat the command, or close them at the exchange",
        ),
        _ => (
            "REFUSED",
            "remove the cause in each `left:` line and repeat the command, or close them at the exchange",
        ),
    };
    let message = match flatten.rests.len() + flatten.direct.len() {
        1 => "1 position is not closed".to_owned(),
        count => format!("{count} positions are not closed"),
    };
    Err(Failure::new(Exit::Refused, reason, message, next))
}

#[cfg(test)]
mod tests {
    use wire::v1;

    use super::*;

    fn dust() -> v1::LeftPosition {
        let [account, symbol, quantity, cause] =
            ["main", "BTCUSDT", "0.00001", "it is below the minimum"].map(String::from);
        v1::LeftPosition { account, symbol, quantity, cause, ..Default::default() }
    }

    #[test]
    fn plan_lists_orders_and_leftovers() {
        let close = v1::PlannedClose {
            symbol: "ETHUSDT".into(),
            position_side: v1::PositionSide::Short.into(),
            side: v1::Side::Buy.into(),
            quantity: "2".into(),
            ..Default::default()
        };
        let text = describe(
            &v1::PlanFlattenResponse { orders: vec![close], left: vec![dust()], ..Default::default() }.into(),
        );

        assert!(text.contains("ETHUSDT SHORT") && text.contains("BUY 2\n"), "{text}");
        assert!(text.ends_with("left: 0.00001 BTCUSDT on account main: it is below the minimum\n"), "{text}");
    }

    #[test]
    fn any_left_position_fails() {
        let outcome = |rests, direct| {
            all_closed(&v1::Flatten { rests, direct, ..Default::default() }.into(), Dust::IsLeft)
        };
        assert!(outcome(vec![], vec![]).is_ok());
        assert_eq!(outcome(vec![dust()], vec![]).unwrap_err().reason, "REFUSED");
        assert_eq!(outcome(vec![], vec![dust()]).unwrap_err().reason, "ACCOUNT_MODE");
    }

    #[test]
    fn stop_passes_only_dust() {
        let outcome = |rests| all_closed(&v1::Flatten { rests, ..Default::default() }.into(), Dust::IsClosed);
        let small = v1::LeftPosition { cause_code: "dust".into(), ..dust() };
        let refused = v1::LeftPosition { cause: "the exchange refuses the order".into(), ..dust() };

        assert!(outcome(vec![small.clone()]).is_ok());
        assert!(outcome(vec![small, refused]).is_err());
    }
}
