//! Commands on jobs, accepted absences and silences, for the golden scripts. `at=MS` is the wall time.
//!
//! | command | meaning |
//! |---|---|
//! | `job KIND [failed] [at=MS]` | records a backup or a drill |
//! | `accept SAFEGUARD` | accepts the absence of a safeguard |
//! | `silence [code=CODE] [node=NAME] for=MS [at=MS]` | begins a silence |
//! | `unsilence [code=CODE] [node=NAME] [at=MS]` | ends it |

use std::fmt::{Debug, Write as _};

use domain::{Action, Decision, Job, JobKind, Safeguard, SilenceScope, State};
use goldenscript::ArgumentConsumer;

use crate::scripts::audit;
use crate::words::{Result, milliseconds, number};

/// Returns the action of one of the commands above.
pub(crate) fn action(command: &str, args: &mut ArgumentConsumer<'_>) -> Result<Action> {
    let wall_ms = args.take_key("at").map(milliseconds).transpose()?.unwrap_or(0);
    let mut audit = audit(command, args);
    audit.wall_ms = wall_ms;

    let decision = match command {
        "job" => return job(args, wall_ms),
        "accept" => Decision::AcceptAbsence(named(Safeguard::ALL, args)?),
        "silence" => {
            let duration_ms = number(args.take_key("for").ok_or("for how long?")?)?;
            Decision::Silence { scope: scope(args), duration_ms }
        }
        _ => Decision::EndSilence(scope(args)),
    };
    Ok(Action::RecordDecision { decision: Box::new(decision), audit })
}

fn job(args: &mut ArgumentConsumer<'_>, wall_ms: i64) -> Result<Action> {
    let kind = named(JobKind::ALL, args)?;
    let passed = args.next_pos() != Some("failed");
    let job = Job { kind, passed, duration_ms: 0, summary: String::new(), warning: String::new(), wall_ms };
    Ok(Action::RecordJob { job: Box::new(job), audit: None })
}

/// Parses the next argument as the name of a variant.
fn named<T: Debug>(variants: impl IntoIterator<Item = T>, args: &mut ArgumentConsumer<'_>) -> Result<T> {
    let name = args.next_pos().ok_or("which one?")?;
    Ok(variants.into_iter().find(|variant| format!("{variant:?}") == name).ok_or("no such name")?)
}

fn scope(args: &mut ArgumentConsumer<'_>) -> SilenceScope {
    let code = args.take_key("code").map(str::to_owned);
    let node = args.take_key("node").map(str::to_owned);
    SilenceScope { code, node }
}

/// Shows the jobs that have recurred, and all decisions.
pub(crate) fn show(state: &State) -> Result<String> {
    let mut output = String::new();
    for last in state.monitor().jobs().iter() {
        if let Some(interval_ms) = last.interval_ms {
            writeln!(output, "{:?} has recurred after {interval_ms} ms", last.job.kind)?;
        }
    }

    let decisions = state.monitor().decisions();
    if decisions.permissions_off_ms.is_some() {
        writeln!(output, "permissions were switched off")?;
    }
    for safeguard in &decisions.accepted_absences {
        writeln!(output, "absence of {safeguard:?} accepted")?;
    }
    for (SilenceScope { code, node }, silence) in &decisions.silences {
        let [code, node] = [code, node].map(|name| name.as_deref().unwrap_or("any"));
        writeln!(output, "code {code}, node {node}: silent until {} ({})", silence.until_ms, silence.reason)?;
    }
    Ok(if output.is_empty() { "nothing".to_owned() } else { output })
}

mod limits {
    use domain::limits::{NAME_BYTES_MAX, SILENCE_EARLY_MS_MAX, SILENCES_MAX};
    use domain::{Answer, Audit, Command, Position, Refusal};

    use super::*;

    /// Silences a node for a second from this wall time on.
    fn silence(state: &mut State, node: &str, wall_ms: i64) -> Answer {
        let scope = SilenceScope { code: None, node: Some(node.to_owned()) };
        let decision = Box::new(Decision::Silence { scope, duration_ms: 1000 });
        let [actor, action, subject, reason] = ["ops", "silence", "", "test"].map(str::to_owned);
        let audit = Box::new(Audit { wall_ms, actor, action, subject, reason });

        let at = Position { index: 1, offset: 0, term: 1, stamp: None };
        state.apply(at, Command::harmless(Action::RecordDecision { decision, audit })).answer
    }

    #[test]
    fn only_active_silences_count_towards_limit() {
        let mut state = State::default();
        for node in 0..SILENCES_MAX {
            assert_eq!(silence(&mut state, &node.to_string(), 0), Answer::Changed(true));
        }
        assert_eq!(silence(&mut state, "further", 999), Answer::Refused(Refusal::Full));
        assert_eq!(state.history().tail().len(), SILENCES_MAX, "a refusal leaves no audit record");

        assert_eq!(silence(&mut state, "0", 999), Answer::Changed(true), "a silence can be extended");
        assert_eq!(silence(&mut state, "further", 1000), Answer::Changed(true));
        assert_eq!(state.monitor().decisions().silences.len(), 2);
    }

    #[test]
    fn name_in_silence_is_limited() {
        let answer = |bytes| silence(&mut State::default(), &"x".repeat(bytes), 0);
        assert_eq!(answer(NAME_BYTES_MAX), Answer::Changed(true));
        assert_eq!(answer(NAME_BYTES_MAX + 1), Answer::Refused(Refusal::TooLarge));
    }

    #[test]
    fn silence_from_future_mutes_nothing() {
        let mut state = State::default();
        silence(&mut state, "tokyo", SILENCE_EARLY_MS_MAX);
        let active_at = |wall_ms: i64| state.monitor().decisions().active_silences(wall_ms).count();
        assert_eq!([-1, 0].map(active_at), [0, 1]);
    }
}
