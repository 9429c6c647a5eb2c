//! Metrics of the desk: orders, accounts and exchanges.

use std::collections::{BTreeMap, BTreeSet};

use access::ReadScope;
use consensus::{AccountCounts, ActivityCounts, Replica, Role, Status};
use domain::desk::bots;
use domain::desk::status::{self, GatewayAccount};
use domain::orders::{self, Reason, TermAndTime};
use domain::trading::journal::Books;
use domain::{AccountId, StrategyId, VenueId};
use wire::v1::{TradingState, Verdict};

use super::ScrapeData;
use super::instrument::{Instrument, Samples, by, counter, gauge, histogram, labelled, nested, one};
use super::listeners::by_result;
use super::positions::{self, AccountFigures, by_position, float};

/// The values of the desk at one scrape.
pub(super) struct DeskData {
    /// Has every account of the desk.
    counts: ActivityCounts,
    gateways: Vec<GatewayAccount>,
    /// Number of findings of each account that the leader follows.
    findings: Vec<(AccountId, u64)>,
    /// For each account with a journal, the age of its oldest row that is not verified, in seconds.
    unverified: Vec<(AccountId, u64)>,
    /// For each exchange, 1 if its circuit breaker holds orders back.
    breakers: Vec<(VenueId, u64)>,
    /// For each strategy, 1 if its lease has a holder.
    held: Vec<(StrategyId, u64)>,
    standbys: Vec<(StrategyId, u64)>,
    /// For each strategy with `standbys_min` that has had a bot, 1 while one works.
    working: Vec<(StrategyId, u64)>,
    unclaimed: Vec<(StrategyId, u64)>,
    state_bytes: Vec<(StrategyId, u64)>,
    /// For each account, 1 unless its verdict is *stopped*.
    trading: Vec<(String, u64)>,
    /// For each account, 1 unless it has a stop that counts against the objective.
    available: Vec<(AccountId, u64)>,
    /// Only on the leader, and only the accounts in the read scope.
    figures: BTreeMap<AccountId, AccountFigures>,
}

impl DeskData {
    /// Reads the values of the desk from this node's state. `read_scope` selects the accounts whose positions
    /// the caller may see.
    pub(super) fn read(replica: &Replica, status: &Status, read_scope: &ReadScope) -> Self {
        // This locks the state by itself, so it must come before the lock below.
        let figures =
            if status.role == Role::Leader { positions::read(replica, read_scope) } else { BTreeMap::new() };
        let mut counts = replica.metrics().activity.lock().clone();

        let state = replica.local();
        let trading = state.trading();
        let now = state.now();
        let configuration = &trading.configuration;

        // An account without activity gets zeros, and one that has left the desk is dropped.
        let counted = |id: &AccountId| (id.clone(), counts.accounts.get(id).copied().unwrap_or_default());
        counts.accounts = configuration.accounts().map(|account| counted(&account.id)).collect();

        // The values of a strategy.
        let is_held = |lease: &domain::LeaseName| matches!(state.lease(&lease.key(), now), Ok(Some(_)));
        let standbys = |strategy| api::standby::count(&state, replica.standbys(), strategy) as u64;
        // An order is unclaimed if its bot has ended before it saved the order.
        let unclaimed = |id: &StrategyId| {
            bots::unclaimed_orders(state.desk())
                .filter(|(_, position)| position.holder.strategy() == Some(id))
                .count() as u64
        };
        let state_bytes = |lease| state.lease_states().sizes().get(lease).map_or(0, |bytes| *bytes as u64);

        // The values of an account. A node that reaches no leader takes no orders, whatever its state shows.
        let serves = !status.cut_off && status.commit_pause.is_none();
        let trades = |verdict: &Verdict| serves && verdict.state() != TradingState::Stopped;
        let is_available = |account| {
            serves
                && state
                    .monitor()
                    .present_halts(account, status.term)
                    .iter()
                    .all(|stop| stop.cause.is_planned())
        };
        let findings =
            |id| trading.books().balances_of(id).map_or(0, |balances| balances.findings.len() as u64);
        let unverified = |books: &Books| {
            let delay = books.compared.as_ref().and_then(|compared| books.present_delay(compared.venue_ms));
            delay.map_or(0, |delay| delay.length_ms() / 1_000)
        };

        let unclosed: BTreeSet<_> = trading.unclosed_breakers().map(|breaker| breaker.0).collect();
        let verdicts = diagnosis::verdict::of_state(&state, status.term);
        Self {
            counts,
            standbys: configuration
                .strategies()
                .map(|strategy| (strategy.id.clone(), standbys(strategy)))
                .collect(),
            working: state
                .monitor()
                .bot_gaps()
                .0
                .iter()
                .map(|(id, gaps)| (id.clone(), gaps.ongoing().is_none().into()))
                .collect(),
            unclaimed: configuration
                .strategies()
                .map(|strategy| (strategy.id.clone(), unclaimed(&strategy.id)))
                .collect(),
            state_bytes: configuration
                .strategies()
                .map(|strategy| (strategy.id.clone(), state_bytes(&strategy.lease)))
                .collect(),
            trading: verdicts
                .iter()
                .map(|verdict| (verdict.account.clone(), trades(verdict).into()))
                .collect(),
            available: configuration
                .accounts()
                .map(|account| (account.id.clone(), is_available(account).into()))
                .collect(),
            gateways: status::gateway_accounts(state.desk(), TermAndTime { term: status.term, now }),
            findings: configuration
                .accounts()
                .filter(|account| account.is_followed())
                .map(|account| (account.id.clone(), findings(&account.id)))
                .collect(),
            unverified: trading
                .books()
                .journals()
                .iter()
                .map(|(id, books)| (id.clone(), unverified(books)))
                .collect(),
            breakers: configuration
                .venues()
                .map(|venue| (venue.id.clone(), unclosed.contains(&venue.id).into()))
                .collect(),
            held: configuration
                .strategies()
                .map(|strategy| (strategy.id.clone(), is_held(&strategy.lease).into()))
                .collect(),
            figures,
        }
    }
}

/// Only the leader counts an order, so add the counters up with `sum`. An order passes these steps:
///
/// * `proposed`: an order of a gateway account goes to the log.
/// * `authorized`: the log has authorised an order or a cancel, also of a direct account.
/// * `sent`: the first byte of the order leaves the node.
/// * `answered`: the exchange has answered, or there will be no answer.
/// * `recorded`: the log has the answer.
pub(super) const ORDERS: &[Instrument] = &[
    counter(
        "tenure_orders_total",
        "Orders that reached each status, such as `filled`, while this node led. `denied` includes refused \
         orders that are not recorded.",
        |seen| {
            let statuses = |counts: &AccountCounts| {
                labelled(
                    "status",
                    orders::Status::ALL.map(|it| (it.as_str().to_lowercase(), counts.statuses[it as usize])),
                )
            };
            nested(
                "account",
                seen.desk.counts.accounts.iter().map(|(account, counts)| (account, statuses(counts))),
            )
        },
    ),
    counter(
        "tenure_orders_denied_total",
        "Orders that were refused while this node led, by their first reason. See docs/reasons.md.",
        |seen| {
            labelled(
                "reason",
                Reason::CODES.map(|code| (code, seen.desk.counts.denied.get(code).copied().unwrap_or(0))),
            )
        },
    ),
    counter(
        "tenure_orders_external_total",
        "Orders at the exchange that were not placed through the cluster, such as a manual sale, found \
         while this node led.",
        |seen| {
            labelled(
                "account",
                seen.desk.counts.accounts.iter().map(|(account, counts)| (account, counts.external)),
            )
        },
    ),
    counter(
        "tenure_fenced_requests_total",
        "Orders, cancels, renewals and releases that were refused while this node led, because their client \
         did not hold the lease.",
        |seen| one(seen.desk.counts.fenced),
    ),
    histogram(
        "tenure_order_duration_seconds",
        "Time from the authorisation of an order to the answer of its exchange, or to the timeout.",
        |seen| by("venue", seen.sources.controller.order_durations()),
    ),
    counter(
        "tenure_orders_sent_steps_total",
        "Orders that reached each step on this node: `proposed`, `authorized`, `sent`, `answered`, \
         `recorded`.",
        |seen| labelled("step", seen.sources.steps.each()),
    ),
    gauge("tenure_strategy_held", "1 if the lease of this strategy has a holder.", |seen| {
        labelled("strategy", seen.desk.held.clone())
    }),
    gauge("tenure_kill_switches_engaged", "Number of engaged kill switches.", |seen| {
        one(seen.sources.replica.local().trading().controls().switches().kills.len() as u64)
    }),
    gauge("tenure_modes_restricted", "Number of trading modes other than normal.", |seen| {
        one(seen.sources.replica.local().trading().controls().switches().modes.len() as u64)
    }),
];

/// While permissions are enforced, positions, profit and the use of limits are left out unless the caller has
/// permission for that account.
pub(super) const ACCOUNTS: &[Instrument] = &[
    gauge(
        "tenure_account_trading",
        "0 if an operator or a fault has stopped this account, or this node reaches no leader. See \
         docs/problems.md#can-an-account-trade.",
        |seen| labelled("account", seen.desk.trading.clone()),
    ),
    gauge(
        "tenure_account_available",
        "0 if this account, or a symbol that it uses, has a stop that no operator ordered, or this node \
         reaches no leader. See docs/monitoring.md#halts-of-trading.",
        |seen| labelled("account", seen.desk.available.clone()),
    ),
    gauge("tenure_strategy_standbys", "Processes that wait for the lease of this strategy.", |seen| {
        labelled("strategy", seen.desk.standbys.clone())
    }),
    gauge(
        "tenure_strategy_bot_working",
        "1 while this strategy has a working bot, 0 during a take-over. Only for a strategy with `standbys_min` that has had a bot.",
        |seen| labelled("strategy", seen.desk.working.clone()),
    ),
    gauge(
        "tenure_strategy_unclaimed_orders",
        "Orders that an earlier bot of this strategy has not saved.",
        |seen| labelled("strategy", seen.desk.unclaimed.clone()),
    ),
    gauge(
        "tenure_strategy_state_bytes",
        "Size of the state of this strategy's lease, with its files.",
        |seen| labelled("strategy", seen.desk.state_bytes.clone()),
    ),
    gauge(
        "tenure_account_reconciled",
        "1 if this gateway account is reconciled in the current term and takes orders.",
        |seen| by_gateway(seen, |it| it.is_reconciled.into()),
    ),
    gauge(
        "tenure_account_symbols_closed",
        "Symbols of this gateway account that have a trading block and take no new orders. `tenure \
         reconcile status` has the causes.",
        |seen| by_gateway(seen, |it| it.blocks.symbols.len()),
    ),
    gauge(
        "tenure_account_orders_unresolved",
        "Orders of this gateway account with an unknown state at the exchange. 1000 means 1000 or more. \
         Most are resolved within half a minute; `tenure order unresolved` lists the others.",
        |seen| by_gateway(seen, |it| it.unresolved),
    ),
    gauge(
        "tenure_account_findings",
        "Assets of this gateway or watched account whose balance at the exchange differs from the log. \
         `tenure reconcile findings` lists them.",
        |seen| labelled("account", seen.desk.findings.clone()),
    ),
    gauge(
        "tenure_account_unverified_seconds",
        "Age of the oldest row in this account's journal that is not verified, at the last comparison with \
         the exchange. The objective is 1200.",
        |seen| labelled("account", seen.desk.unverified.clone()),
    ),
    gauge(
        "tenure_account_events_connected",
        "1 if the event stream of this account is connected, and not silent. Without it the leader polls the \
         exchange. Leader only.",
        |seen| {
            labelled(
                "account",
                seen.sources
                    .controller
                    .event_streams()
                    .into_iter()
                    .map(|(account, is_up)| (account, is_up.into())),
            )
        },
    ),
    gauge(
        "tenure_account_positions_open",
        "Open positions of this account. LONG and SHORT count separately. Leader only.",
        |seen| by_figures(seen, |it| one(it.open_count())),
    ),
    gauge(
        "tenure_position_quantity",
        "Position after fees, for the 100 open positions of the greatest value in their quote asset. \
         `tenure position list` has all. Only hedge mode has `position_side`. Leader only.",
        |seen| by_figures(seen, |it| by_position(it.largest())),
    ),
    gauge(
        "tenure_position_liquidation_distance_ratio",
        "Distance from the mark price to the liquidation price, for the 100 nearest futures positions. Leader only.",
        |seen| {
            by_figures(seen, |it| {
                by_position(it.riskiest(|margin| Some(f64::from(margin.liquidation_distance_bps?) / 1e4)))
            })
        },
    ),
    gauge("tenure_position_mark_price", "Mark price of those positions. Leader only.", |seen| {
        by_figures(seen, |it| {
            by_position(it.riskiest(|margin| Some(float(margin.figures.mark_price.into()))))
        })
    }),
    gauge("tenure_position_margin", "Margin that those positions use. Leader only.", |seen| {
        by_figures(seen, |it| by_position(it.riskiest(|margin| Some(float(margin.figures.margin.into())))))
    }),
    gauge(
        "tenure_account_margin_balance",
        "Wallet plus unrealised profit of this futures account. Leader only.",
        |seen| by_figures(seen, |it| by("asset", it.margin(|margin| margin.margin_balance))),
    ),
    gauge(
        "tenure_account_maintenance_margin",
        "Margin balance below which this account is liquidated. Leader only.",
        |seen| by_figures(seen, |it| by("asset", it.margin(|margin| margin.maintenance_margin))),
    ),
    gauge(
        "tenure_account_funding",
        "Funding received, less funding and liquidation fees paid. Leader only.",
        |seen| by_figures(seen, |it| by("asset", it.funding.clone())),
    ),
    gauge(
        "tenure_account_profit",
        "Profit of all positions of this account with this quote asset, at the market price. Leader only.",
        |seen| by_figures(seen, |it| by("asset", it.profit.clone())),
    ),
    gauge(
        "tenure_limit_use_ratio",
        "Greatest used share of `position_max`, `open_orders_max`, `daily_notional_max` or \
         `daily_loss_max`, among the limits of the account, its strategies and its symbols. Only limits \
         that are set, from the first order on. Leader only.",
        |seen| by_figures(seen, |it| by("limit", it.limits.clone())),
    ),
];

pub(super) const VENUES: &[Instrument] = &[
    gauge(
        "tenure_venue_breaker",
        "0 if the circuit breaker of this exchange is closed and lets every order through, else 1. `tenure \
         breaker list` has the reason.",
        |seen| labelled("venue", seen.desk.breakers.clone()),
    ),
    gauge("tenure_venue_reachable", "1 if this node has a route to this exchange, else 0.", |seen| {
        by_way(seen, |way| u32::from(way.fault.is_none()))
    }),
    counter(
        "tenure_venue_requests_total",
        "Requests of this node to this exchange, probes included. `ok`; `refused`: 4xx, such as a rejected \
         order; `throttled`: 418 or 429; `failed`: 5xx, no answer or no connection.",
        |seen| {
            nested(
                "venue",
                seen.sources
                    .exchanges
                    .transports()
                    .into_iter()
                    .map(|(venue, transport)| (venue, by_result(transport.requests()))),
            )
        },
    ),
    histogram(
        "tenure_venue_request_duration_seconds",
        "Duration of the requests of this node to this exchange.",
        |seen| {
            by(
                "venue",
                seen.sources
                    .exchanges
                    .transports()
                    .into_iter()
                    .map(|(venue, transport)| (venue, transport.requests().durations.read())),
            )
        },
    ),
    gauge(
        "tenure_venue_request_weight_used",
        "Request weight that this node's address has used in the current minute, by the last answer of this exchange.",
        |seen| by_way(seen, |way| way.weight_used),
    ),
    gauge(
        "tenure_venue_request_weight_limit",
        "Request weight that this exchange allows an address in a minute.",
        |seen| by_way(seen, |way| way.weight_per_minute),
    ),
    gauge(
        "tenure_venue_clock_difference_seconds",
        "Difference between the clock of this exchange and this node's wall clock, positive if the exchange's is ahead. Only on nodes that have asked for its time.",
        |seen| {
            by(
                "venue",
                seen.local.exchange_clocks.iter().map(|(venue, ahead_ms)| (venue, *ahead_ms as f64 / 1e3)),
            )
        },
    ),
];

/// Returns one sample for each gateway account.
fn by_gateway(seen: &ScrapeData<'_>, value: fn(&GatewayAccount) -> usize) -> Samples {
    labelled("account", seen.desk.gateways.iter().map(|account| (&account.id, value(account) as u64)))
}

/// Returns the samples of each account that has figures, with the label `account` added.
fn by_figures(seen: &ScrapeData<'_>, samples: fn(&AccountFigures) -> Samples) -> Samples {
    nested("account", seen.desk.figures.iter().map(|(account, figures)| (account, samples(figures))))
}

/// Returns one sample for each exchange, from this node's route to it.
fn by_way(seen: &ScrapeData<'_>, value: fn(&wire::v1::Way) -> u32) -> Samples {
    labelled("venue", seen.local.ways.iter().map(|way| (&way.venue, value(way).into())))
}
