//! The file of an experiment. It is checked completely before a process starts, and an error names its line.

use std::collections::BTreeMap;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::Context;
use cli_common::failure::{Exit, Failure};
use domain::Decimal;
use local_cluster::{Layout, Process};
use node::config::Span;
use serde::Deserialize;
use toml::Spanned;

use crate::desk::Desk;
use crate::fault::{self, Action, Fault};
use crate::{bot, exchange, twin};

/// Most copies of the bot.
const COPIES_MAX: u16 = 8;

/// Latest end of a fault, and longest wait. The evidence of a run is kept in memory.
const TIME_MAX: Duration = Duration::from_secs(3600);

pub(crate) struct Plan {
    pub hypothesis: String,
    pub desk: Desk,
    /// Working directory of the bot.
    pub directory: PathBuf,
    pub bot: Bot,
    pub twin: Option<twin::Settings>,
    pub steady_state: SteadyState,
    /// Time for which the run continues after the last fault has begun or ended.
    pub observe_for: Duration,
    /// Sorted by time.
    pub faults: Vec<Fault>,
    pub expect: Limits,
    pub abort: Limits,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct File {
    hypothesis: Spanned<String>,
    desk: Option<Spanned<PathBuf>>,
    observe_for: Option<Time>,
    bot: Spanned<Bot>,
    twin: Option<Spanned<twin::Settings>>,
    #[serde(default)]
    steady_state: SteadyState,
    fault: Spanned<Vec<Spanned<fault::Written>>>,
    expect: Option<Spanned<Limits>>,
    abort: Option<Spanned<Limits>>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Bot {
    pub command: Vec<String>,
    /// The lease that the copies compete for.
    pub lease: String,
    #[serde(default = "one")]
    pub copies: u16,
    /// Delay before a copy that exited by itself is started again. Default: never.
    pub restart_after: Option<Time>,
    /// Each copy runs in its home directory, as on a machine of its own.
    #[serde(default)]
    pub own_directories: bool,
    #[serde(default)]
    pub environment: BTreeMap<String, String>,
}

fn one() -> u16 {
    1
}

/// The lease has a holder, and the exchange accepts `orders` new orders, `within` this time.
#[derive(Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(crate) struct SteadyState {
    pub orders: usize,
    pub within: Time,
}

impl Default for SteadyState {
    fn default() -> Self {
        Self { orders: 3, within: Time(Duration::from_secs(30)) }
    }
}

/// The keys of `[expect]` and `[abort]`. `measure.rs` and `twin/difference.rs` define them.
#[derive(Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(crate) struct Limits {
    pub trading_pause_max: Option<Time>,
    pub lease_vacancy_max: Option<Time>,
    pub orders_without_lease_max: Option<u64>,
    pub fenced_requests_max: Option<u64>,
    pub duplicate_orders_max: Option<u64>,
    pub mismatches_max: Option<u64>,
    pub unknown_orders_max: Option<u64>,
    pub bot_exits_max: Option<u64>,
    pub position_max: BTreeMap<Symbol, Quantity>,
    pub problems_max: Option<u64>,
    pub extra_time_without_stop_max: Option<Time>,
    pub exit_delay_max: Option<Time>,
    pub extra_refusals_max: Option<u64>,
    pub extra_liquidations_max: Option<u64>,
}

/// A duration of at most [`TIME_MAX`].
#[derive(Clone, Copy, Deserialize)]
#[serde(try_from = "Span")]
pub(crate) struct Time(pub Duration);

impl TryFrom<Span> for Time {
    type Error = String;

    fn try_from(Span(time): Span) -> Result<Self, String> {
        let [shown, max] = [time, TIME_MAX].map(humantime::format_duration);
        (time <= TIME_MAX).then_some(Self(time)).ok_or(format!("{shown} exceeds the limit of {max}"))
    }
}

/// A symbol of the simulated exchange.
#[derive(PartialEq, Eq, PartialOrd, Ord, Deserialize)]
#[serde(try_from = "String")]
pub(crate) struct Symbol(pub String);

impl TryFrom<String> for Symbol {
    type Error = String;

    fn try_from(name: String) -> Result<Self, String> {
        let known = exchange::symbols();
        let unknown =
            format!("unknown symbol {name:?}; the exchange has BTCUSDT, ETHUSDT, A0003USDT and so on");
        known.contains(&name).then_some(Self(name)).ok_or(unknown)
    }
}

#[derive(Deserialize)]
#[serde(try_from = "toml::Value")]
pub(crate) struct Quantity(pub Decimal);

impl TryFrom<toml::Value> for Quantity {
    type Error = &'static str;

    fn try_from(value: toml::Value) -> Result<Self, Self::Error> {
        let quantity =
            value.as_str().and_then(|text| text.parse().ok()).filter(|quantity| *quantity >= Decimal::ZERO);
        quantity.map(Self).ok_or("expected a quantity of at least 0, in quotes, such as \"0.05\"")
    }
}

/// A problem, and the bytes of the file that it is about.
type Problem = (Range<usize>, String);

impl Plan {
    /// Reads and checks a file. A `command` that is not empty replaces that of the file.
    pub(crate) async fn read(path: &Path, command: &[String]) -> Result<Plan, Failure> {
        let name = path.display();
        let text = text::file::read_toml(path)
            .map_err(|error| invalid(format!("{name}: cannot be read: {error}")))?;

        // Paths in the file are relative to its directory. The parent of a bare file name is empty.
        let directory = path.parent().filter(|parent| *parent != Path::new("")).unwrap_or(Path::new("."));
        let mut plan = Plan::parse(&text, directory).await.map_err(|(span, problem)| {
            let line = 1 + text.bytes().take(span.start).filter(|byte| *byte == b'\n').count();
            invalid(text::toml::explain(&text, &format!("{name}:{line}: {problem}")))
        })?;

        // A bot from the command line runs in the current directory.
        if !command.is_empty() {
            plan.bot.command = command.to_vec();
            plan.directory = ".".into();
            plan.bot.check().map_err(invalid)?;
            plan.twin.iter().try_for_each(|twin| twin.check(&plan.bot)).map_err(invalid)?;
        }
        Ok(plan)
    }

    pub(crate) async fn parse(text: &str, directory: &Path) -> Result<Plan, Problem> {
        let file: File = toml::from_str(text)
            .map_err(|error| (error.span().unwrap_or_default(), error.to_string().trim_end().to_owned()))?;

        if file.hypothesis.get_ref().trim().is_empty() {
            return Err((
                file.hypothesis.span(),
                "hypothesis is empty; write what you expect of the bot".into(),
            ));
        }
        file.bot.get_ref().check().map_err(|problem| (file.bot.span(), problem))?;
        if let Some(twin) = &file.twin {
            twin.get_ref().check(file.bot.get_ref()).map_err(|problem| (twin.span(), problem))?;
        }

        let read = |path: Spanned<PathBuf>| {
            Desk::read(directory.join(path.get_ref())).map_err(|message| (path.span(), message))
        };
        let desk = file.desk.map(read).transpose()?.unwrap_or_default();

        if let Some(expect) = &file.expect {
            let has_twin = file.twin.is_some();
            expect.get_ref().check_expected(&desk, has_twin).map_err(|problem| (expect.span(), problem))?;
        }
        if let Some(abort) = &file.abort {
            abort.get_ref().check_abort().map_err(|problem| (abort.span(), problem))?;
        }

        Ok(Plan {
            hypothesis: file.hypothesis.into_inner().trim().to_owned(),
            faults: check_faults(file.fault, file.bot.get_ref().copies, &desk).await?,
            desk,
            directory: directory.to_owned(),
            bot: file.bot.into_inner(),
            twin: file.twin.map(Spanned::into_inner),
            steady_state: file.steady_state,
            observe_for: file.observe_for.map_or(Duration::from_secs(5), |time| time.0),
            expect: file.expect.map(Spanned::into_inner).unwrap_or_default(),
            abort: file.abort.map(Spanned::into_inner).unwrap_or_default(),
        })
    }

    /// Returns whether the runner makes the prices, and not the exchange.
    pub(crate) fn drives_prices(&self) -> bool {
        self.twin.is_some() || self.faults.iter().any(|fault| matches!(fault.action, Action::Market(_)))
    }

    /// Returns the process of an exchange for this plan, not yet started.
    pub(crate) fn exchange(&self, layout: &Layout) -> anyhow::Result<Process> {
        let mut flags = self.desk.exchange_flags();
        flags.extend(self.drives_prices().then(|| "--no-random-walk".into()));
        layout.exchange(&Vec::from_iter(flags.iter().map(String::as_str))).context("no port for the exchange")
    }
}

impl Bot {
    fn check(&self) -> Result<(), String> {
        if self.command.first().is_none_or(String::is_empty) {
            return Err("bot.command is empty; write for example [\"python3\", \"bot.py\"]".into());
        }
        if self.lease.is_empty() {
            return Err("bot.lease is empty; name the lease that the bot takes".into());
        }
        if !(1..=COPIES_MAX).contains(&self.copies) {
            return Err(format!("bot.copies is {}; it must be 1 to {COPIES_MAX}", self.copies));
        }
        bot::check_texts(&self.command, &self.environment).map_err(|problem| format!("bot: {problem}"))
    }
}

impl Limits {
    fn compares_with_twin(&self) -> bool {
        self.extra_time_without_stop_max.or(self.exit_delay_max).is_some()
            || self.extra_refusals_max.or(self.extra_liquidations_max).is_some()
    }

    /// Checks that the run can measure what `[expect]` limits.
    fn check_expected(&self, desk: &Desk, has_twin: bool) -> Result<(), String> {
        if self.compares_with_twin() && !has_twin {
            return Err(
                "exit_delay_max and the limits extra_… compare with a twin; add the table [twin]".into()
            );
        }

        // The exchange keeps the stops of futures apart from its orders, and gives each two ids.
        if self.mismatches_max.is_some() && desk.has_futures() {
            return Err("mismatches_max is not measured with a futures account; use problems_max".into());
        }
        Ok(())
    }

    fn check_abort(&self) -> Result<(), String> {
        if self.mismatches_max.or(self.unknown_orders_max).is_some() || self.compares_with_twin() {
            return Err(
                "mismatches, unknown orders and the differences from a twin are measured at the end; \
                        move their limits to [expect]"
                    .into(),
            );
        }
        Ok(())
    }
}

async fn check_faults(
    written: Spanned<Vec<Spanned<fault::Written>>>,
    copies: u16,
    desk: &Desk,
) -> Result<Vec<Fault>, Problem> {
    if written.get_ref().is_empty() {
        return Err((written.span(), "an experiment needs at least one [[fault]]".into()));
    }

    let mut faults = Vec::new();
    for written in written.into_inner() {
        let span = written.span();
        let located = |problem: String| (span.clone(), format!("fault: {problem}"));
        let fault = written.into_inner().check(copies).map_err(located)?;

        // The end of the fault must be within `TIME_MAX`, too.
        Time::try_from(Span(fault.at.saturating_add(fault.lasts.unwrap_or_default())))
            .map_err(|problem| located(format!("`at` plus `for`: {problem}")))?;
        if let Action::Exchange(control) = &fault.action {
            exchange::rehearse(control, desk).await.map_err(located)?;
        }
        faults.push(fault);
    }
    faults.sort_by_key(|fault| fault.at);
    Ok(faults)
}

fn invalid(message: String) -> Failure {
    Failure::new(
        Exit::Usage,
        "INVALID",
        message,
        "see docs/experiments.md, and the examples in deploy/experiments",
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    const HEAD: &str = "hypothesis = 'h'\n[bot]\ncommand = ['bot']\nlease = 'desk'\n";
    const KILL: &str = "[[fault]]\nat = '0s'\nkill = 'Leader'\n";

    async fn problem(rest: &str) -> Option<String> {
        Plan::parse(&format!("{HEAD}{rest}"), Path::new(".")).await.err().map(|(_, problem)| problem)
    }

    #[tokio::test]
    async fn examples_and_manual_parse() {
        let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../..");
        let examples: Vec<_> = std::fs::read_dir(root.join("deploy/experiments")).unwrap().collect();
        assert_eq!(examples.len(), 6);
        for example in examples {
            let plan = Plan::read(&example.unwrap().path(), &[]).await.unwrap();
            assert!(plan.directory.join(&plan.bot.command[1]).exists());
        }
        let page = std::fs::read_to_string(root.join("docs/experiments.md")).unwrap();
        let blocks = page.split("```toml\n").skip(1).map(|rest| rest.split("```").next().unwrap());
        Plan::parse(&blocks.collect::<String>(), &root).await.map(drop).unwrap();
    }

    #[tokio::test]
    async fn wrong_faults_are_refused() {
        for (keys, expected) in [
            ("", "exactly one of"),
            ("kill = 'leader'\nfreeze = 'leader'", "exactly one of"),
            ("kill = 'leader'\nfro = '1s'", "unknown field `fro`"),
            ("kill = 'node 4'", "unknown target"),
            ("kill = 'standby bot'", "bot.copies is 1"),
            ("kill = 'exchange'", "must run"),
            ("kill = 'leader'\nfor = '0s'", "above 0s"),
            ("kill = 'leader'\nfor = '1h 1ms'", "exceeds the limit of 1h"),
            ("cut = ['leader', 'nodes', 'bots']", "2 ends, not 3"),
            ("cut = ['bots', 'active bot']", "no link"),
            ("delay = { between = ['nodes', 'nodes'], by = '60001ms' }", "at most 60s"),
            ("narrow = { between = ['nodes', 'bots'], bytes_per_second = 0 }", "at least 1"),
            ("market = '-20'", "percentage"),
            ("market = '-51%'", "percentage"),
            ("operator = ['backup', 'run']", "must begin with"),
            ("operator = ['stop', '--endpoints=10.0.0.1:7101']", "another cluster"),
            ("for = '1s'\noperator = ['stop']", "second fault"),
            ("exchange = { path = '/a b', body = {} }", "not a path"),
            ("exchange = { path = '/firewal', body = {} }", "unknown path"),
            ("exchange = { path = '/firewall', body = { block = 'all' } }", "unknown variant `all`"),
            (
                "exchange = { path = '/faults', body = { faults = [{ on = 'request', do = 'x' }] } }",
                "faults[0]",
            ),
            ("exchange = { path = '/faults', body = { faults = [] } }", "no fault"),
            ("for = '1s'\nexchange = { path = '/halt', body = {} }", "needs exchange.undo"),
            ("for = '1s'\nexchange = { path = '/halt', body = {}, undo = { x = 1 } }", "exchange.undo"),
        ] {
            let problem = problem(&format!("[[fault]]\nat = '0s'\n{keys}")).await.unwrap_or_default();
            assert!(problem.contains(expected), "{keys}: {problem}");
        }
    }

    #[tokio::test]
    async fn wrong_settings_are_refused() {
        for (keys, expected) in [
            ("copies = 9", "1 to 8"),
            ("environment = { A = '${TENURE_PORT}' }", "unknown variable"),
            ("[abort]\nmismatches_max = 0", "at the end"),
            ("[expect]\nexit_delay_max = '5s'", "add the table [twin]"),
            ("[twin]", "own_directories"),
            ("own_directories = true\n[twin]", "has no command"),
            ("[expect]\nposition_max = { BTC = '1' }", "unknown symbol"),
            ("[expect]\nposition_max = { BTCUSDT = 0.1 }", "in quotes"),
        ] {
            let problem = problem(&format!("{keys}\n{KILL}")).await.unwrap_or_default();
            assert!(problem.contains(expected), "{keys}: {problem}");
        }
    }

    #[tokio::test]
    async fn values_at_limits_are_accepted() {
        let delay = "[[fault]]\nat = '0s'\nfor = '1h'\ndelay = { between = ['bot 8', 'nodes'], by = '60s' }";
        let fill = "[[fault]]\nat = '1h'\nexchange = { path = '/fill', body = '{\"symbol\": \"BTCUSDT\"}' }";
        let moves = "[[fault]]\nat = '0s'\nmarket = '-50%'\n[[fault]]\nat = '0s'\nmarket = '+100 %'";
        assert_eq!(problem(&format!("copies = 8\n{delay}\n{fill}\n{moves}")).await, None);
    }

    #[tokio::test]
    async fn error_names_line_of_fault() {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, format!("{HEAD}{KILL}[[fault]]\nat = '1s'\n")).unwrap();
        let message = Plan::read(file.path(), &[]).await.map(drop).unwrap_err().message;
        assert!(message.contains(":8: fault: set exactly one"), "{message}");
    }
}
