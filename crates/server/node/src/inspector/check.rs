//! The checks of one venue: each route, the clock, and the API key and the event stream of each account. On
//! Spot they read the wallet's histories, and on futures the settings. None places an order.
//!
//! A finding is critical if the node could not trade, or if that could not be found out. A check that depends
//! on a failed one is left out.
//!
//! A *pause* is a ban or a rate limit of the exchange.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Instant;

use api::venue::{AccountFilter, FuturesAccount};
use diagnosis::limits::EXCHANGE_CLOCK_DIFFERENCE_MAX_MS;
use domain::trading::account::AccountMode;
use domain::trading::venue::Market;
use domain::{AccountId, AccountNumber, Symbol, VenueId};
use tonic::Status;
use venue::{Endpoint, Endpoints, Exchange, Holdings, Purpose, ReadError, Signal, Venue, WeightBudget};
use wire::v1::FindingLevel::{self, Critical, Warning};
use wire::v1::VenueFinding;

use super::visit::Visit;
use super::{Inspector, bridge};
use crate::exchanges;
use crate::host;

/// Symbol of the test order. The exchange checks the key first, so the account need not trade it.
const TEST_SYMBOL: &str = "BTCUSDT";

/// Share of the address's request weight, in percent, from which keys are not checked. The rest is for
/// trading.
const WEIGHT_PERCENT_MAX: u64 = 80;

/// Differences of settings that a finding names. `tenure venue configure` lists all.
const DIFFERENCES_NAMED_MAX: usize = 5;

/// Span of the wallet's histories that is read. Only whether they can be read matters.
const WALLET_SPAN_MS: i64 = 60_000;

/// The asset in which an account in Credits Trading Mode books its profits and fees.
const CREDITS: &str = "BNFCR";

/// An exchange accepts a subscription that then stays silent, and an idle account has no events.
const UNPROVEN_STREAM: &str =
    "subscribed; only an order can prove that events arrive, and `tenure status` reports it if none does";

const FIX_ROUTE: &str = "check the URL, and the DNS, firewall and proxy of this machine";
const REPLACE_KEY: &str = "correct the key and send SIGHUP";
const WAIT: &str = "run this again after the pause; `tenure breaker list` shows its end";
const CREDITS_MODE: &str =
    "an account in Credits Trading Mode (BNFCR) cannot leave multi-asset mode, and is not supported";

/// Result of one check: a message for the operator, or a fault.
pub(super) type CheckResult = Result<String, Fault>;

pub(super) struct Fault {
    pub level: FindingLevel,
    pub cause: String,
    pub remedy: String,
}

struct Check<'a> {
    inspector: &'a Inspector,
    visit: Visit,
    /// The accounts checked so far, by their numbers at the exchange. Two accounts must not share one.
    numbers: BTreeMap<AccountNumber, AccountId>,
}

/// Runs all checks of one venue, and of those of its accounts that the caller may see.
pub(super) async fn venue(
    inspector: &Inspector,
    venue: VenueId,
    is_visible: &AccountFilter,
) -> Result<Vec<VenueFinding>, Status> {
    let finding = |check: &str, subject: &str, result: CheckResult| {
        let (level, message, next) = match result {
            Ok(message) => (FindingLevel::Ok, message, String::new()),
            Err(Fault { level, cause, remedy }) => (level, cause, remedy),
        };
        VenueFinding {
            node: inspector.node.clone(),
            check: check.into(),
            subject: subject.into(),
            level: level.into(),
            message,
            next,
        }
    };
    if let Some(bridge) = inspector.exchanges.bridge_settings(&venue) {
        let results = bridge::checks(&venue, &bridge, is_visible).await;
        return Ok(results
            .into_iter()
            .map(|(check, subject, result)| finding(check, &subject, result))
            .collect());
    }

    let mut check =
        Check { inspector, visit: Visit::begin(inspector, venue.clone())?, numbers: BTreeMap::new() };

    // All other checks need a route that works.
    let (routes, transport) = check.routes().await?;
    // The API's name for a route is `way`.
    let mut findings: Vec<_> =
        routes.into_iter().map(|route| finding("way", venue.as_str(), route)).collect();
    let Some(transport) = transport else { return Ok(findings) };
    findings.push(finding("clock", venue.as_str(), clock(&*transport)));

    for id in check.accounts().into_iter().filter(is_visible) {
        // An account without a key gets an empty slot, which `Check::key` reports.
        let key = inspector.exchanges.key_in_use(&venue, &id).unwrap_or_default();
        let account = transport.account(id.clone(), key);

        // If the desk and the config file disagree about Spot or futures, the key would be tried in the wrong
        // market.
        if let Err(fault) = check.market(&id) {
            findings.push(finding("settings", id.as_str(), Err(fault)));
            continue;
        }

        // All other checks need a key that works.
        let (owner, holdings) = match check.key(&id, &*account).await {
            Ok(checked) => checked,
            Err(fault) => {
                findings.push(finding("key", id.as_str(), Err(fault)));
                continue;
            }
        };
        findings.push(finding("key", id.as_str(), Ok(owner)));
        findings.push(finding("events", id.as_str(), check.events(&*account).await));
        let wallet = check.wallet(&*account).await;
        findings.extend(wallet.map(|result| finding("wallet", id.as_str(), result)));
        let settings = check.settings(&id, &*account, &holdings).await;
        findings.extend(settings.map(|result| finding("settings", id.as_str(), result)));
    }
    Ok(findings)
}

impl Check<'_> {
    /// Tries each URL. Also returns the exchange at the first one that answers.
    async fn routes(&self) -> Result<(Vec<CheckResult>, Option<Arc<dyn Venue>>), Status> {
        let all = &self.visit.endpoints;
        let mut results = Vec::new();
        let mut working = None;
        for endpoint in [&all.primary].into_iter().chain(&all.fallbacks) {
            // Without fallbacks, so that no other URL answers in its place.
            let alone =
                Endpoints { primary: endpoint.clone(), fallbacks: Vec::new(), events: all.events.clone() };
            let transport = self.visit.transport(alone)?;
            let result = self.route(endpoint, &*transport).await;
            working = working.or(result.is_ok().then_some(transport));
            results.push(result);
        }

        // One route is enough for trading, so the faults of the others are only warnings. A pause stops all
        // routes, and stays critical.
        if working.is_some() && self.visit.pause().is_none() {
            for fault in results.iter_mut().filter_map(|result| result.as_mut().err()) {
                fault.level = Warning;
            }
        }
        Ok((results, working))
    }

    /// Measures the round trip to one URL.
    async fn route(&self, endpoint: &Endpoint, transport: &dyn Venue) -> CheckResult {
        let failed = |error| self.failed(Critical, format!("{endpoint}: {error}"), FIX_ROUTE);
        // The first request also pays for DNS, TCP and TLS.
        transport.measure_clock(Purpose::Query).await.map_err(failed)?;
        let started = Instant::now();
        transport.measure_clock(Purpose::Query).await.map_err(failed)?;
        Ok(format!("{endpoint} answers in {} ms", started.elapsed().as_millis()))
    }

    /// Returns the accounts of the venue: those of the config file, and the gateway accounts of the desk.
    fn accounts(&self) -> BTreeSet<AccountId> {
        let in_file =
            self.inspector.exchanges.accounts().into_iter().map(|(id, account)| (id, account.venue));
        let all = in_file.chain(self.inspector.gateway_accounts());
        all.filter(|(_, venue)| *venue == self.visit.venue).map(|(id, _)| id).collect()
    }

    /// Fails if the desk has the account in another market than the config file.
    fn market(&self, id: &AccountId) -> Result<(), Fault> {
        let Some(state) = self.inspector.replica.as_ref().map(|replica| replica.local()) else {
            return Ok(());
        };
        let Some(account) = state.trading().configuration.account(id) else { return Ok(()) };

        // The cluster does not use the key of a direct account that it does not watch.
        let kind = self.visit.settings.kind;
        let is_used = account.mode == AccountMode::Gateway || account.watch;
        if !is_used || account.market() == kind.market() {
            return Ok(());
        }

        let venue = &self.visit.venue;
        let has = if account.futures.is_some() { "has a" } else { "has no" };
        Err(critical(
            format!(
                "the account {has} position_mode in the desk, and the node's config file has {venue} as {kind}"
            ),
            "correct the desk file, or set kind in the node's config file and restart the node",
        ))
    }

    /// Checks that the key of an account can read and trade, and belongs to the right exchange account.
    /// Returns the message, and the holdings that it has read.
    async fn key(&mut self, id: &AccountId, account: &dyn Exchange) -> Result<(String, Holdings), Fault> {
        if !account.has_key() {
            return Err(self.missing_key(id));
        }
        check_spare_weight(account.venue().weight_budget())?;

        let permission = match account.market() {
            Market::Spot => "Spot",
            Market::Linear => "futures",
        };
        let allow = format!(
            "allow the key {permission} trading from this machine's address, or replace it and send SIGHUP"
        );
        let failed = |what: &str, error: ReadError| match error.signal {
            Signal::Unauthorized => critical(format!("the key {what}: {error}"), &allow),
            _ => self.failed(Critical, format!("the key was not checked: {error}"), "run this again"),
        };

        let holdings = account.holdings().await.map_err(|error| failed("is refused", error))?;
        let number = holdings.number.clone();
        let former = account.former_number(&number).await.map_err(|error| failed("is refused", error))?;
        let symbol: Symbol = TEST_SYMBOL.parse().expect("it is a valid name");
        account.check_key(&symbol).await.map_err(|error| failed("can read, but not trade", error))?;

        // The number must be the one in the log, if that has one, and no other account must have it.
        let owner = format!("the key belongs to account {number} of the exchange");
        let logged = self
            .inspector
            .replica
            .as_ref()
            .and_then(|replica| replica.local().trading().books().ledgers().number(id).cloned());
        // An old log can still have the former number.
        if let Some(logged) = logged.filter(|logged| *logged != number && former.as_ref() != Some(logged)) {
            return Err(critical(format!("{owner}, and not to {logged}"), REPLACE_KEY));
        }
        if let Some(other) = self.numbers.insert(number.clone(), id.clone()) {
            return Err(critical(format!("{owner}, as does that of {other}"), REPLACE_KEY));
        }

        Ok((format!("{owner}, and may trade"), holdings))
    }

    /// Returns why this node has no key for an account.
    fn missing_key(&self, id: &AccountId) -> Fault {
        let venue = self.visit.venue.as_str();
        let settings = self.inspector.exchanges.account_settings(id).filter(|account| account.venue == venue);
        match settings.as_ref().map(exchanges::key) {
            None => critical(
                format!("the node's config file has no [accounts.{id}] at {venue}"),
                "add it and send SIGHUP",
            ),
            Some(Err(error)) => critical(format!("the key cannot be read: {error}"), REPLACE_KEY),
            Some(Ok(_)) => {
                critical("the node has not loaded the key".into(), "send SIGHUP; see `tenure status`")
            }
        }
    }

    /// Checks that the event stream of an account can be subscribed to.
    async fn events(&self, account: &dyn Exchange) -> CheckResult {
        let remedy = "fills are seen late, by polling: let the firewall pass WebSockets, or set events_url";
        let subscribed = account.events().await.map(|_| UNPROVEN_STREAM.into());
        subscribed.map_err(|error| self.failed(Warning, error.message, remedy))
    }

    /// Checks that the histories which explain transfers can be read; `None` if the account has no wallet.
    async fn wallet(&self, account: &dyn Exchange) -> Option<CheckResult> {
        let since_ms = account.venue().now_ms()? - WALLET_SPAN_MS;
        let history = account.wallet_history(since_ms).await;
        if let Some(cause) = history.failure {
            return Some(Err(self.failed(
                Warning,
                format!("a history was not read: {cause}"),
                "run this again",
            )));
        }

        if !history.refused.is_empty() {
            let cause = format!("the exchange refuses {}", Vec::from_iter(history.refused).join(", "));
            let remedy =
                "a transfer whose event is missed becomes a finding: allow the key to read the wallet";
            return Some(Err(self.failed(Warning, cause, remedy)));
        }
        (!history.read.is_empty()).then(|| Ok(format!("all {} histories can be read", history.read.len())))
    }

    /// Compares the settings of a futures account with the desk; `None` for a Spot account, which has none.
    /// Without a desk it checks only that multi-asset mode is off.
    async fn settings(
        &self,
        id: &AccountId,
        account: &dyn Exchange,
        holdings: &Holdings,
    ) -> Option<CheckResult> {
        let actual = match account.settings().await {
            Ok(actual) => actual?,
            Err(error) => {
                let cause = format!("the settings cannot be read: {error}");
                return Some(Err(self.failed(Critical, cause, "run this again")));
            }
        };

        // No setting names Credits Trading Mode. Only a balance of credits proves it.
        let has_credits =
            holdings.balances.iter().any(|(asset, amount)| asset.as_str() == CREDITS && !amount.is_zero());
        if actual.is_multi_asset && has_credits {
            let cause = format!(
                "the account has {CREDITS}, so it is in Credits Trading Mode: only reducing orders pass"
            );
            return Some(Err(critical(cause, "trade on an account that allows single-asset margin")));
        }

        let mode = actual.position_mode;
        let replica = self.inspector.replica.as_ref();
        let Some(desk) = replica.and_then(|replica| FuturesAccount::of(&replica.local(), id)) else {
            return Some(if actual.is_multi_asset {
                Err(critical("multi-asset mode is on".into(), &format!("switch it off; {CREDITS_MODE}")))
            } else {
                Ok(format!("{mode} mode; there is no desk to compare with"))
            });
        };

        let differences = actual.differences(&desk.settings, &desk.symbols);
        if differences.is_empty() {
            return Some(Ok(format!("{mode} mode, leverages and margin types are those of the desk")));
        }

        let first = differences.iter().take(DIFFERENCES_NAMED_MAX);
        let mut named = Vec::from_iter(first.map(ToString::to_string));
        if differences.len() > named.len() {
            named.push(format!("{} more", differences.len() - named.len()));
        }
        let mut remedy = format!("tenure venue configure {} --account {id}", self.visit.venue);
        if actual.is_multi_asset {
            remedy = format!("{remedy}; {CREDITS_MODE}");
        }
        Some(Err(critical(format!("only reducing orders pass: {}", named.join("; ")), &remedy)))
    }

    /// Returns the fault of a request that failed. During a pause, the pause is reported as its cause.
    fn failed(&self, level: FindingLevel, cause: String, remedy: &str) -> Fault {
        match self.visit.pause() {
            Some(pause) => critical(pause, WAIT),
            None => Fault { level, cause, remedy: remedy.into() },
        }
    }
}

/// Compares this machine's clock with the exchange's. A difference is only a warning: orders carry the
/// exchange's time.
pub(super) fn clock(transport: &dyn Venue) -> CheckResult {
    let now_ms = transport
        .now_ms()
        .ok_or_else(|| critical("the exchange's time is unknown".into(), "run this again"))?;
    let difference_ms = now_ms.abs_diff(host::wall_ms());
    let found = format!("this machine's clock differs from the exchange's by {difference_ms} ms");
    if difference_ms > EXCHANGE_CLOCK_DIFFERENCE_MAX_MS {
        return Err(Fault { level: Warning, cause: found, remedy: "check its time service (NTP)".into() });
    }
    Ok(found)
}

/// Fails if this address has used [`WEIGHT_PERCENT_MAX`] of its request weight: trading needs the rest.
fn check_spare_weight(WeightBudget { weight_per_minute, used, .. }: WeightBudget) -> Result<(), Fault> {
    if u64::from(used) * 100 < u64::from(weight_per_minute) * WEIGHT_PERCENT_MAX {
        return Ok(());
    }
    let cause = format!(
        "the key was not checked: this address has used {used} of {weight_per_minute} request weight"
    );
    Err(critical(cause, "run this again in the next minute"))
}

pub(super) fn critical(cause: String, remedy: &str) -> Fault {
    Fault { level: Critical, cause, remedy: remedy.into() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn last_fifth_of_weight_stays_unused() {
        let window = std::time::Duration::from_secs(60);
        let is_checked =
            |used| check_spare_weight(WeightBudget { weight_per_minute: 6_000, used, window }).is_ok();
        assert_eq!([4_799, 4_800].map(is_checked), [true, false]);
    }
}
