//! Writes a run as a golden script for the test `desk_log` of the crate `domain`.
//!
//! A golden script has one command a line. The functions here return such lines, or arguments of them with a
//! leading space.

use std::collections::BTreeMap;
use std::fmt::Display;

use domain::FeatureLevel;

use crate::cluster::FENCED_TOKEN;
use crate::desk_file::{DeskFile, Limits};
use crate::model::Model;
use crate::names::QUANTITY_MAX;
use crate::run::Run;
use crate::step::{
    Canceler, Event, Fact, FeeAsset, Pricing, Report, Request, Source, Step, TRAILING_PERCENT,
};
use crate::terms::{Account, DAY_MS, Label, Money, Owner, Place, START_MS, Shown, Strategy, Symbol};
use crate::violation::Violation;

/// Last lines of a script.
pub(crate) const ENDING: &str = "show positions\nshow balances\nshow day\nshow cancels\nshow problems\n---\n";

/// Returns the commands that lead to a violation. The golden test writes their results.
pub(crate) fn script(run: &Run, violation: &Violation, level: FeatureLevel) -> String {
    let mut script = Script { calendar: Model::new(level), ..Script::default() };
    script.lines.push(beginning(violation, level));

    for step in &run.steps[..=violation.step] {
        script.write(step);
    }
    for &event in &violation.probe {
        script.write(&Step { at_ms: script.calendar.now_ms, event });
    }
    script.lines.push(ENDING.to_owned());
    script.lines.join("\n")
}

/// Returns the first lines of a script: the violation, and an empty desk.
pub(crate) fn beginning<E>(violation: &Violation<E>, level: FeatureLevel) -> String {
    format!("# {}: {}\nclear\nraise {}\ntenure clock={START_MS}", violation.kind, violation.detail, level.0)
}

#[derive(Default)]
struct Script {
    lines: Vec<String>,
    /// Model that follows only the time and the desk file.
    calendar: Model,
    /// Orders so far. The lines of cancels and reports repeat their account and symbol.
    requests: BTreeMap<Label, Request>,
    /// Desk file as the script last applied it.
    applied: DeskFile,
}

impl Script {
    /// Appends the command of a step, after an `at` line if time has passed.
    fn write(&mut self, step: &Step) {
        if step.at_ms > self.calendar.now_ms {
            self.lines.push(format!("at {}", step.at_ms));
            self.calendar.now_ms = step.at_ms;
        }
        let line = self.command(&step.event);
        self.lines.push(line);
    }

    /// Returns the line of an event. For an edit it first appends the lines that change the draft of the desk
    /// file.
    fn command(&mut self, event: &Event) -> String {
        let wall_ms = self.calendar.wall_ms();
        match *event {
            Event::Tick => "tick".to_owned(),
            Event::Reconcile => "reconcile main".to_owned(),
            Event::Price(symbol, price) => {
                format!("price sim {} {} ms={wall_ms}", symbol.name(), Shown(price))
            }
            Event::RollDay { clock_ahead_days } => {
                format!("roll {}", self.calendar.day_at(wall_ms + clock_ahead_days * DAY_MS))
            }
            Event::SetDay => format!("day {}", self.calendar.day_at(wall_ms)),
            Event::TradingBlock(symbol, cause) => {
                format!(
                    "closure main {} symbol={}",
                    cause.map_or("none", |cause| cause.as_str()),
                    symbol.name()
                )
            }
            Event::Opening(coins) => format!("balance opening BTC {}", Shown(coins)),
            Event::Transfer(symbol, coins) => {
                format!("balance transfer {} {} {wall_ms}", symbol.base(), signed(Shown(coins)))
            }
            Event::Acquire { lease, ttl_ms } => format!("take {} bot ttl={ttl_ms}", lease.name()),
            Event::Release { lease, is_failure } => {
                format!("free {} bot{}", lease.name(), word_if(is_failure, "failed"))
            }
            Event::Submit(request) => self.submit(request),
            Event::Cancel(label, by) => self.cancel(label, by),
            Event::ByHand(request) => {
                self.requests.insert(request.label, request);
                let terms = format!("{}/{}", request.side.name().to_uppercase(), Shown(request.quantity));
                format!("venue ack as=venue id=v{} terms={terms}{}", request.label, location(request.place))
            }
            Event::Report(report) => self.report(&report),
            Event::Edit(edit) => {
                self.calendar.edit_files(edit);
                self.write_draft();
                "configure".to_owned()
            }
            Event::Kill(scope) => format!("kill {scope}"),
            Event::MassCancel { scope, keep_stops } => {
                format!("empty {scope}{}", word_if(keep_stops, "keep_stops"))
            }
            Event::Unkill(scope) => format!("unkill {scope}"),
            Event::Mode(scope, mode) => format!("mode {scope} {mode}"),
            Event::Breaker { is_open } => format!("breaker sim {}", if is_open { "open" } else { "closed" }),
            Event::Adjust { place, quantity, is_from_hand } => {
                let to = place.strategy.map_or("", Strategy::name);
                format!(
                    "adjust {} to={to}{}{}",
                    signed(Shown(quantity)),
                    word_if(is_from_hand, "from=by_hand"),
                    location(place)
                )
            }
            Event::Flatten => "empty all flatten".to_owned(),
            Event::Drain => "stage all drained".to_owned(),
            Event::Close(place, quantity) => {
                let strategy = field("strategy", place.strategy.map(Strategy::name));
                format!("close sell {}{strategy}{}", Shown(quantity), location(place))
            }
            Event::LimitKeys(capacity) => format!("capacity {capacity}"),
        }
    }

    /// Returns the line of an order, a replacement or an OCO list, and remembers the request for later lines.
    fn submit(&mut self, request: Request) -> String {
        self.requests.extend(request.legs().map(|leg| (leg.label, leg)));
        let Request { label, place, side, quantity, .. } = request;
        let strategy = place.strategy.expect("only a strategy submits orders");

        let replace = request.replaces.map(|old| format!("replace o{old} "));
        let command = replace.or(request.target.map(|_| "oco ".to_owned())).unwrap_or_default();
        let pricing = match request.pricing {
            Pricing::Market => String::new(),
            Pricing::Limit(price) => format!(" at {}", Shown(price)),
            Pricing::Maker(price) => format!(" at {} type=LIMIT_MAKER", Shown(price)),
            Pricing::Stop(price) => format!(" type=STOP_LOSS stop={}", Shown(price)),
            Pricing::Trailing => format!(" type=STOP_LOSS trail={}", 100 * TRAILING_PERCENT),
            Pricing::Amount(amount) => format!(" amount={}", Money(amount)),
        };

        // Arguments that only some orders have.
        let target = field("target", request.target.map(Shown))
            + &field("target_key", request.other_leg().map(|leg| format!("o{leg}")));
        let flags = word_if(request.reduce_only, "reduce")
            + &word_if(request.is_fenced, &format!("token={FENCED_TOKEN}"));
        let account =
            word_if(place.account != Account::Main, &format!("account={} mode=direct", place.account.name()));

        format!(
            "{command}{} {} {}{pricing}{target}{flags} key=o{label} strategy={} lease={}{account}",
            side.name(),
            Shown(quantity),
            place.symbol.name(),
            strategy.name(),
            strategy.lease().name()
        )
    }

    fn cancel(&self, label: Label, by: Canceler) -> String {
        let place = self.requests[&label].place;
        let authority = match (by, place.strategy) {
            (Canceler::Bot, Some(strategy)) => format!("lease={}", strategy.lease().name()),
            (Canceler::Cluster, _) => "by=cluster".to_owned(),
            _ => "by=ann".to_owned(),
        };
        format!("cancel o{label} {authority}{}", word_if(place.account != Account::Main, "mode=direct"))
    }

    /// Returns the line of a report. A bot's order is named by its key, and one placed by hand by the
    /// exchange's id.
    fn report(&self, report: &Report) -> String {
        let Request { label, mut place, .. } = self.requests[&report.order];
        if report.has_wrong_symbol {
            place.symbol = place.symbol.other();
        }

        let fact = match report.fact {
            Fact::Acknowledged => format!("ack id=v{label}"),
            Fact::Filled { filled } => format!("filled {} id=v{label}", Shown(filled)),
            Fact::Canceled { filled } => format!("canceled {} id=v{label}", Shown(filled)),
            Fact::Rejected => "refused".to_owned(),
            Fact::NotSent => "notsent".to_owned(),
            Fact::Trade(trade) => {
                let is_money = trade.fee_asset == FeeAsset::Quote;
                let fee = if is_money { Money(trade.fee).to_string() } else { Shown(trade.fee).to_string() };
                let fee =
                    word_if(trade.fee != 0, &format!("fee={fee}/{}", trade.fee_asset.name(place.symbol)));

                let amount = field("amount", trade.amount.map(Money));
                let id = trade.at_ms;
                let ms = START_MS + trade.at_ms;
                format!(
                    "trade {id} {} at={}{amount}{fee} ms={ms} id=v{label}",
                    Shown(trade.quantity),
                    Shown(trade.price)
                )
            }
        };

        let source = if report.source == Source::Bot { "bot" } else { "venue" };
        match place.strategy {
            Some(_) => format!("{source} o{label} {fact}{}", location(place)),
            None => format!("{source} {fact} as=venue{}", location(place)),
        }
    }

    /// Writes the commands that turn the applied desk file into the present one. A changed record is dropped
    /// and written anew.
    fn write_draft(&mut self) {
        let old = &self.applied;
        let new = &self.calendar.desk;
        let mut lines = Vec::new();

        lines.extend(old.symbols.difference(&new.symbols).map(|symbol| format!("drop {}", symbol.name())));
        for symbol in new.symbols.difference(&old.symbols) {
            let rules = format!(
                "tick={} quantity_max={} notional_min=0 reference_price=none",
                Shown(1),
                Shown(QUANTITY_MAX)
            );
            lines.push(format!("symbol sim {} base={} {rules}", symbol.name(), symbol.base()));
        }

        let accounts = Account::ALL.map(|account| (Owner::Account(account), account.name()));
        let strategies = Strategy::ALL.map(|strategy| (Owner::Strategy(strategy), strategy.name()));
        for (owner, name) in accounts.into_iter().chain(strategies) {
            let before = record(old, owner);
            let after = record(new, owner);

            // A record that has only gained lines needs only those.
            if after.starts_with(&before) {
                lines.extend_from_slice(&after[before.len()..]);
            } else {
                lines.push(format!("drop {name}"));
                lines.extend(after);
            }
        }

        if old.day_offset_minutes != new.day_offset_minutes {
            lines.push(format!("offset {}", signed(new.day_offset_minutes)));
        }
        self.lines.extend(lines);
        self.applied = new.clone();
    }
}

/// Returns the commands that describe an account or a strategy; none if the file does not have it.
fn record(file: &DeskFile, owner: Owner) -> Vec<String> {
    let settings = match owner {
        Owner::Account(account) if !file.accounts.contains(&account) => return Vec::new(),
        Owner::Account(Account::Main) => String::new(),
        Owner::Account(Account::Trusted) => " mode=direct bot_reports=evidence".to_owned(),
        Owner::Account(Account::Untrusted) => " mode=direct watch=true".to_owned(),
        Owner::Strategy(strategy) => {
            let Some(strategy_settings) = file.strategies.get(&strategy) else { return Vec::new() };
            let accounts: Vec<&str> = Account::ALL
                .into_iter()
                .filter(|account| strategy_settings.allows(*account))
                .map(Account::name)
                .collect();
            let delay = field("cancel_after_lease_loss_ms", strategy_settings.cancel_after_ms);
            format!(
                " accounts={} lease={}{delay}{}{}",
                accounts.join("/"),
                strategy.lease().name(),
                word_if(strategy_settings.keep_stops, "keep_stops=true"),
                word_if(file.protects_positions, "protect_positions=true")
            )
        }
    };

    let tables = file.limits.iter().filter(|(table, _)| table.owner == owner);
    let limits = tables.map(|(table, limits)| format!("limits {table}{}", fields(limits)));
    [format!("{owner}{settings}")].into_iter().chain(limits).collect()
}

/// Returns the limits that are set, as arguments of the command `limits`.
pub(crate) fn fields(limits: &Limits) -> String {
    [
        field("quantity_max", limits.quantity_max.map(Shown)),
        field("notional_max", limits.notional_max.map(Money)),
        field("daily_notional_max", limits.daily_notional_max.map(Money)),
        field("open_orders_max", limits.open_orders_max),
        field("position_max", limits.position_max.map(Shown)),
        field("daily_loss_max", limits.daily_loss_max.map(Money)),
        field("price_collar_bps", limits.price_collar_bps),
        field("limit_exits", limits.limit_exits),
        field("long_only", limits.long_only),
    ]
    .concat()
}

/// Returns the arguments for an account and a symbol that are not the defaults of the scripts.
fn location(place: Place) -> String {
    let account = field("account", (place.account != Account::Main).then_some(place.account.name()));
    account + &field("symbol", (place.symbol != Symbol::Btc).then_some(place.symbol.name()))
}

/// Returns a number as an argument. A script takes one below zero only in quotes.
pub(crate) fn signed(number: impl Display) -> String {
    let text = number.to_string();
    if text.starts_with('-') { format!("\"{text}\"") } else { text }
}

/// Returns the argument ` key=value`; nothing without a value.
pub(crate) fn field(key: &str, value: Option<impl Display>) -> String {
    value.map(|value| format!(" {key}={value}")).unwrap_or_default()
}

/// Returns a word with a leading space if it is wanted, and else nothing.
pub(crate) fn word_if(is_wanted: bool, word: &str) -> String {
    if is_wanted { format!(" {word}") } else { String::new() }
}
