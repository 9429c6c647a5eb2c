//! `tenure kill-switch`, `mode` and `breaker`: stops trading and resumes it.
//!
//! Commands that stop trading only ask for confirmation. Commands that resume it need a reason, which the
//! nodes enforce.
//!
//! `engage`, `trip` and the mode `halted` also go to the next node if the first does not answer within 1 s.
//! Every other change goes to another node only if the first certainly did nothing. If the outcome is
//! unknown, the exit code is 7.

use std::collections::BTreeSet;

use anyhow::Result;
use api::Reason;
use clap::Subcommand;
use cli_common::audit::audit_reason;
use cli_common::failure::{Exit, Failure};
use cli_common::output::{Format, Table, or_dash, warn};
use cli_common::requests;
use serde::Serialize;
use tenure_client::{Client, request_id};
use tenure_json::switch::{
    Breaker, KillSwitch, Note, SwitchedBreaker, SwitchedKillSwitch, SwitchedMode, TradingMode,
};
use wire::switch::{self, Scope};
use wire::v1;

use super::flatten::{self, Dust};
use super::mass_cancel;
use crate::access::audits;
use crate::args::Why;
use crate::command::{confirmed, reason};

#[derive(Subcommand, Debug)]
pub enum KillSwitchCommand {
    /// Stop all new orders in the scope until the kill switch is released. Cancels still work, unless the
    /// mode is halted.
    Engage {
        #[command(flatten)]
        scope: ScopeArgument,
        /// Also cancel the open orders of the scope except for protective stops, and wait until they are
        /// closed. Exit code 7 if some are still open or unknown after a minute without progress, 8 if orders
        /// of direct accounts stay open.
        #[arg(long)]
        cancel: bool,
        /// Leave the stop orders that protect positions. This is the default.
        #[arg(long, requires = "cancel", conflicts_with = "flatten")]
        keep_stops: bool,
        /// Also cancel the stop orders that protect positions, on Spot and on futures.
        #[arg(long, requires = "cancel", conflicts_with_all = ["flatten", "keep_stops"])]
        all_stops: bool,
        /// Cancel as --cancel does, then close the positions of the scope with market orders, and wait for
        /// that. Exit code 8 if a residual position remains. Not for a trader's scope.
        #[arg(long)]
        flatten: bool,
        /// With --flatten: only list the market orders that it would send.
        #[arg(long, requires = "flatten")]
        dry_run: bool,
        #[command(flatten)]
        why: Why,
    },
    /// Allow orders again, unless another kill switch or mode forbids them.
    Release {
        #[command(flatten)]
        scope: ScopeArgument,
        /// Reason for the release, kept in the audit history.
        #[arg(long)]
        reason: String,
    },
    /// Show all engaged kill switches, or the one of a scope.
    Show {
        #[command(flatten)]
        scope: ScopeFilter,
    },
}

#[derive(Subcommand, Debug)]
pub enum ModeCommand {
    /// Show all modes other than normal, or the one of a scope.
    Show {
        #[command(flatten)]
        scope: ScopeFilter,
    },
    /// Set the trading mode. A less restrictive mode than the current one needs --reason.
    Set {
        /// normal, reduce-only (cancels, and orders that reduce a position), cancel-only, or halted (not even
        /// cancels).
        mode: switch::Mode,
        #[command(flatten)]
        scope: ScopeArgument,
        #[command(flatten)]
        why: Why,
    },
}

#[derive(Subcommand, Debug)]
pub enum BreakerCommand {
    /// Show the circuit breaker of each venue, and those of direct accounts that are not closed: the state,
    /// the reason, and when it lets orders through again.
    List,
    /// Show the latest changes of circuit breakers, who made them and why, newest first.
    History {
        /// Only changes of this venue's breaker, or with account:NAME of a direct account's.
        venue: Option<String>,
        /// Maximum number of changes.
        #[arg(long, default_value_t = 20)]
        limit: usize,
    },
    /// Force the breaker open: no orders go to the venue until it is reset. Cancels still work, unless the
    /// mode is halted.
    Trip {
        /// Name of the venue.
        venue: String,
        #[command(flatten)]
        why: Why,
    },
    /// Close the breaker, whether an operator or the cluster has opened it, except while the venue bans the
    /// cluster or cannot be reached. Afterwards it opens and closes automatically again.
    Reset {
        /// Name of the venue.
        venue: String,
        /// Reason for the reset, kept in the audit history.
        #[arg(long)]
        reason: String,
    },
}

/// The scope that a command switches.
#[derive(clap::Args, Debug)]
pub struct ScopeArgument {
    /// all, venue:NAME, account:NAME, strategy:NAME, trader:NAME or symbol:NAME.
    #[arg(long, default_value = "all")]
    pub(super) scope: Scope,
}

/// The scope that a command shows.
#[derive(clap::Args, Debug)]
pub struct ScopeFilter {
    /// all, venue:NAME, account:NAME, strategy:NAME, trader:NAME or symbol:NAME. Default: all scopes with a
    /// restriction.
    #[arg(long)]
    scope: Option<Scope>,
}

pub async fn kill_switch(client: &Client, command: KillSwitchCommand, format: Format) -> Result<()> {
    let (ScopeArgument { scope }, request) = match command {
        KillSwitchCommand::Show { scope } => return show_kill_switches(client, scope, format).await,
        KillSwitchCommand::Engage { scope, dry_run: true, .. } => {
            return flatten::dry_run(client, &scope.scope, format).await;
        }
        KillSwitchCommand::Engage { scope, flatten: true, why, .. } => {
            // An operator who has confirmed already must not wait for a list.
            let question =
                if why.yes { String::new() } else { flatten::question(client, &scope.scope).await? };
            let reason = Some(confirmed(client, why, &question).await?);
            let request = v1::SetKillSwitchRequest {
                engaged: true,
                cancel: true,
                flatten: true,
                reason,
                ..Default::default()
            };
            (scope, request)
        }
        KillSwitchCommand::Engage { scope, cancel, all_stops, why, .. } => {
            let question = question_to_engage(client, &scope.scope, cancel, all_stops, why.yes).await;
            let request = v1::SetKillSwitchRequest {
                engaged: true,
                // A node of 0.6.0 would take a plain `cancel` for the stops on Spot too.
                cancel: all_stops,
                cancel_except_stops: cancel && !all_stops,
                all_stops,
                reason: Some(confirmed(client, why, &question).await?),
                ..Default::default()
            };
            (scope, request)
        }
        KillSwitchCommand::Release { scope, reason } => {
            // A release is a request whose `engaged` is false, the default.
            (scope, v1::SetKillSwitchRequest { reason: Some(audit_reason(reason)), ..Default::default() })
        }
    };

    let request =
        v1::SetKillSwitchRequest { subject: Some(scope.0.clone()), request_id: request_id(), ..request };
    let response = client.set_kill_switch(request.clone()).await?;
    let mut switched = SwitchedKillSwitch::new(&scope, &request, response);
    if !switched.warning.is_empty() {
        warn(&switched.warning);
    }

    // The switch is committed. The leader cancels in the background, and the command waits for that.
    if request.cancel || request.cancel_except_stops {
        let progress = switched.mass_cancel.as_mut();
        let (summary, outcome) =
            mass_cancel::follow(client, &scope, progress, request.flatten, Dust::IsLeft).await;
        format.one(&switched, |_| summary.clone())?;
        return Ok(outcome?);
    }
    let state = if request.engaged { "engaged" } else { "released" };
    print(format, &switched, &switched.scope, state, switched.changed)
}

/// Returns the question that confirms a kill switch without a flatten. `is_confirmed` is the flag `--yes`.
async fn question_to_engage(
    client: &Client,
    scope: &Scope,
    cancel: bool,
    all_stops: bool,
    is_confirmed: bool,
) -> String {
    if !cancel {
        return format!("Stop all new orders ({scope})? Cancels still work, unless the mode is halted.");
    }
    if !all_stops {
        return format!("Stop all new orders, and cancel the open ones except protective stops ({scope})?");
    }

    // An operator who has confirmed already must not wait for a list.
    let stops = if is_confirmed { String::new() } else { mass_cancel::stops_at_stake(client, scope).await };
    format!("Stop all new orders, and cancel the open ones ({scope})?{stops}")
}

pub async fn mode(client: &Client, command: ModeCommand, format: Format) -> Result<()> {
    let (mode, ScopeArgument { scope }, why) = match command {
        ModeCommand::Show { scope } => return show_modes(client, scope, format).await,
        ModeCommand::Set { mode, scope, why } => (mode, scope, why),
    };
    let reason = match mode.0 {
        // Normal mode interrupts nothing, so it needs no confirmation.
        v1::TradingMode::Normal => reason(why),
        v1::TradingMode::Halted => {
            let question =
                format!("Set the mode of {scope} to halted? Bots can then not even cancel orders.");
            confirmed(client, why, &question).await?
        }
        _ => confirmed(client, why, &format!("Set the mode of {scope} to {mode}?")).await?,
    };

    let subject = Some(scope.0.clone());
    let reason = Some(reason);
    let request = v1::SetModeRequest { subject, mode: mode.0.into(), reason, request_id: request_id() };
    let response = client.set_mode(request).await?;

    let switched =
        SwitchedMode { scope: scope.to_string(), mode: mode.to_string(), changed: response.changed };
    print(format, &switched, &switched.scope, &switched.mode, switched.changed)
}

pub async fn breaker(client: &Client, command: BreakerCommand, format: Format) -> Result<()> {
    let (venue, forced_open, reason) = match command {
        BreakerCommand::List => return list_breakers(client, format).await,
        BreakerCommand::History { venue, limit } => {
            return audits::breakers(client, venue.unwrap_or_default(), limit, format).await;
        }
        BreakerCommand::Trip { venue, why } => {
            let question = format!(
                "Force the circuit breaker of {venue} open? No orders are sent there until it is reset."
            );
            (venue, true, confirmed(client, why, &question).await?)
        }
        BreakerCommand::Reset { venue, reason } => (venue, false, audit_reason(reason)),
    };
    let reason = Some(reason);
    let request = v1::SetBreakerRequest { venue, forced_open, reason, request_id: request_id() };
    let response = client.set_breaker(request.clone()).await?;

    let switched = SwitchedBreaker::new(request.venue, &response);
    if !forced_open && switched.state != "closed" {
        warn("a reset ends neither a ban nor an outage; `tenure breaker list` shows the cause");
    }
    print(format, &switched, &switched.venue, &switched.state, switched.changed)
}

/// Prints the new state, and `, unchanged` if it is the old one.
fn print<T: Serialize>(format: Format, switched: &T, scope: &str, state: &str, changed: bool) -> Result<()> {
    Ok(format.one(switched, |_| {
        let suffix = if changed { "" } else { ", unchanged" };
        format!("{scope}: {state}{suffix}")
    })?)
}

async fn show_kill_switches(
    client: &Client,
    ScopeFilter { scope }: ScopeFilter,
    format: Format,
) -> Result<()> {
    let engaged = KillSwitch::engaged(switches(client).await?);
    let table = |all: &[&KillSwitch]| {
        let row = |switch: &&KillSwitch| {
            let state = if switch.engaged { "engaged" } else { "released" };
            let counts =
                switch.mass_cancel.as_ref().map(|progress| format!("; {}", mass_cancel::counts(progress)));
            (switch.scope.clone(), state.to_owned() + &counts.unwrap_or_default(), switch.note.clone())
        };
        table(["scope", "kill_switch"], all.iter().map(row))
    };
    match scope {
        None => Ok(format.many(&engaged, |all| table(&Vec::from_iter(all)))?),
        Some(scope) => {
            let effective =
                effective_switch(client, &scope, engaged, KillSwitch::released, |switch| &switch.scope)
                    .await?;
            Ok(format.one(&effective, |effective| table(&effective.all()))?)
        }
    }
}

async fn show_modes(client: &Client, ScopeFilter { scope }: ScopeFilter, format: Format) -> Result<()> {
    let set = TradingMode::set(switches(client).await?);
    let table = |all: &[&TradingMode]| {
        let row = |switch: &&TradingMode| (switch.scope.clone(), switch.mode.clone(), switch.note.clone());
        table(["scope", "mode"], all.iter().map(row))
    };
    match scope {
        None => Ok(format.many(&set, |all| table(&Vec::from_iter(all)))?),
        Some(scope) => {
            let effective =
                effective_switch(client, &scope, set, TradingMode::normal, |switch| &switch.scope).await?;
            Ok(format.one(&effective, |effective| table(&effective.all()))?)
        }
    }
}

/// The switch of a scope, with the switches of wider scopes that also apply to it.
#[derive(Serialize)]
struct EffectiveSwitch<T> {
    #[serde(flatten)]
    own: T,
    /// The switches of `all` and of scopes that contain this one. For a strategy with several accounts they
    /// may cover only some of them.
    covered_by: Vec<T>,
}

impl<T> EffectiveSwitch<T> {
    fn all(&self) -> Vec<&T> {
        std::iter::once(&self.own).chain(&self.covered_by).collect()
    }
}

/// Returns the switch of a scope, or its default state if it was never set. Fails if the desk has nothing of
/// that name. `switched` has all switches that are set.
async fn effective_switch<T>(
    client: &Client,
    scope: &Scope,
    switched: Vec<T>,
    default: impl FnOnce(String) -> T,
    scope_of: impl Fn(&T) -> &String,
) -> Result<EffectiveSwitch<T>> {
    let desk = requests::show_desk(client).await?.configuration.unwrap_or_default();
    let text = scope.to_string();
    let (own, others): (Vec<T>, Vec<T>) = switched.into_iter().partition(|switch| *scope_of(switch) == text);
    let own = match own.into_iter().next() {
        Some(own) => own,
        None if exists_in_desk(&desk, &scope.0) => default(text),
        None => {
            let message = format!("{text} does not exist");
            let failure =
                Failure::new(Exit::NotFound, Reason::UnknownName.name(), message, "tenure desk show");
            return Err(failure.into());
        }
    };

    let wider = wider(&desk, &scope.0);
    let covered_by = others.into_iter().filter(|switch| wider.contains(scope_of(switch))).collect();
    Ok(EffectiveSwitch { own, covered_by })
}

fn exists_in_desk(desk: &v1::Configuration, subject: &v1::Subject) -> bool {
    let name = &subject.name;
    match subject.scope() {
        // Every name is a possible trader.
        v1::Scope::All | v1::Scope::Trader => true,
        v1::Scope::Venue => desk.venues.iter().any(|venue| venue.id == *name),
        v1::Scope::Account => desk.accounts.iter().any(|account| account.id == *name),
        v1::Scope::Strategy => desk.strategies.iter().any(|strategy| strategy.id == *name),
        v1::Scope::Symbol => {
            desk.venues.iter().flat_map(|venue| &venue.symbols).any(|instrument| instrument.symbol == *name)
        }
        v1::Scope::Unspecified => false,
    }
}

/// Returns the wider scopes that cover this one or a part of it.
fn wider(desk: &v1::Configuration, subject: &v1::Subject) -> BTreeSet<String> {
    let account_of = |id: &String| desk.accounts.iter().find(|account| account.id == *id);
    let venue_of = |id: &String| account_of(id).map(|account| format!("venue:{}", account.venue));
    let strategy = || desk.strategies.iter().find(|strategy| strategy.id == subject.name);
    let mut wider: BTreeSet<String> = match subject.scope() {
        v1::Scope::All => return BTreeSet::new(),
        v1::Scope::Account => venue_of(&subject.name).into_iter().collect(),
        v1::Scope::Strategy => {
            let accounts = strategy().into_iter().flat_map(|strategy| &strategy.accounts);
            accounts.flat_map(|id| [Some(format!("account:{id}")), venue_of(id)]).flatten().collect()
        }
        v1::Scope::Venue | v1::Scope::Trader | v1::Scope::Symbol | v1::Scope::Unspecified => BTreeSet::new(),
    };
    wider.insert("all".to_owned());
    wider
}

async fn list_breakers(client: &Client, format: Format) -> Result<()> {
    let shown = requests::show_desk(client).await?;
    let breakers = Breaker::all(shown.configuration.unwrap_or_default(), switches(client).await?);
    Ok(format.many(&breakers, |all| {
        let mut table = Table::with_head(&["venue", "breaker", "again_in", "actor", "reason", "at"]);
        for Breaker { venue, account, state, retry_after_ms, note } in all {
            let name =
                account.as_ref().map_or(venue.clone(), |account| format!("{venue}, account {account}"));
            let Note { actor, reason, serial: _, at } = note.clone();
            let again_in = retry_after_ms.map(|pause| format!("{} s", pause.div_ceil(1_000)));
            let reason = reason.filter(|reason| !reason.is_empty());
            let [again_in, actor, reason, at] = [again_in, actor, reason, at].map(or_dash);
            table.row([name, state.clone(), again_in, actor, reason, at]);
        }
        table
    })?)
}

pub(super) async fn switches(client: &Client) -> Result<v1::SwitchesResponse> {
    Ok(client.call_any(|c| async { Client::config(c).switches(v1::SwitchesRequest {}).await }).await?)
}

fn table(head: [&str; 2], rows: impl Iterator<Item = (String, String, Note)>) -> Table {
    let [scope, state] = head;
    let mut table = Table::with_head(&[scope, state, "actor", "reason", "at"]);
    for (scope, state, Note { actor, reason, serial: _, at }) in rows {
        let reason = reason.filter(|reason| !reason.is_empty());
        table.row([scope, state, or_dash(actor), or_dash(reason), or_dash(at)]);
    }
    table
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn scope_lists_wider_scopes() {
        let account =
            |id: &str, venue: &str| v1::Account { id: id.into(), venue: venue.into(), ..Default::default() };
        let accounts = vec!["a".to_owned(), "b".to_owned()];
        let desk = v1::Configuration {
            venues: vec![v1::Venue { id: "v".into(), ..Default::default() }],
            accounts: vec![account("a", "v"), account("b", "w")],
            strategies: vec![v1::Strategy { id: "mm".into(), accounts, ..Default::default() }],
            day_offset_minutes: 0,
        };
        for (scope, known, covering) in [
            ("all", true, &[][..]),
            ("trader:ann", true, &["all"]),
            ("venue:v", true, &["all"]),
            ("account:a", true, &["all", "venue:v"]),
            ("strategy:mm", true, &["account:a", "account:b", "all", "venue:v", "venue:w"]),
            ("venue:x", false, &["all"]),
            ("account:x", false, &["all"]),
            ("strategy:x", false, &["all"]),
            ("symbol:x", false, &["all"]),
        ] {
            let Scope(subject) = scope.parse().unwrap();
            assert_eq!(exists_in_desk(&desk, &subject), known, "{scope}");
            assert_eq!(Vec::from_iter(wider(&desk, &subject)), covering, "{scope}");
        }
    }
}
