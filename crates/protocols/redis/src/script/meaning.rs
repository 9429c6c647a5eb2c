//! Finds the action that is equivalent to a script: it has the same effect and the same reply in every state
//! of the key.
//!
//! The states are: absent, the compared value with and without an expiry, another value with and without one.
//! A key with the compared value is *ours*: the caller holds that lock. [`plan`] runs at each call of a
//! script. If no action matches, it gets [`Error::UnsupportedScript`] and runs the script in the engine.

use std::sync::Arc;

use bytes::Bytes;
use domain::limits::{KEY_BYTES_MAX, VALUE_BYTES_MAX};
use domain::{Action, Answer, ExpireCondition, Expiry, Key, SetCondition};

use super::assumed_key::{Case, Change, End, SimulatedKey, Stop};
use super::evaluate;
use super::{Inputs, ParsedScript, Unsupported};
use crate::plan::{Plan, VIRTUAL_PREFIX, View};
use crate::{Error, Failure, Reply};

/// Context of a call.
#[derive(Clone, Copy)]
pub(crate) struct CallContext {
    /// Name of the command, for error replies.
    pub(crate) command: &'static str,
    pub(crate) database: u8,
    pub(crate) read_only: bool,
}

/// Returns the plan that is equivalent to the script with these inputs.
pub(crate) fn plan(script: &Arc<ParsedScript>, inputs: Inputs, context: CallContext) -> Result<Plan, Error> {
    let to_error = |stop| error(script, stop);
    let effects = StateEffects::try_all(script, &inputs).map_err(to_error)?;
    if effects.is_read_only() {
        return Ok(read_plan(script.clone(), inputs, context, effects));
    }

    if context.read_only {
        return Err(Error::WriteInReadOnlyScript(script.sha.clone()));
    }

    let key = effects.key(context.database)?;
    let Some(plan) = effects.action(&key, context.command) else {
        let reason = Unsupported::new("its effect on the key is none of the supported changes");
        return Err(to_error(reason.into()));
    };

    match plan {
        // The reply is wrapped, so that an error of the action names the script.
        Plan::Write { actions, reply } => {
            let script = script.clone();
            Ok(Plan::Write { actions, reply: Box::new(move |results| in_script(&script, reply(results))) })
        }
        plan => Ok(plan),
    }
}

/// Adds the script's SHA-1 to the error for a key that is no string, as Redis does.
fn in_script(script: &ParsedScript, reply: Reply) -> Reply {
    match reply {
        Reply::Error(error @ Error::WrongKind) => {
            Error::InScript { message: error.to_string(), sha: script.sha.clone() }.into()
        }
        reply => reply,
    }
}

/// Effect and reply of a script in one state.
#[derive(Clone, Debug, PartialEq)]
struct StateEffect {
    change: Change,
    /// `None` if it depends on something unknown in this state.
    reply: Option<Reply>,
}

/// Effects of a script in all states.
struct StateEffects {
    /// The key that the script uses, if it uses any.
    name: Option<Bytes>,
    /// Text that the script compares the value with. Without one, `ours` and `other` are equal.
    holder: Option<Bytes>,
    /// The script reads the value of an existing key.
    reads_value: bool,
    absent: StateEffect,
    /// The value is `holder`, and the key has no expiry.
    ours: StateEffect,
    ours_expiring: StateEffect,
    /// The value is any other, and the key has no expiry.
    other: StateEffect,
    other_expiring: StateEffect,
}

impl StateEffects {
    /// Evaluates the script once in each state of the key.
    fn try_all(script: &ParsedScript, inputs: &Inputs) -> Result<Self, Stop> {
        let mut names = Vec::new();
        let mut holders = Vec::new();
        let mut reads_value = false;

        // These states come first, because they reveal the text that the script compares the value with.
        let mut effect_in = |case| {
            let mut simulated_key = SimulatedKey::new(case);
            let value = evaluate::run(&script.body, inputs, &mut simulated_key)?;
            names.extend(simulated_key.key.clone());
            holders.extend(simulated_key.compared.clone());
            reads_value |= simulated_key.asked;
            Ok::<_, Stop>(StateEffect { change: simulated_key.change(), reply: value.reply() })
        };
        let absent = effect_in(Case::Absent)?;
        let other = effect_in(Case::Holding { value: None, ending: false })?;
        let other_expiring = effect_in(Case::Holding { value: None, ending: true })?;

        // Then the key holds that text.
        let holder = only_text(&holders, "it compares the value with more than one text")?;
        let (ours, ours_expiring) = match &holder {
            None => (other.clone(), other_expiring.clone()),
            Some(_) => {
                let mut effect_if_ours = |ending| {
                    let mut simulated_key =
                        SimulatedKey::new(Case::Holding { value: holder.clone(), ending });
                    let value = evaluate::run(&script.body, inputs, &mut simulated_key)?;
                    names.extend(simulated_key.key.clone());
                    Ok::<_, Stop>(StateEffect { change: simulated_key.change(), reply: value.reply() })
                };
                (effect_if_ours(false)?, effect_if_ours(true)?)
            }
        };

        let name = only_text(&names, "it uses more than one key")?;
        Ok(Self { name, holder, reads_value, absent, ours, ours_expiring, other, other_expiring })
    }

    fn all(&self) -> [&StateEffect; 5] {
        [&self.absent, &self.ours, &self.ours_expiring, &self.other, &self.other_expiring]
    }

    fn is_read_only(&self) -> bool {
        self.all().into_iter().all(is_unchanged)
    }

    /// Returns the key to write. Fails if it is virtual, or if it or a value that the script sets is too
    /// long.
    fn key(&self, database: u8) -> Result<Key, Error> {
        let name = self.name.clone().unwrap_or_default();
        if name.len() > KEY_BYTES_MAX {
            return Err(Error::KeyTooLong);
        }
        if name.starts_with(VIRTUAL_PREFIX) {
            return Err(Error::VirtualKey);
        }
        for effect in self.all() {
            if let Change::Becomes { value: Some(value), .. } = &effect.change
                && value.len() > VALUE_BYTES_MAX
            {
                return Err(Error::ValueTooLong);
            }
        }
        Ok(Key::new(database, &*name))
    }

    /// Returns the plan with the action that is equivalent in every state, if there is one.
    fn action(&self, key: &Key, command: &'static str) -> Option<Plan> {
        // No supported change writes to a key that another holder has.
        let changes_other = !is_unchanged(&self.other) || !is_unchanged(&self.other_expiring);
        if self.holder.is_some() && changes_other {
            return None;
        }

        // A script that reads the value fails for a key that is no string. Without a value to compare, the
        // actions would change such a key.
        let needs_string = self.reads_value && self.holder.is_none();
        let changes_absent = !is_unchanged(&self.absent);
        let changes_ours = !is_unchanged(&self.ours) || !is_unchanged(&self.ours_expiring);
        match (changes_absent, changes_ours) {
            (false, false) => None,
            (false, true) if needs_string => None,
            (false, true) => self
                .remove(key, command)
                .or_else(|| self.expire(key, command))
                .or_else(|| self.overwrite(key, command)),
            // An absent key has only one state, which serves as both the plain and the expiring one.
            (true, false) => self.set(key, command, SetCondition::IfAbsent, &self.absent, &self.absent),
            (true, true) if self.holder.is_none() => self.always(key, command),
            (true, true) => self.acquire_or_extend(key),
        }
    }

    fn holder(&self) -> Option<Arc<[u8]>> {
        self.holder.as_deref().map(Arc::from)
    }
}

// The kinds of action.
impl StateEffects {
    /// Returns the plan for a script that deletes the key if it is ours.
    fn remove(&self, key: &Key, command: &'static str) -> Option<Plan> {
        if self.ours.change != Change::Gone || self.ours_expiring.change != Change::Gone {
            return None;
        }

        let done = common_reply(&[&self.ours, &self.ours_expiring])?;
        let Some(not_done) = self.common_reply_if_not_ours() else {
            // The script replies differently to an absent key and to another holder. A conditional write that
            // has already expired also removes the key, and its answer contains the previous value.
            return self.set_if_ours(key, command, Arc::from([]), Expiry::InMs(0));
        };

        let action = Action::Remove { keys: vec![key.clone()], holder: self.holder() };
        Some(Plan::write(command, action, |answer| match answer {
            Answer::Count(0) => Some(not_done),
            Answer::Count(_) => Some(done),
            _ => None,
        }))
    }

    /// Returns the plan for a script that changes only the expiry, and only if the key is ours.
    fn expire(&self, key: &Key, command: &'static str) -> Option<Plan> {
        let end_of = |effect: &StateEffect| match effect.change {
            Change::Becomes { value: None, end } => Some(end),
            _ => None,
        };
        let (condition, expiry) = match (end_of(&self.ours), end_of(&self.ours_expiring)?) {
            // The script sets the same duration, whether or not the key had an expiry.
            (Some(End::InMs(a)), End::InMs(b)) if a == b => (ExpireCondition::Always, Expiry::InMs(a)),
            // It changes only a key that has an expiry.
            (None, end) if is_unchanged(&self.ours) => {
                let expiry = match end {
                    End::InMs(ms) => Expiry::InMs(ms),
                    End::LaterByMs(ms) => Expiry::LaterByMs(ms),
                    End::Never => Expiry::Never,
                    End::Had | End::Left(_) => return None,
                };
                (ExpireCondition::HasEnd, expiry)
            }
            _ => return None,
        };

        // The action's answer is only "changed" or "not changed". So all states that the script changes must
        // have one reply, and all others another.
        let done = self.ours_expiring.reply.clone()?;
        let is_unconditional = condition == ExpireCondition::Always;
        if is_unconditional && self.ours.reply.as_ref() != Some(&done) {
            return None;
        }
        let Some(not_done) = self.common_reply_if_not_ours() else {
            // An absent key and another holder get different replies, so the previous value is needed.
            return if is_unconditional {
                self.set_if_ours(key, command, self.holder()?, expiry)
            } else {
                None
            };
        };
        // Our key without an expiry stays unchanged, so it needs the same reply as a key that is not ours.
        if !is_unconditional && self.ours.reply.as_ref() != Some(&not_done) {
            return None;
        }

        let action = Action::Expire { key: key.clone(), expiry, condition, holder: self.holder() };
        Some(Plan::write(command, action, |answer| match answer {
            Answer::Changed(true) => Some(done),
            Answer::Changed(false) => Some(not_done),
            _ => None,
        }))
    }

    /// Returns a conditional write whose answer contains the previous value.
    fn set_if_ours(
        &self,
        key: &Key,
        command: &'static str,
        value: Arc<[u8]>,
        expiry: Expiry,
    ) -> Option<Plan> {
        self.set_plan(key, command, value, SetCondition::IfEqual(self.holder()?), expiry)
    }

    /// Returns the plan for a script that sets an existing key. If it compares the value, the key must be
    /// ours.
    fn overwrite(&self, key: &Key, command: &'static str) -> Option<Plan> {
        let condition = match self.holder() {
            Some(holder) => SetCondition::IfEqual(holder),
            None => SetCondition::IfPresent,
        };
        self.set(key, command, condition, &self.ours, &self.ours_expiring)
    }

    /// Returns a conditional write of the value that the script sets. `plain` and `ending` are its effects on
    /// a key without and with an expiry.
    fn set(
        &self,
        key: &Key,
        command: &'static str,
        condition: SetCondition,
        plain: &StateEffect,
        ending: &StateEffect,
    ) -> Option<Plan> {
        let (value, expiry) = written(self.holder.as_ref(), plain, ending)?;
        self.set_plan(key, command, value, condition, expiry)
    }

    /// Returns an unconditional write, if the script does the same in every state.
    fn always(&self, key: &Key, command: &'static str) -> Option<Plan> {
        let (value, expiry) = written(None, &self.ours, &self.ours_expiring)?;
        if written(None, &self.absent, &self.absent)? != (value.clone(), expiry) {
            return None;
        }
        self.set_plan(key, command, value, SetCondition::Always, expiry)
    }

    /// Returns a plan that proposes `Action::Set`, and derives the script's reply from the answer. Returns
    /// `None` if that answer cannot distinguish the states that have different replies.
    fn set_plan(
        &self,
        key: &Key,
        command: &'static str,
        value: Arc<[u8]>,
        condition: SetCondition,
        expiry: Expiry,
    ) -> Option<Plan> {
        let absent = self.absent.reply.clone()?;
        let ours = common_reply(&[&self.ours, &self.ours_expiring])?;
        let other = common_reply(&[&self.other, &self.other_expiring])?;
        let holder = self.holder();

        // The previous value is requested only if the script reads it, because that fails for a key that is
        // no string. Without it, the reply is chosen by whether the action wrote.
        let previous = self.reads_value || holder.is_some();
        // The reply if the action writes, and the reply if it does not.
        let replies_by_written = match condition {
            _ if previous => None,
            SetCondition::IfAbsent => Some((absent.clone(), other.clone())),
            SetCondition::IfPresent => Some((other.clone(), absent.clone())),
            _ if absent == other => Some((absent.clone(), absent.clone())),
            _ => return None,
        };

        let action = Action::Set { key: key.clone(), value, condition, expiry, previous };
        Some(Plan::write(command, action, move |answer| match answer {
            Answer::Set { written, previous: None } => replies_by_written
                .map(|(written_reply, not_written)| if *written { written_reply } else { not_written }),
            // The previous value was requested, and there was none.
            Answer::Set { previous: Some(None), .. } => Some(absent),
            Answer::Set { previous: Some(previous), .. } if *previous == holder => Some(ours),
            Answer::Set { previous: Some(_), .. } => Some(other),
            _ => None,
        }))
    }

    /// Returns the actions for a script that acquires a free lock and extends its own. No single action does
    /// both without a new token, so two are proposed in order. If the first has acquired the lock, the second
    /// only repeats it. Between the two our lease can expire or be released; then the client gets an error
    /// that tells it to run the script again.
    fn acquire_or_extend(&self, key: &Key) -> Option<Plan> {
        let holder = self.holder.as_ref();
        let (value, acquired_expiry) = written(None, &self.absent, &self.absent)?;
        let (extended_value, extended_expiry) = written(holder, &self.ours, &self.ours_expiring)?;
        let ours = self.holder()?;

        // The second action always follows the first, so both must set the same expiry.
        let same_expiry = acquired_expiry == extended_expiry && matches!(acquired_expiry, Expiry::InMs(_));
        if value != ours || extended_value != ours || !same_expiry {
            return None;
        }

        let if_free = self.absent.reply.clone()?;
        let if_ours = common_reply(&[&self.ours, &self.ours_expiring])?;
        let if_other = common_reply(&[&self.other, &self.other_expiring])?;
        let actions = vec![
            Action::Set {
                key: key.clone(),
                value,
                condition: SetCondition::IfAbsent,
                expiry: acquired_expiry,
                previous: true,
            },
            Action::Expire {
                key: key.clone(),
                expiry: extended_expiry,
                condition: ExpireCondition::Always,
                holder: Some(ours.clone()),
            },
        ];
        let reply = move |results: Vec<Result<Answer, Failure>>| {
            let mut results = results.into_iter();
            let acquired = results.next();
            let extended = results.next();
            match (acquired, extended) {
                (Some(Ok(Answer::Set { written: true, .. })), _) => if_free,
                // It is unknown whether the first action acquired the lock.
                (Some(Err(Failure::Unknown)) | None, _) => Error::OutcomeUnknown.into(),
                (_, Some(Ok(Answer::Changed(true)))) => if_ours,
                (_, Some(Err(failure))) | (Some(Err(failure)), _) => Error::from(failure).into(),
                (_, Some(Ok(Answer::Refused(refusal)))) | (Some(Ok(Answer::Refused(refusal))), _) => {
                    Error::refused("eval", refusal).into()
                }
                (Some(Ok(Answer::Set { previous: Some(previous), .. })), _) if previous != Some(ours) => {
                    if_other
                }
                // The lock was ours at the first action, and no longer at the second.
                _ => Error::ScriptConflict.into(),
            }
        };
        Some(Plan::Write { actions, reply: Box::new(reply) })
    }

    /// Returns the reply of all states in which the value is not ours, if they agree.
    fn common_reply_if_not_ours(&self) -> Option<Reply> {
        match self.holder {
            Some(_) => common_reply(&[&self.absent, &self.other, &self.other_expiring]),
            None => self.absent.reply.clone(),
        }
    }
}

/// Returns a plan that evaluates a script without writes on the real key.
fn read_plan(script: Arc<ParsedScript>, inputs: Inputs, context: CallContext, effects: StateEffects) -> Plan {
    let Some(name) = effects.name else {
        // The script uses no key, so its reply is the same in every state.
        return Plan::Local(effects.absent.reply.unwrap_or(Reply::Null));
    };

    let key = Key::new(context.database, &*name);
    Plan::read(move |view: &View<'_>| {
        let case = match view.value(&key) {
            None => Case::Absent,
            Some(value) => Case::Actual {
                value: value.string().ok().map(|value| Bytes::copy_from_slice(value)),
                remaining_ms: view.remaining_ms(&key).flatten(),
            },
        };
        match evaluate::run(&script.body, &inputs, &mut SimulatedKey::new(case)) {
            Ok(value) => value.reply().unwrap_or(Reply::Null),
            Err(stop) => error(&script, stop).into(),
        }
    })
}

/// Returns the value and the expiry that a script sets, if they are the same for a key with and without an
/// expiry.
fn written(holder: Option<&Bytes>, plain: &StateEffect, ending: &StateEffect) -> Option<(Arc<[u8]>, Expiry)> {
    let (Change::Becomes { value: a, end: plain }, Change::Becomes { value: b, end: ending }) =
        (&plain.change, &ending.change)
    else {
        return None;
    };
    if a != b {
        return None;
    }

    // A script that keeps the value sets the text that it compared the value with.
    let value = a.as_ref().or(holder)?;
    let expiry = match (plain, ending) {
        (End::InMs(a), End::InMs(b)) if a == b => Expiry::InMs(*a),
        (End::Never, End::Never) => Expiry::Never,
        // Both keys keep what they had, as with `KEEPTTL`.
        (End::Never, End::Had) => Expiry::Keep,
        _ => return None,
    };
    Some((Arc::from(&value[..]), expiry))
}

fn is_unchanged(effect: &StateEffect) -> bool {
    effect.change == Change::Same
}

/// Returns the reply of these states, if they agree.
fn common_reply(effects: &[&StateEffect]) -> Option<Reply> {
    let first = effects.first()?.reply.as_ref()?;
    effects.iter().all(|effect| effect.reply.as_ref() == Some(first)).then(|| first.clone())
}

/// Returns the only text among these, if there is any. Several different texts are unsupported.
fn only_text(texts: &[Bytes], otherwise: &str) -> Result<Option<Bytes>, Unsupported> {
    let first = texts.first();
    if texts.iter().all(|text| Some(text) == first) {
        Ok(first.cloned())
    } else {
        Err(Unsupported::new(otherwise))
    }
}

/// Returns the error for a stopped evaluation, with the script's SHA-1 where Redis reports it.
fn error(script: &ParsedScript, stop: Stop) -> Error {
    match stop {
        Stop::Unsupported(Unsupported(reason)) => Error::UnsupportedScript { reason },
        Stop::Error(Error::InScript { message, .. }) => Error::InScript { message, sha: script.sha.clone() },
        Stop::Error(error) => error,
    }
}
