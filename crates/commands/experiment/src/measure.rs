//! The measurements of a run, each with its limit and its evidence. Pure functions of what the observer has
//! collected. The *log* is the cluster's record of orders. A *copy* is one running instance of the bot, and a
//! *tenure* is one grant of the lease.

use std::collections::{BTreeMap, BTreeSet};

use domain::Decimal;
use serde::Serialize;
use wire::v1::{self, OrderStatus};

use crate::exchange::{self, Market, Request};
use crate::observer::Evidence;
use crate::party::Party;
use crate::plan::{Limits, Time};
use crate::relay::address_of;

/// Time after the end of a lease in which an order of its holder may still arrive without an authorisation.
const IN_FLIGHT_MS: i64 = 1000;

/// Default limit of fenced requests for each lost lease: an order, a renewal and a release.
const FENCED_PER_LOSS: u64 = 3;

/// Most lines of evidence for one measurement.
const EVIDENCE_MAX: usize = 5;

#[derive(Serialize)]
pub(crate) struct Check {
    pub name: String,
    /// A decimal, in seconds for times. `None` if it could not be measured.
    pub value: Option<String>,
    pub limit: Option<String>,
    pub unit: &'static str,
    /// False if there is a limit, and the value exceeds it or is unknown.
    pub passed: bool,
    pub evidence: Vec<String>,
}

impl Check {
    pub(crate) fn new(
        name: &str,
        unit: &'static str,
        value: Option<Decimal>,
        limit: Option<Decimal>,
    ) -> Check {
        let passed = limit.is_none_or(|limit| value.is_some_and(|value| value <= limit));
        let [value, limit] = [value, limit].map(|figure| figure.map(|number| number.to_string()));
        Check { name: name.into(), value, limit, unit, passed, evidence: Vec::new() }
    }

    /// Returns a check whose value is the number of cases. `None` means that they could not be counted.
    pub(crate) fn count(name: &str, cases: Option<Vec<String>>, limit: Option<u64>) -> Check {
        let value = cases.as_ref().map(|cases| Decimal::from(cases.len() as u64));
        Check::new(name, "", value, limit.map(Decimal::from)).with_evidence(cases.unwrap_or_default())
    }

    /// Returns a check whose value is a time in seconds.
    pub(crate) fn time(name: &str, seconds: Decimal, limit: Option<Time>) -> Check {
        let limit = limit.and_then(|limit| Decimal::from(limit.0.as_millis() as u64).divided_by(1000.into()));
        Check::new(name, "s", Some(seconds), limit)
    }

    pub(crate) fn with_evidence(self, evidence: impl IntoIterator<Item = String>) -> Check {
        Check { evidence: evidence.into_iter().take(EVIDENCE_MAX).collect(), ..self }
    }
}

/// Differences between the log and the ledger, by client order id.
#[derive(Default)]
pub(crate) struct Comparison {
    pub mismatches: BTreeMap<String, String>,
    pub unknown: BTreeMap<String, String>,
}

/// The orders of the log. It has the authorisation of every order that was sent before `read_ms`.
pub(crate) struct Log {
    pub orders: Vec<v1::Order>,
    pub read_ms: i64,
}

/// The inputs of all measurements.
pub(crate) struct Run<'a> {
    pub evidence: &'a Evidence,
    /// The time at which the steady state first held. Times in the evidence count from it.
    pub steady_ms: i64,
    pub log: Option<&'a Log>,
    pub comparison: Option<&'a Comparison>,
    /// The comparison does not know the stops of futures, so its mismatches mean nothing then.
    pub has_futures: bool,
}

impl Run<'_> {
    /// Returns every measurement. With `defaults`, those that protect a desk have a limit even if the file
    /// sets none.
    pub(crate) fn checks(&self, limits: &Limits, defaults: bool) -> Vec<Check> {
        let Evidence { ledger, bot_exits, .. } = self.evidence;
        let zero = defaults.then_some(0);

        // If the ledger has dropped requests, a count from it could be too low. Such values count as not
        // measured.
        let is_ledger_complete = ledger.requests_forgotten == 0;
        let compared = |part: fn(&Comparison) -> &BTreeMap<String, String>| {
            self.comparison
                .filter(|_| is_ledger_complete)
                .map(|comparison| part(comparison).values().cloned().collect())
        };
        let without_lease = self.log.filter(|_| is_ledger_complete).map(|log| self.without_lease(log));

        let problems = self.evidence.problems.as_ref().map(|all| {
            all.iter().map(|(code, (at_ms, what))| format!("{code} at {}: {what}", self.at(*at_ms))).collect()
        });

        let mut checks = vec![
            self.longest("trading_pause", self.pauses(), limits.trading_pause_max),
            self.longest("lease_vacancy", self.vacancies(), limits.lease_vacancy_max),
            Check::count("orders_without_lease", without_lease, limits.orders_without_lease_max.or(zero)),
            self.fenced(limits.fenced_requests_max, defaults),
            Check::count(
                "duplicate_orders",
                is_ledger_complete.then(|| self.duplicates()),
                limits.duplicate_orders_max.or(zero),
            ),
            Check::count("mismatches", compared(|comparison| &comparison.mismatches), limits.mismatches_max),
            Check::count(
                "unknown_orders",
                compared(|comparison| &comparison.unknown),
                limits.unknown_orders_max,
            ),
            Check::count("bot_exits", Some(bot_exits.clone()), limits.bot_exits_max),
            Check::count("problems", problems, limits.problems_max),
        ];
        checks.retain(|check| !(self.has_futures && check.name == "mismatches"));

        // A position is reported only for a symbol that has a limit or was traded.
        for symbol in exchange::symbols() {
            let limit =
                limits.position_max.iter().find(|(name, _)| name.0 == symbol).map(|(_, limit)| limit.0);
            let peak = peak(&ledger.spot, &symbol).max(peak(&ledger.futures, &symbol));
            if limit.is_some() || !peak.is_zero() {
                checks.push(Check::new(
                    &format!("position.{symbol}"),
                    "",
                    is_ledger_complete.then_some(peak),
                    limit,
                ));
            }
        }
        checks
    }

    fn placed(&self) -> impl Iterator<Item = &Request> {
        self.evidence.ledger.requests.iter().filter(|request| request.placed_order())
    }

    /// Formats a time as seconds since the steady state first held.
    fn at(&self, at_ms: i64) -> String {
        format!("{:.1}s", (at_ms - self.steady_ms) as f64 / 1000.0)
    }

    /// Returns the times between accepted orders, and since the last one.
    fn pauses(&self) -> Vec<(i64, i64)> {
        let mut times: Vec<i64> = self.placed().map(|request| request.arrived_ms).collect();
        times.extend([self.steady_ms, self.evidence.ledger_read_ms]);
        times.sort_unstable();
        times.windows(2).map(|pair| (pair[0], pair[1])).collect()
    }

    /// Returns the start and end of each time without a confirmed holder. An open one ends at the last read.
    fn vacancies(&self) -> Vec<(i64, i64)> {
        let now_ms = self.evidence.lease_read_ms.max(self.evidence.ledger_read_ms);
        self.evidence
            .vacancies
            .iter()
            .map(|(from_ms, until_ms)| (*from_ms, until_ms.unwrap_or(now_ms)))
            .collect()
    }

    /// Checks the longest of the spans, each a start and an end. Time before the steady state does not count.
    fn longest(&self, name: &str, spans: Vec<(i64, i64)>, limit: Option<Time>) -> Check {
        let spans = spans.into_iter().map(|(from_ms, until_ms)| (from_ms.max(self.steady_ms), until_ms));
        let longest = spans.filter(|(from, until)| until > from).max_by_key(|(from, until)| until - from);

        let ms = longest.map_or(0, |(from, until)| until.abs_diff(from));
        Check::time(name, Decimal::from(ms).divided_by(1000.into()).unwrap_or_default(), limit).with_evidence(
            longest.map(|(from, until)| format!("from {} to {}", self.at(from), self.at(until))),
        )
    }

    /// Returns the orders that a copy placed with neither an authorisation for their window nor the lease.
    fn without_lease(&self, log: &Log) -> Vec<String> {
        let authorized = log.orders.iter().filter(|order| order.authorized_serial.is_some());
        let deadlines: BTreeMap<&str, i64> = authorized
            .map(|order| (&*order.client_order_id, order.timestamp_ms() + order.window_ms() as i64))
            .collect();

        self.placed().filter_map(|request| self.lease_violation(request, &deadlines, log.read_ms)).collect()
    }

    /// Describes an order that was placed with neither an authorisation nor the lease. Returns `None` for any
    /// other. `deadlines` has the end of each authorised order's window, by client order id.
    fn lease_violation(
        &self,
        request: &Request,
        deadlines: &BTreeMap<&str, i64>,
        log_read_ms: i64,
    ) -> Option<String> {
        // The relay gives each sender its own address, which ends in the number of the node or copy.
        let address = request.address.parse::<std::net::Ipv4Addr>().ok()?;
        let number = u16::from(address.octets()[3]);

        // The cluster sends only authorised orders.
        if address == address_of(Some(Party::Node(number))) {
            return None;
        }
        let copy = (address == address_of(Some(Party::Bot(number)))).then_some(number);

        // An authorisation covers an order that arrives within its window, or whose signature expires within
        // it.
        let id = request.client_order_id.as_deref().unwrap_or("without id");
        let at_ms = request.arrived_ms;
        if let Some(&deadline_ms) = deadlines.get(id)
            && (at_ms <= deadline_ms
                || signed_until_ms(request).is_some_and(|until_ms| until_ms <= deadline_ms))
        {
            return None;
        }

        // An order after the last reads is judged later.
        if at_ms > self.evidence.lease_read_ms.min(log_read_ms) {
            return None;
        }

        // Around a take-over, both the old and the new holder count.
        let mut holders = self.evidence.tenures.iter().filter(|tenure| {
            tenure.from_ms <= at_ms && tenure.until_ms.is_none_or(|until| at_ms <= until + IN_FLIGHT_MS)
        });
        if copy.is_some() && holders.clone().any(|tenure| tenure.copy == copy) {
            return None;
        }

        let state = match holders.next_back().map(|tenure| (tenure.copy, &tenure.holder)) {
            None => "the lease was free".to_owned(),
            Some((Some(copy), _)) => format!("bot {copy} held the lease"),
            Some((None, holder)) => format!("the holder was {holder:?}, whose copy is unknown"),
        };
        let sender = copy.map_or("an unknown process".into(), |copy| format!("bot {copy}"));
        Some(format!("{}: {sender} placed order {id} without authorisation; {state}", self.at(at_ms)))
    }

    /// Checks the requests that the nodes have fenced. The value is unknown if no node's metrics were read.
    fn fenced(&self, limit: Option<u64>, defaults: bool) -> Check {
        let Evidence { fenced, tenures, .. } = self.evidence;
        let value = (!fenced.is_empty()).then(|| fenced.values().sum::<u64>());
        // A holder can learn of a lost lease only from a refusal, so the default limit grows with the losses.
        let lost = tenures.iter().filter(|tenure| tenure.until_ms.is_some()).count() as u64;
        let default = defaults.then_some(FENCED_PER_LOSS * lost.max(1));
        Check::new("fenced_requests", "", value.map(Decimal::from), limit.or(default).map(Decimal::from))
            .with_evidence((lost > 0).then(|| format!("leases lost or released: {lost}")))
    }

    /// Describes each order that the exchange accepted under a client order id that its account had used.
    fn duplicates(&self) -> Vec<String> {
        // The ledger has the id of the replaced order for a replacement.
        let new_orders = self.placed().filter(|request| !request.endpoint.ends_with("cancelReplace"));

        let mut seen = BTreeSet::new();
        let mut duplicates = Vec::new();
        for request in new_orders {
            let Some(id) = &request.client_order_id else { continue };
            if !seen.insert((&request.account, id)) {
                duplicates.push(format!("{}: order {id} was placed again", self.at(request.arrived_ms)));
            }
        }
        duplicates
    }
}

/// Returns the last time at which the exchange accepts a signed request: its timestamp plus its receive
/// window.
fn signed_until_ms(request: &Request) -> Option<i64> {
    let timestamp_ms: i64 = request.timestamp.as_ref()?.parse().ok()?;
    let window_ms: i64 = request.receive_window.as_ref()?.parse().ok()?;
    Some(timestamp_ms.saturating_add(window_ms))
}

/// Returns the largest position, long or short and before fees, that an account had in a symbol.
fn peak(market: &Market, symbol: &str) -> Decimal {
    let mut positions: BTreeMap<_, Decimal> = BTreeMap::new();
    let after_trades = market.trades.iter().filter(|trade| trade.symbol == symbol).map(|trade| {
        let position = positions.entry((&trade.account, &trade.position_side)).or_default();
        let quantity = decimal(&trade.qty);
        *position = position.saturating_plus(if trade.is_buyer { quantity } else { quantity.negated() });
        position.absolute()
    });
    after_trades.max().unwrap_or_default()
}

/// Parses an amount without the zeros that the exchange pads it with.
fn decimal(text: &str) -> Decimal {
    let shortest = if text.contains('.') { text.trim_end_matches('0').trim_end_matches('.') } else { text };
    Decimal::exact(shortest).unwrap_or_default()
}

/// Compares the orders of the log with those at the exchange. Orders in flight differ, too.
pub(crate) fn compare(log: &[v1::Order], evidence: &Evidence) -> Comparison {
    use OrderStatus::*;
    let placed = || evidence.ledger.spot.orders.iter().chain(&evidence.ledger.futures.orders);
    let by_name: BTreeMap<_, _> = placed().map(|order| (&order.client_order_id, order)).collect();
    // An amendment changes the client order id.
    let by_id: BTreeMap<_, _> =
        evidence.ledger.spot.orders.iter().map(|order| ((&order.symbol, order.order_id), order)).collect();

    let mut comparison = Comparison::default();
    let mut matched = BTreeSet::new();

    // An order that was never authorised must not be at the exchange. If it is, the second loop reports it.
    for order in log.iter().filter(|order| !matches!(order.status(), Intent | Denied)) {
        let found_by_id =
            order.venue_order_id.as_ref().and_then(|id| by_id.get(&(&order.symbol, id.parse().ok()?)));
        let found = by_name.get(&order.client_order_id).or(found_by_id);
        matched.extend(found.map(|order| &order.client_order_id));

        // An order agrees if both sides lack it, or if both show it open or both closed, with equal fills.
        let is_open = matches!(order.status(), Open | PartiallyFilled | PendingCancel);
        let agrees = match found {
            None => matches!(order.status(), Rejected | NeverPlaced),
            Some(_) if matches!(order.status(), Rejected | NeverPlaced) => false,
            Some(at_exchange) => {
                at_exchange.is_open() == is_open
                    && decimal(&at_exchange.executed_qty) == decimal(&order.filled_quantity)
            }
        };
        let list = match order.status() {
            Submitting | SubmitUnknown => &mut comparison.unknown,
            _ if agrees => continue,
            _ => &mut comparison.mismatches,
        };

        let id = &order.client_order_id;
        let status = order.status().as_str_name().trim_start_matches("ORDER_STATUS_");
        let there = found.map_or("missing".into(), |order| {
            format!("{} (filled {})", order.status, decimal(&order.executed_qty))
        });
        let text = format!(
            "order {id} is {status} (filled {}) in the log, {there} at the exchange",
            order.filled_quantity
        );
        list.insert(id.clone(), text);
    }

    // Orders that only the exchange has. One that a fault placed there is no mismatch.
    for id in by_name.into_keys().filter(|id| !matched.contains(id) && !evidence.by_hand.contains(*id)) {
        comparison
            .mismatches
            .insert(id.clone(), format!("order {id} is at the exchange, and not in the log"));
    }
    comparison
}

#[cfg(test)]
mod tests {
    use super::super::observer::Tenure;
    use super::*;

    fn request(id: &str, copy: u16, arrived_ms: i64) -> Request {
        let (client_order_id, side) = (Some(id.into()), Some("BUY".into()));
        let address = address_of(Some(Party::Bot(copy))).to_string();
        Request { address, arrived_ms, client_order_id, side, status: Some(200), ..Request::default() }
    }

    fn logged(id: &str, status: OrderStatus, filled: &str) -> v1::Order {
        let (client_order_id, filled_quantity) = (id.into(), filled.into());
        v1::Order { client_order_id, filled_quantity, status: status.into(), ..Default::default() }
    }

    /// Bot 1 holds the lease until 5 s, and bot 2 from then until the end at 10 s.
    fn evidence(requests: Vec<Request>) -> Evidence {
        let tenure =
            |copy, from_ms, until_ms| Tenure { token: 0, holder: String::new(), copy, from_ms, until_ms };
        let tenures = vec![tenure(Some(1), 0, Some(5000)), tenure(Some(2), 5000, None)];
        let ledger = exchange::Ledger { requests, ..Default::default() };
        let fenced = [((1, 0), 0)].into();
        Evidence {
            tenures,
            ledger,
            fenced,
            lease_read_ms: 10_000,
            ledger_read_ms: 10_000,
            ..Default::default()
        }
    }

    fn failed(evidence: &Evidence, log: &[v1::Order], limits: &str) -> Vec<String> {
        let log = Log { orders: log.to_vec(), read_ms: 10_000 };
        let run = Run { evidence, steady_ms: 0, log: Some(&log), comparison: None, has_futures: false };
        let checks = run.checks(&toml::from_str(limits).unwrap(), true);
        checks.into_iter().filter(|check| !check.passed).map(|check| check.name).collect()
    }

    #[test]
    fn order_needs_lease_or_authorisation() {
        let open = logged("a", OrderStatus::Open, "0");
        let log = [v1::Order {
            authorized_serial: Some(1),
            timestamp_ms: Some(5000),
            window_ms: Some(2000),
            ..open
        }];
        for (id, copy, at_ms, is_wrong) in [
            ("b", 1, 5000 + IN_FLIGHT_MS, false),
            ("b", 1, 5001 + IN_FLIGHT_MS, true),
            ("b", 2, 4999, true),
            ("a", 1, 7000, false),
            ("a", 1, 7001, true),
        ] {
            let failed = failed(&evidence(vec![request(id, copy, at_ms)]), &log, "");
            assert_eq!(failed == ["orders_without_lease"], is_wrong, "{id} {copy} {at_ms}");
        }
    }

    #[test]
    fn values_pass_up_to_limits() {
        // The pause lasts from 3 s to the end at 10 s, the open vacancy 1 s, and the peak position is -2.
        let mut evidence = evidence(vec![request("a", 1, 1000), request("a", 1, 3000)]);
        let trade = |qty: &str, is_buyer| exchange::Trade {
            symbol: "BTCUSDT".into(),
            qty: qty.into(),
            is_buyer,
            ..Default::default()
        };
        evidence.ledger.spot.trades = vec![trade("1", true), trade("3", false), trade("2", true)];
        evidence.vacancies = vec![(-9000, Some(100)), (9000, None)];
        evidence.fenced.insert((1, 0), FENCED_PER_LOSS);
        let at = "trading_pause_max = '7s'\nlease_vacancy_max = '1s'\nduplicate_orders_max = 1\nposition_max.BTCUSDT = '2'";
        assert_eq!(failed(&evidence, &[], at), [""; 0]);
        evidence.fenced.insert((1, 1), 1);
        let below = "trading_pause_max = '6999ms'\nlease_vacancy_max = '999ms'\nposition_max.BTCUSDT = '1.9'";
        let all =
            ["trading_pause", "lease_vacancy", "fenced_requests", "duplicate_orders", "position.BTCUSDT"];
        assert_eq!(failed(&evidence, &[], below), all);
    }

    #[test]
    fn unmeasured_limit_fails() {
        assert_eq!(failed(&evidence(Vec::new()), &[], "mismatches_max = 9"), ["mismatches"]);
    }

    #[test]
    fn comparison_finds_each_difference() {
        use OrderStatus::*;
        let mut evidence = Evidence { by_hand: ["hand".into()].into(), ..Default::default() };
        let filled = |id: &str| exchange::Order {
            client_order_id: id.into(),
            executed_qty: "1.00".into(),
            ..Default::default()
        };
        evidence.ledger.spot.orders =
            ["same", "less", "rejected", "unknown", "extra", "hand"].map(filled).into();
        let log = [
            logged("same", Filled, "1"),
            logged("less", Canceled, "0.5"),
            logged("rejected", Rejected, "0"),
            logged("unknown", SubmitUnknown, "0"),
            logged("invented", Filled, "1"),
            logged("refused", Rejected, "0"),
        ];
        let Comparison { mismatches, unknown } = compare(&log, &evidence);
        assert_eq!(Vec::from_iter(mismatches.keys()), ["extra", "invented", "less", "rejected"]);
        assert_eq!(Vec::from_iter(unknown.keys()), ["unknown"]);
    }
}
