//! `tenure reconcile`: shows which accounts agree with their exchange, and ends the differences that only a
//! person can decide.
//!
//! The nodes refuse to close an order whose state at the exchange is known. The exit code is then 6.

use anyhow::Result;
use clap::Subcommand;
use cli_common::failure::{Exit, Failure};
use cli_common::hint::for_target;
use cli_common::output::{Format, Table, or_dash};
use diagnosis::Code;
use serde::Serialize;
use tenure_client::{Client, request_id};
use tenure_json::account::{Accepted, Finding, Report, position_name};
use tenure_json::order::View;
use tenure_json::trading::GatewayAccount;
use wire::v1;

use super::balance::{self, AccountFilter};
use super::reconcile_run;
use crate::args::Why;
use crate::cluster::status;
use crate::command::{confirmed, require_reason};

/// Maximum number of orders listed for each account. `tenure order unresolved` lists all.
const ORDERS_NAMED_MAX: u32 = 10;

#[derive(Subcommand, Debug)]
pub enum ReconcileCommand {
    /// Show for each account whether it accepts orders, which symbols are blocked and why, and which of its
    /// orders have an unknown outcome.
    Status,
    /// Resolve an order after you have checked it at the exchange. An unknown or forgotten order is closed,
    /// the quantity of missing fills is booked, and a quarantine is lifted.
    Resolve {
        /// Order id, as `tenure order unresolved` shows it.
        order: u64,
        #[command(flatten)]
        why: Why,
    },
    /// Show the balances that differ from the log, and that no trade or transfer explains. On futures also
    /// such positions, and liquidations.
    Findings(AccountFilter),
    /// Accept a finding after you have checked it at the exchange: its amount is booked as an adjustment, and
    /// it no longer limits trading. Needs --reason.
    Accept {
        /// Id of the finding, as `tenure reconcile findings` shows it.
        id: u64,
        #[command(flatten)]
        why: Why,
    },
    /// Show all discrepancies between each account and its exchange, with the next step.
    Report(AccountFilter),
    /// Verify the journal against the exchange's lists up to now, wait for that, and show the report. Exits
    /// with 8 unless every account agrees.
    Run(reconcile_run::Run),
}

#[derive(Serialize)]
struct Account {
    #[serde(flatten)]
    account: GatewayAccount,
    /// The first unresolved orders.
    orders: Vec<u64>,
    findings: Vec<Finding>,
}

pub async fn run(client: &Client, command: ReconcileCommand, format: Format) -> Result<()> {
    match command {
        ReconcileCommand::Status => show(client, format).await,
        ReconcileCommand::Findings(filter) => findings(client, filter, format).await,
        ReconcileCommand::Accept { id, why } => accept(client, id, why, format).await,
        ReconcileCommand::Report(filter) => print_reports(reports(client, filter.account).await?, format),
        ReconcileCommand::Run(arguments) => reconcile_run::run(client, arguments, format).await,
        ReconcileCommand::Resolve { order, why } => {
            require_reason(&why)?;
            let question = format!(
                "Resolve order {order}? If it is unknown or forgotten, the exchange must not have it."
            );
            let reason = Some(confirmed(client, why, &question).await?);
            let request = v1::ResolveRequest { order_id: order, reason, request_id: request_id() };
            let call = async |channel| Client::orders(channel).resolve(request.clone()).await;
            let resolved: View = client.call(call).await?.order.unwrap_or_default().into();
            Ok(format.one(&resolved, |order| {
                format!("order {}: {}", order.order_id, order.status.unwrap_or("unknown"))
            })?)
        }
    }
}

async fn show(client: &Client, format: Format) -> Result<()> {
    let mut cluster = status::diagnose(client).await?;
    let mut accounts = Vec::new();
    for account in cluster.accounts {
        let findings =
            cluster.findings.extract_if(.., |finding| finding.account == account.account).collect();
        let orders =
            if account.unresolved == 0 { Vec::new() } else { unresolved(client, &account.account).await? };
        accounts.push(Account { account, orders, findings });
    }

    Ok(format.many(&accounts, |accounts| {
        let mut table = Table::with_head(&["account", "takes_orders", "unresolved", "orders", "closed"]);
        for Account { account, orders, findings } in accounts {
            let takes_orders = if account.reconciled { "yes" } else { "no" };
            let orders: Vec<String> = orders.iter().map(ToString::to_string).collect();
            let unresolved = account.unresolved.to_string();

            // The restrictions from reconciliation: those of the whole account first, closed symbols last.
            let whole = account.closed.iter().map(|block| block.cause.clone());
            let symbols = account
                .closed_symbols
                .iter()
                .map(|closed| format!("{}: {}", closed.symbol, closed.closure.cause));
            let restricting = findings.iter().filter(|finding| finding.effect == "reduce-only");
            let findings = restricting.map(|finding| {
                format!("only reducing orders pass: finding {} in {}", finding.id, subject(finding))
            });
            let verdicts = cluster.verdicts.iter().filter(|verdict| verdict.account == account.account);
            let obstacles = verdicts.flat_map(|verdict| &verdict.obstacles);
            let settings = obstacles.filter(|obstacle| obstacle.code == Code::SettingsDiffer.as_str());
            let settings = settings.map(|obstacle| obstacle.what.clone());

            // The first restriction shares the account's row. Each further one gets its own.
            let mut closed = whole.chain(findings).chain(settings).chain(symbols);
            let first = closed.next().unwrap_or_default();
            table.row([
                account.account.clone(),
                takes_orders.to_owned(),
                unresolved,
                orders.join(" "),
                first,
            ]);
            for further in closed {
                table.row(["", "", "", "", &further]);
            }
        }
        table
    })?)
}

async fn findings(client: &Client, filter: AccountFilter, format: Format) -> Result<()> {
    let findings = balance::read(client, filter).await?.findings.into_iter().map(Finding::from);
    Ok(format.many(&Vec::from_iter(findings), |findings| {
        let mut table =
            Table::with_head(&["id", "account", "asset", "expected", "actual", "since", "effect", "kind"]);
        for finding in findings {
            let Finding { id, account, expected, actual, since, effect, kind, .. } = finding;
            let [expected, actual] =
                [expected, actual].map(|amount| or_dash(Some(amount).filter(|amount| !amount.is_empty())));
            table.row([
                &id.to_string(),
                account,
                &subject(finding),
                &expected,
                &actual,
                &or_dash(since.as_ref()),
                effect,
                kind,
            ]);
        }
        table
    })?)
}

/// Returns the asset, the symbol or the position that a finding is about.
fn subject(finding: &Finding) -> String {
    match &finding.symbol {
        Some(symbol) => position_name(symbol, finding.position_side.unwrap_or("BOTH")),
        None => finding.asset.clone(),
    }
}

async fn accept(client: &Client, id: u64, why: Why, format: Format) -> Result<()> {
    require_reason(&why)?;

    // With --yes nothing is asked, so the finding need not be read.
    let question = if why.yes { String::new() } else { question_to_accept(client, id).await? };
    let reason = Some(confirmed(client, why, &question).await?);

    let request = v1::AcceptFindingRequest { id, reason, request_id: request_id() };
    let call = async |channel| Client::accounts(channel).accept_finding(request.clone()).await;
    client.call(call).await.map_err(Failure::from).map_err(|failure| match failure.exit {
        Exit::NotFound | Exit::Unknown => Failure { next: "tenure reconcile findings".into(), ..failure },
        _ => failure,
    })?;
    Ok(format.one(&Accepted { id, accepted: true }, |_| format!("finding {id}: accepted"))?)
}

async fn question_to_accept(client: &Client, id: u64) -> Result<String> {
    let findings = balance::read(client, AccountFilter { account: None }).await?.findings;
    let Some(finding) = findings.into_iter().find(|finding| finding.id == id).map(Finding::from) else {
        let message =
            format!("there is no finding {id}: it has ended, or its amount and its id have changed");
        return Err(Failure::new(Exit::NotFound, "NOT_FOUND", message, "tenure reconcile findings").into());
    };

    let Finding { account, expected, actual, what, .. } = &finding;
    let subject = subject(&finding);
    // A finding of an event, such as a liquidation, has no amounts.
    let effect = if actual.is_empty() && finding.effect == "warn" {
        format!("The journal stays as it is, and the period counts as verified: {what}")
    } else if actual.is_empty() {
        format!("It no longer limits {subject} to reducing orders: {what}")
    } else {
        format!("Account {account} then has {actual} {subject} instead of {expected}")
    };
    Ok(format!("Accept finding {id}? {effect}."))
}

/// Returns the report of an account, or of all that the leader follows.
pub(super) async fn reports(client: &Client, account: Option<String>) -> Result<Vec<v1::AccountReport>> {
    let request = v1::ReconciliationRequest { account: account.unwrap_or_default() };
    Ok(client.call_any(|c| async { Client::accounts(c).report(request.clone()).await }).await?.accounts)
}

pub(super) fn print_reports(reports: Vec<v1::AccountReport>, format: Format) -> Result<()> {
    Ok(format.many(&Vec::from_iter(reports.into_iter().map(Report::from)), |reports| {
        let mut table = Table::with_head(&["account", "what", "next"]);
        for Report { account, agrees, discrepancies, compared_at, verified_until, .. } in reports {
            if *agrees {
                let compared = compared_at.iter().map(|at| format!(" as of {at}"));
                let verified =
                    verified_until.iter().map(|until| format!("; rows are verified until {until}"));
                let times: String = compared.chain(verified).collect();
                table.row([account, &format!("agrees with its exchange{times}")]);
            }
            for discrepancy in discrepancies {
                table.row([account, &discrepancy.what, &for_target(&discrepancy.next)]);
            }
        }
        table
    })?)
}

/// Returns the ids of the newest [`ORDERS_NAMED_MAX`] unresolved orders of an account.
async fn unresolved(client: &Client, account: &str) -> Result<Vec<u64>> {
    let account = account.to_owned();
    let request =
        v1::ListOrdersRequest { account, unresolved: true, limit: ORDERS_NAMED_MAX, ..Default::default() };
    let page = client.call_any(|c| async { Client::orders(c).list(request.clone()).await }).await?;
    Ok(page.orders.iter().map(|order| order.order_id).collect())
}
