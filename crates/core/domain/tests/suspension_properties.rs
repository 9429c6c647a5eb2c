//! The rules of `tenure stop` and `tenure resume`, under any sequence of commands on one scope.

use domain::orders::reason::Mode;
use domain::trading::command::TradingAction;
use domain::trading::limits::Limits;
use domain::trading::suspension::Severity;
use domain::trading::{Market, Subject, Switches};
use domain::{Action, FeatureLevel};
use proptest::prelude::*;
use proptest::sample::select;

use crate::desk_properties::{Log, audit, trading};

const SCOPE: Subject = Subject::All;

fn command() -> impl Strategy<Value = TradingAction> {
    prop_oneof![
            3 => select(&Severity::ALL)
                .prop_map(|severity| TradingAction::Suspend { subject: SCOPE, severity, audit: audit() }),
            2 => Just(TradingAction::Resume { subject: SCOPE, audit: audit() }),
            1 => select(&Mode::ALL).prop_map(|mode| TradingAction::SetMode { subject: SCOPE, mode, audit: audit() }),
            1 => any::<bool>()
                .prop_map(|engaged| TradingAction::SetKillSwitch { subject: SCOPE, engaged, audit: audit() }),
            1 => any::<bool>().prop_map(|keep_stops| TradingAction::KillAndCancel {
                subject: SCOPE,
                keep_stops,
    all_stops: false,
                flatten: false,
                audit: audit()
            }),
        ]
}

/// The controls of the scope. A greater value allows less.
#[derive(Debug, PartialEq)]
struct Controls {
    mode: Mode,
    is_killed: bool,
    refuses_stops: bool,
}

impl Controls {
    fn of(switches: &Switches) -> Self {
        Self {
            mode: switches.mode(&SCOPE),
            is_killed: switches.kills.contains_key(&SCOPE),
            refuses_stops: !switches.admits_stops(&SCOPE, Market::Spot),
        }
    }
}

proptest! {
    /// After `resume` the scope is as the other operators have left it.
    #[test]
    fn stop_and_resume_loosen_nothing(commands in prop::collection::vec(command(), 1..20)) {
        let mut log = Log::new(Limits::default());
        log.apply(Action::RaiseLevel { level: FeatureLevel::NEWEST, audit: audit() });
        let (mut others_mode, mut others_kill) = (Mode::Normal, false);

        for command in commands {
            let before = Controls::of(log.state.trading().controls().switches());
            log.apply(trading(command.clone()));
            let switches = log.state.trading().controls().switches();
            let after = Controls::of(switches);

            match command {
                TradingAction::Suspend { .. } => {
                    prop_assert!(after.mode >= before.mode && after.is_killed >= before.is_killed);
                    prop_assert!(after.refuses_stops >= before.refuses_stops);
                    prop_assert!(after.mode > Mode::Normal || after.is_killed);
                }
                TradingAction::Resume { .. } => {
                    prop_assert_eq!((after.mode, after.is_killed), (others_mode, others_kill));
                    prop_assert!(switches.suspensions.is_empty());
                }
                TradingAction::SetMode { mode, .. } => others_mode = mode,
                TradingAction::SetKillSwitch { engaged, .. } => others_kill = engaged,
                _ => others_kill = true,
            }

            // A suspension without a control would count towards no limit.
            prop_assert!(switches.suspensions.is_empty() || after.mode > Mode::Normal || after.is_killed);
        }
    }
}
