//! Writes a futures run as a golden script for the test `desk_log` of the crate `domain`.
//!
//! A golden script has one command a line. The functions here return such lines, or arguments of them with a
//! leading space.

use domain::orders::PositionSide;
use domain::trading::futures::settings::PositionMode;
use domain::{FeatureLevel, Serial};

use super::run::Run;
use super::step::{
    EXPIRY_MS, Event, Extra, Fact, NOTIONAL_MIN, Origin, Position, Report, Request, TRAILING_BPS, owner_of,
};
use crate::cluster::FENCED_TOKEN;
use crate::names::QUANTITY_MAX;
use crate::script::{ENDING, beginning, field, fields, signed, word_if};
use crate::step::{Canceler, Step};
use crate::terms::{DAY_MS, Label, Money, Owner, START_MS, Scope, Shown, Symbol};
use crate::violation::Violation;

/// Number of serials that a script has used before its first command, and a run has not.
const SERIALS_AHEAD: u64 = 4;

/// Returns the commands that lead to a violation. The golden test writes their results.
pub(super) fn script(steps: &[Step<Event>], violation: &Violation<Event>, level: FeatureLevel) -> String {
    let mut lines = vec![beginning(violation, level)];

    // Some commands name a serial or a figure of the log, so the run is repeated beside the script.
    let mut run = Run::new(level, false);
    for step in &steps[..=violation.step] {
        if step.at_ms > run.model.now_ms {
            lines.push(format!("at {}", step.at_ms));
        }
        lines.push(run.command(&step.event, START_MS + step.at_ms));
        run.take(*step);
    }

    lines.extend(violation.probe.iter().map(|event| run.command(event, run.model.wall_ms())));
    lines.push(format!("show findings\n{ENDING}"));
    lines.join("\n")
}

impl Run {
    /// Returns the line of an event. The run must not have taken the event yet.
    fn command(&self, event: &Event, wall_ms: i64) -> String {
        match *event {
            Event::Tick => "tick".to_owned(),
            Event::Reconcile => "reconcile main".to_owned(),
            Event::Mark(symbol, mark) => format!("price sim {} {} ms={wall_ms}", symbol.name(), Shown(mark)),
            Event::RollDay(days) => format!("roll {}", START_MS / DAY_MS + days),
            Event::OpenWallet(amount) => format!("balance opening USDT {}", Money(amount)),
            Event::Drain(scope) => format!("stage {scope} drained"),
            Event::Close { scope, request, round } => {
                let Request { position, side, quantity, .. } = request;
                let scope = scope_field(scope);
                let owner = owner_of(position.symbol).name();
                let names = format!("side={} strategy={owner}{}", position.side, location(position.symbol));
                format!("close {} {} {names} round={round}{scope}", side.name(), Shown(quantity))
            }
            Event::EndFlatten { scope, residual } => {
                let left = |position: Position| {
                    format!(" {} {}{}", position.side, self.held(position), location(position.symbol))
                };
                format!("flattened{}{}", residual.map(left).unwrap_or_default(), scope_field(scope))
            }

            Event::Acquire { lease, ttl_ms } => format!("take {} bot ttl={ttl_ms}", lease.name()),
            Event::Release(lease) => format!("free {} bot", lease.name()),
            Event::Submit(request) => submit(&request),
            Event::Amend(amendment) => {
                let lease = self.model.orders[&amendment.order].request.position.lease().name();
                let quantity = Shown(amendment.quantity);
                let price = Shown(amendment.price);
                format!("amend o{} {quantity} {price} lease={lease}", amendment.order)
            }
            Event::Cancel(label, by) => self.cancel(label, by),
            Event::Adopt(label) => {
                let owner = owner_of(self.model.orders[&label].request.position.symbol).name();
                format!("adopt {} strategy={owner}", in_script(self.cluster.log.ids[&label].0))
            }
            Event::Report(report) => self.report(&report),

            Event::Configure { mode, cancel_after_ms, protects_positions } => {
                configure(mode, cancel_after_ms, protects_positions)
            }
            Event::SetLimits(table, limits) => format!("limits {table}{}\nconfigure", fields(&limits)),
            Event::Kill(scope) => format!("kill {scope}"),
            Event::MassCancel { scope, flatten } => format!("empty {scope}{}", word_if(flatten, "flatten")),
            Event::Unkill(scope) => format!("unkill {scope}"),
            Event::Mode(scope, mode) => format!("mode {scope} {mode}"),
            Event::Accept(finding) => format!("accept {}", in_script(self.cluster.finding_id(finding))),
            _ => format!("futures {}", self.entry(event)),
        }
    }

    /// Returns the arguments of the command `futures`, which records a fact about the account.
    fn entry(&self, event: &Event) -> String {
        let (words, symbol) = match *event {
            Event::OpenPosition { position, quantity, entry_price } => {
                let mark = Shown(self.model.books.mark(position.symbol).expect("the mark prices come first"));
                let quantity = signed(Shown(quantity));
                let entry_price = Shown(entry_price);
                (format!("opening {} {quantity} {entry_price} {mark}", position.side), position.symbol)
            }
            Event::Income(income) => {
                let amount = signed(Money(income.amount));
                let venue_ms = START_MS + income.at_ms;
                (format!("income \"{}\" {} {amount} {venue_ms}", income.name(), income.kind), income.symbol)
            }
            Event::IncomeReadTo(at_ms) => return format!("read {}", START_MS + at_ms),
            Event::Difference(position, actual) => {
                let figures =
                    actual.map(|actual| format!(" {} {}", self.held(position), signed(Shown(actual))));
                (format!("difference {}{}", position.side, figures.unwrap_or_default()), position.symbol)
            }
            Event::TradesLost(symbol) => ("lost".to_owned(), symbol),
            Event::SettingDiffers(symbol, differs) => {
                return format!(
                    "settings{} symbol={}",
                    word_if(differs, "leverage"),
                    symbol.map_or("none", Symbol::name)
                );
            }
            _ => unreachable!("{event:?} is no fact about a futures account"),
        };
        words + &location(symbol)
    }

    fn cancel(&self, label: Label, by: Canceler) -> String {
        // An adopted order has no key.
        let request = &self.model.orders[&label].request;
        let name = match request.origin {
            Origin::Bot => format!("o{label}"),
            Origin::Flatten | Origin::External => in_script(self.cluster.log.ids[&label].0).to_string(),
        };

        match by {
            Canceler::Bot => format!("cancel {name} lease={}", request.position.lease().name()),
            Canceler::Operator => format!("cancel {name} by=ann"),
            Canceler::Cluster => format!("cancel {name} by=cluster"),
        }
    }

    /// Returns the line of a report of the exchange.
    fn report(&self, report: &Report) -> String {
        let Request { label, origin, position, side, quantity, price, .. } = report.order;

        // A script names a bot's order by its key, a flatten's by its serial, and an external one by the
        // exchange's id.
        let name = match origin {
            Origin::Bot => format!("o{label} as=client"),
            Origin::Flatten => format!("{} as=client", in_script(self.cluster.log.ids[&label].0)),
            Origin::External => "as=venue".to_owned(),
        };

        // The id, the time and the terms, for a report that shows the order.
        let id = if report.has_stop_id { format!("\"stop:{label}\"") } else { label.to_string() };
        let price = price.map(|price| format!("/{}", Shown(price))).unwrap_or_default();
        let terms =
            format!("\"{}/{}{price}:{}\"", side.name().to_uppercase(), Shown(quantity), position.side);
        let shown = format!(
            "id={id} ms={}{}",
            START_MS + report.at_ms,
            field("terms", (quantity > 0).then_some(terms))
        );

        format!(
            "venue {name} {}{}{}",
            self.fact(report.fact),
            word_if(report.shows_order(), &shown),
            location(position.symbol)
        )
    }

    fn fact(&self, fact: Fact) -> String {
        match fact {
            Fact::Acknowledged => "ack".to_owned(),
            Fact::Trade(trade) => {
                let quantity = Shown(trade.quantity);
                let price = Shown(trade.price);
                let profit = signed(Money(trade.realized));
                format!(
                    "trade {} {quantity} at={price} fee=\"{}/USDT\" profit={profit}",
                    trade.id,
                    Money(trade.fee)
                )
            }
            Fact::Filled { filled } => format!("filled {}", Shown(filled)),
            Fact::Canceled { filled } => format!("canceled {}", Shown(filled)),
            Fact::Expired { filled } => format!("expired {}", Shown(filled)),
            Fact::Ended => "ended".to_owned(),
            Fact::Rejected => "refused".to_owned(),
            Fact::NotSent => "notsent".to_owned(),
            Fact::Triggered => "triggered".to_owned(),
            Fact::TriggerFailed => "failed margin".to_owned(),
            Fact::Forced(cause) => format!("forced {cause}"),
            Fact::Amended { amendment, is_applied } => {
                let outcome = match is_applied {
                    None => "unknown",
                    Some(true) => "yes",
                    Some(false) => "no",
                };
                format!("amended {} {outcome}", in_script(self.cluster.amendments[&amendment]))
            }
        }
    }

    /// Returns the model's quantity of a position as an argument.
    fn held(&self, position: Position) -> String {
        signed(Shown(self.model.books.quantity(position)))
    }
}

/// Returns the lines that write and apply the first desk file: one futures account, and one strategy for each
/// symbol.
fn configure(mode: PositionMode, cancel_after_ms: Option<i64>, protects_positions: bool) -> String {
    let mut lines = vec!["kind binance-usdm".to_owned(), format!("account main futures={mode}")];
    let rules = format!(
        "tick={} quantity_max={} notional_min={}",
        Shown(1),
        Shown(QUANTITY_MAX),
        Money(NOTIONAL_MIN)
    );
    let delay = field("cancel_after_lease_loss_ms", cancel_after_ms);
    let protection = word_if(protects_positions, "protect_positions=true");

    for symbol in Symbol::TRADED {
        let name = symbol.name();
        let owner = owner_of(symbol);
        lines.push(format!("symbol sim {name} base={} {rules} reference_price=none", symbol.base()));
        lines.push(format!(
            "strategy {} symbols={name} lease={}{delay}{protection}",
            owner.name(),
            owner.lease().name()
        ));
    }
    lines.join("\n") + "\nconfigure"
}

/// Returns the line of a bot's order.
fn submit(request: &Request) -> String {
    let Request { label, position, side, quantity, extra, .. } = *request;
    let price = request.price.map(|price| format!(" at {}", Shown(price))).unwrap_or_default();
    let stop_type = if request.price.is_some() { "STOP_LOSS_LIMIT" } else { "STOP_LOSS" };
    let stop = request.stop_price.map(|stop| match extra {
        Some(Extra::Trails) => format!(" type=STOP_LOSS trail={TRAILING_BPS}"),
        Some(Extra::TrailsFromPrice) => {
            format!(" type=TAKE_PROFIT stop={} trail={TRAILING_BPS}", Shown(stop))
        }
        _ => format!(" type={stop_type} stop={}", Shown(stop)),
    });
    let flags = [
        word_if(position.side != PositionSide::Both, position.side.as_str()),
        word_if(request.reduce_only, "reduce"),
        word_if(request.close_position, "close"),
        word_if(extra == Some(Extra::PriceProtect), "protect"),
        word_if(extra == Some(Extra::ExpiresWithPosition), "gte"),
        field("until", (extra == Some(Extra::ExpiresAtDate)).then_some(EXPIRY_MS)),
        field("token", request.is_fenced.then_some(FENCED_TOKEN)),
    ];

    format!(
        "{} {} {}{price}{}{} key=o{label} strategy={} lease={}",
        side.name(),
        Shown(quantity),
        position.symbol.name(),
        stop.unwrap_or_default(),
        flags.concat(),
        owner_of(position.symbol).name(),
        position.lease().name()
    )
}

/// Returns the argument for the scope of a flatten; nothing if it covers everything.
fn scope_field(scope: Scope) -> String {
    let name = match scope {
        Scope::All => None,
        Scope::Owner(Owner::Account(account)) => Some(account.name()),
        Scope::Owner(Owner::Strategy(strategy)) => Some(strategy.name()),
        Scope::Symbol(symbol) => Some(symbol.name()),
    };
    field("scope", name)
}

/// Returns the argument for a symbol; nothing for BTCUSDT, the default of the scripts.
fn location(symbol: Symbol) -> String {
    field("symbol", (symbol != Symbol::Btc).then_some(symbol.name()))
}

/// Returns the number that a serial of the run has in its script.
fn in_script(serial: Serial) -> u64 {
    serial.0 + SERIALS_AHEAD
}
