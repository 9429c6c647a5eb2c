//! A `[[fault]]` of the file: its keys, and the check that they name one fault that the run can inject.

use std::fmt;
use std::ops::RangeInclusive;
use std::time::Duration;

use node::config::Span;
use serde::Deserialize;
use serde_json::Value;

use crate::party::{Party, Target};

/// Longest delay of a link. For more, cut it.
const DELAY_MAX: Duration = Duration::from_secs(60);

/// Greatest fall and rise of a `market` fault, in per cent. The exchange's prices stay between half and twice
/// the opening ones.
const MOVE_PERCENT: RangeInclusive<f64> = -50.0..=100.0;

/// The commands that an `operator` fault can run.
const CONTROLS: [&str; 5] = ["stop", "resume", "kill-switch", "mode", "breaker"];

pub(crate) struct Fault {
    /// Time from the steady state to the fault.
    pub at: Duration,
    /// `None`: until the end of the run.
    pub lasts: Option<Duration>,
    pub action: Action,
}

pub(crate) enum Action {
    Kill(Target),
    Freeze(Target),
    /// Freezes only the program under `lease exec`, which goes on renewing the lease.
    Hang(Target),
    Link([Target; 2], Impairment),
    Exchange(Control),
    /// Moves all prices by this many per cent, in the time of the fault.
    Market(f64),
    /// Runs `tenure` with these arguments.
    Operator(Vec<String>),
}

/// The effect of a fault on each direction of a link.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Impairment {
    Cut,
    Delay(Duration),
    /// Bytes per second.
    Narrow(u32),
}

/// A POST to the control API of the simulated exchange.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Control {
    pub path: String,
    pub body: Body,
    /// The body that ends the fault.
    pub undo: Option<Body>,
}

/// A JSON object, written as a table or as text. Only text can contain `null`.
#[derive(Deserialize)]
#[serde(try_from = "Value")]
pub(crate) struct Body(pub Value);

impl TryFrom<Value> for Body {
    type Error = String;

    fn try_from(written: Value) -> Result<Self, String> {
        let body = match written {
            Value::String(text) => {
                serde_json::from_str(&text).map_err(|error| format!("not JSON: {error}"))?
            }
            table => table,
        };
        body.is_object().then_some(Self(body)).ok_or("expected a table, or a JSON object as text".into())
    }
}

impl Control {
    /// Whether it adds scripted faults, which wait for a matching request or event.
    pub(crate) fn is_script(&self) -> bool {
        self.path == "/faults"
    }
}

/// The keys of a fault as the file has them.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Written {
    at: Span,
    #[serde(rename = "for")]
    lasts: Option<Span>,
    kill: Option<Target>,
    freeze: Option<Target>,
    hang: Option<Target>,
    cut: Option<Vec<Target>>,
    delay: Option<Delay>,
    narrow: Option<Narrow>,
    exchange: Option<Control>,
    market: Option<String>,
    operator: Option<Vec<String>>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Delay {
    between: Vec<Target>,
    by: Span,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Narrow {
    between: Vec<Target>,
    bytes_per_second: u32,
}

impl Written {
    /// Returns the fault, or the reason why a run with this number of bots cannot inject it.
    pub(crate) fn check(self, copies: u16) -> Result<Fault, String> {
        let actions = [
            self.kill.map(|target| check_stoppable(target, copies).map(Action::Kill)),
            self.freeze.map(|target| check_stoppable(target, copies).map(Action::Freeze)),
            self.hang.map(|target| check_bot(target, copies).map(Action::Hang)),
            self.cut.map(|ends| check_link(&ends, Impairment::Cut, copies)),
            self.delay.map(|delay| check_link(&delay.between, Impairment::Delay(delay.by.0), copies)),
            self.narrow.map(|narrow| {
                check_link(&narrow.between, Impairment::Narrow(narrow.bytes_per_second), copies)
            }),
            self.exchange.map(|fault| check_control(fault, self.lasts.is_some())),
            self.market.as_deref().map(check_move),
            self.operator.map(|arguments| check_operator(arguments, self.lasts.is_some())),
        ];

        let mut actions = actions.into_iter().flatten();
        let (Some(action), None) = (actions.next(), actions.next()) else {
            return Err(
                "set exactly one of kill, freeze, hang, cut, delay, narrow, exchange, market and operator"
                    .into(),
            );
        };
        if self.lasts.is_some_and(|lasts| lasts.0.is_zero()) {
            return Err("`for` must be above 0s; leave it out for a fault that never ends".into());
        }
        Ok(Fault { at: self.at.0, lasts: self.lasts.map(|lasts| lasts.0), action: action? })
    }
}

fn check_stoppable(target: Target, copies: u16) -> Result<Target, String> {
    if target == Target::One(Party::Exchange) {
        return Err(
            "the exchange keeps the evidence and must run; use `cut`, or `exchange` with /firewall".into()
        );
    }
    check_exists(target, copies)
}

fn check_bot(target: Target, copies: u16) -> Result<Target, String> {
    if !target.is_bot() {
        return Err(format!("only a bot can hang; use `freeze` for {target}"));
    }
    check_exists(target, copies)
}

fn check_exists(target: Target, copies: u16) -> Result<Target, String> {
    let needed = match target {
        Target::One(Party::Bot(copy)) => copy,
        // A standby exists only beside an active copy.
        Target::StandbyBot => 2,
        _ => 1,
    };
    if needed > copies {
        return Err(format!("there is no {target}: bot.copies is {copies}"));
    }
    Ok(target)
}

fn check_link(ends: &[Target], impairment: Impairment, copies: u16) -> Result<Action, String> {
    let &[one, other] = ends else {
        return Err(format!(
            "a link has 2 ends, not {}; write for example [\"leader\", \"followers\"]",
            ends.len()
        ));
    };

    // A group of nodes has links among its members. Bots have no links to each other.
    let is_group = matches!(one, Target::Nodes | Target::Followers);
    if (one.is_bot() && other.is_bot()) || (one == other && !is_group) {
        return Err(format!("there is no link between {one} and {other}"));
    }

    match impairment {
        Impairment::Delay(by) if by.is_zero() || by > DELAY_MAX => {
            Err(format!("delay.by is {by:?}; it must be above 0s and at most {DELAY_MAX:?}"))
        }
        Impairment::Narrow(0) => Err("narrow.bytes_per_second must be at least 1; use `cut` for 0".into()),
        _ => Ok(Action::Link([check_exists(one, copies)?, check_exists(other, copies)?], impairment)),
    }
}

fn check_control(control: Control, has_end: bool) -> Result<Action, String> {
    let is_path = |name: &str| name.bytes().all(|byte| byte.is_ascii_lowercase() || byte == b'-');
    if !control.path.strip_prefix('/').is_some_and(is_path) {
        return Err(format!("exchange.path {:?} is not a path such as \"/firewall\"", control.path));
    }

    // `has_end` is the key `for`. Scripted faults are deleted then, and any other needs a body that undoes
    // it.
    match (control.is_script(), has_end, control.undo.is_some()) {
        (true, _, true) => Err("/faults takes no exchange.undo: `for` removes the faults".into()),
        (false, true, false) => Err("`for` needs exchange.undo, the body that ends the fault".into()),
        (false, false, true) => Err("exchange.undo needs `for`, the time after which it is sent".into()),
        _ => Ok(Action::Exchange(control)),
    }
}

fn check_move(text: &str) -> Result<Action, String> {
    let percent = text.strip_suffix('%').and_then(|number| number.trim().parse().ok());
    percent.filter(|percent| MOVE_PERCENT.contains(percent)).map(Action::Market).ok_or_else(|| {
        let (least, greatest) = MOVE_PERCENT.into_inner();
        format!("market is {text:?}; it must be a percentage from {least}% to +{greatest}%, such as \"-20%\"")
    })
}

fn check_operator(arguments: Vec<String>, has_end: bool) -> Result<Action, String> {
    if arguments.first().is_none_or(|command| !CONTROLS.contains(&&**command)) {
        return Err(format!("operator must begin with one of {}", CONTROLS.join(", ")));
    }
    if let Some(flag) =
        arguments.iter().find(|it| it.starts_with("--endpoint") || it.starts_with("--context"))
    {
        return Err(format!("operator must not have {flag}, which could reach another cluster"));
    }
    if has_end {
        return Err("operator takes no `for`; take the command back with a second fault".into());
    }
    Ok(Action::Operator(arguments))
}

impl fmt::Display for Action {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Kill(target) => write!(f, "kill {target}"),
            Self::Freeze(target) => write!(f, "freeze {target}"),
            Self::Hang(target) => write!(f, "hang {target}"),
            Self::Link([one, other], Impairment::Cut) => write!(f, "cut between {one} and {other}"),
            Self::Link([one, other], Impairment::Delay(by)) => {
                write!(f, "delay by {by:?} between {one} and {other}")
            }
            Self::Link([one, other], Impairment::Narrow(rate)) => {
                write!(f, "narrow to {rate} bytes/s between {one} and {other}")
            }
            Self::Exchange(control) => write!(f, "exchange {} {}", control.path, control.body.0),
            Self::Market(percent) => write!(f, "market {percent:+}%"),
            Self::Operator(arguments) => write!(f, "tenure {}", arguments.join(" ")),
        }
    }
}
