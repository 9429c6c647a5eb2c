//! Searches for a linearization of each key, using only the times at which calls began and returned.
//!
//! The algorithm is that of Wing and Gong with Lowe's improvements ("Testing for linearizability", 2017):
//! just in time, with memoization. It takes the events of a key in real-time order and carries every
//! reachable configuration from one event to the next: a state of the model, the executed operations among
//! those in flight, and the used ones among those without an answer. An operation must have executed when it
//! returns. So from each configuration the search tries all orders of the other operations in flight until it
//! has, and drops configurations in which it cannot. If none is left, there is no linearization. Where
//! nothing is in flight, only the set of possible states is carried on: work and memory are bounded by the
//! overlap of operations, not by the length of a history.
//!
//! No operation is executed earlier than needed. This loses nothing: an operation that could execute at some
//! moment can also execute just before the first return that needs it, and keys only become freer to expire
//! as time passes. The exception are operations that can change nothing; they execute as soon as they fit.
//!
//! This file must not use serials or indices: they are the evidence of the other checker, `witness`.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet, VecDeque};

use super::history::{Call, History};
use super::model::State;
use super::parts::{Duty, Part, parts};
use super::verdict::{Findings, Rule, Violation};

/// Maximum number of model steps for one key. Beyond it the key is counted as undecided. A key with 250
/// operations by eight clients takes some thousands.
pub const STEPS_MAX: u64 = 1_000_000;

/// Maximum number of parts in flight on one key: the bits of a word.
const SLOTS: usize = 64;

/// Maximum number of possible states in the text of a violation.
const STATES_SHOWN_MAX: usize = 4;

/// Searches every key.
pub fn examine(history: &History) -> Findings {
    examine_within(history, STEPS_MAX)
}

/// Searches every key with at most `steps_max` steps for each.
pub fn examine_within(history: &History, steps_max: u64) -> Findings {
    let mut findings = Findings::default();
    for (key, indices) in history.by_key() {
        let parts = parts(&history.operations, &indices);
        let mut search = Search::new(&parts, steps_max);
        findings.keys += 1;
        match search.run() {
            Ok(()) => {}
            Err(SearchError::Undecided) => findings.undecided += 1,
            Err(SearchError::Stuck { part, states }) => {
                let index = parts[part].operation;
                let detail = format!("no order explains this answer; before it the key is {states}");
                findings.violations.push(Violation::new(
                    Rule::NotLinearizable,
                    history,
                    key,
                    &[index],
                    detail,
                ));
            }
        }
        findings.steps += search.steps;
    }
    findings
}

/// Reason why the search of a key stopped before its last event.
enum SearchError {
    /// The limit of steps or of slots was reached.
    Undecided,
    /// This part can execute in no configuration.
    Stuck { part: usize, states: String },
}

/// Sorted numbers of the executed parts without an answer.
type Used = Vec<u32>;

/// Set of configurations. If two differ only in their used parts, and one has used a subset of the other's,
/// only that one is kept: it can still do everything that the other can.
#[derive(Default)]
struct Frontier {
    /// The alternatives of used parts, by state and executed slots.
    configurations: BTreeMap<(State, u64), Vec<Used>>,
}

/// One possible situation after the events so far.
struct Configuration {
    state: State,
    /// Bit set of the slots whose part has executed.
    done: u64,
    used: Used,
}

/// Search for a linearization of one key.
struct Search<'a> {
    parts: &'a [Part<'a>],
    /// Part in flight in each slot.
    slots: [Option<usize>; SLOTS],
    /// Parts that never returned, in the order of their calls.
    unanswered: Vec<usize>,
    frontier: Frontier,
    steps: u64,
    steps_max: u64,
}

impl<'a> Search<'a> {
    fn new(parts: &'a [Part<'a>], steps_max: u64) -> Self {
        let mut frontier = Frontier::default();
        frontier.insert(Configuration { state: State::default(), done: 0, used: Vec::new() });
        Self { parts, slots: [None; SLOTS], unanswered: Vec::new(), frontier, steps: 0, steps_max }
    }

    fn run(&mut self) -> Result<(), SearchError> {
        for event in events(self.parts) {
            match event {
                Event::Invoked(part) => self.invoke(part)?,
                Event::Returned { at_ns, first, last } => self.finish(at_ns, first, last)?,
            }
        }
        Ok(())
    }

    /// Handles the call of a part: from now on it may execute.
    fn invoke(&mut self, part: usize) -> Result<(), SearchError> {
        // A part without an answer stays in flight for ever, so it must not occupy one of the few slots.
        if self.parts[part].returned_ns.is_none() {
            self.unanswered.push(part);
            return Ok(());
        }

        let slot = self.slots.iter().position(Option::is_none).ok_or(SearchError::Undecided)?;
        self.slots[slot] = Some(part);

        // A read may fit the present state, which a later step could change.
        if self.parts[part].is_read_only {
            for mut configuration in std::mem::take(&mut self.frontier).into_configurations() {
                self.execute_reads(&mut configuration)?;
                self.frontier.insert(configuration);
            }
        }
        Ok(())
    }

    /// Handles the return of the operation with the parts `first ..= last`. Keeps the configurations in which
    /// its required parts have executed.
    fn finish(&mut self, at_ns: u64, first: usize, last: usize) -> Result<(), SearchError> {
        // Bit sets of the operation's slots: all of them, and those whose part must execute.
        let mut own_slots = 0_u64;
        let mut required_slots = 0_u64;
        let is_own = |part: &usize| (first..=last).contains(part);
        for (slot, part) in self.slots.iter().enumerate() {
            let Some(part) = part.filter(is_own) else { continue };
            own_slots |= 1 << slot;
            if self.parts[part].is_required() {
                required_slots |= 1 << slot;
            }
        }

        let before = std::mem::take(&mut self.frontier);
        let states = before.states();

        // Breadth-first search: each configuration takes steps until the required parts have executed.
        let mut reached = Frontier::default();
        let mut queue: VecDeque<Configuration> = before.into_configurations().collect();
        let mut seen = Frontier::default();
        while let Some(configuration) = queue.pop_front() {
            if configuration.done & required_slots == required_slots {
                // The next parts in these slots must not count as executed.
                reached.insert(Configuration { done: configuration.done & !own_slots, ..configuration });
                continue;
            }
            for next in self.successors(&configuration, at_ns)? {
                if seen.insert_clone(&next) {
                    queue.push_back(next);
                }
            }
        }

        for slot in &mut self.slots {
            if slot.as_ref().is_some_and(is_own) {
                *slot = None;
            }
        }
        self.frontier = reached;
        if self.frontier.is_empty() { Err(SearchError::Stuck { part: last, states }) } else { Ok(()) }
    }

    /// Returns the configurations after one more step no later than `at_ns`: the key expires, or a part
    /// executes.
    fn successors(&mut self, from: &Configuration, at_ns: u64) -> Result<Vec<Configuration>, SearchError> {
        let mut found = Vec::new();

        // The key expires.
        if from.state.earliest_end_ns().is_some_and(|end_ns| end_ns <= at_ns) {
            found.push(Configuration { state: from.state.ended(), done: from.done, used: from.used.clone() });
        }

        // A part in flight executes. An optional one is worth a branch only if it has an effect.
        for slot in 0..SLOTS {
            let Some(part) = self.slots[slot].filter(|part| self.may_execute(*part, from.done, slot)) else {
                continue;
            };
            let Some(state) = self.step(part, &from.state)? else { continue };
            if self.parts[part].is_required() || state != from.state {
                found.push(Configuration { state, done: from.done | 1 << slot, used: from.used.clone() });
            }
        }

        // A part without an answer executes, unless it has already.
        let mut tried: Vec<&Call> = Vec::new();
        for number in 0..self.unanswered.len() {
            let part = self.unanswered[number];
            let call = self.parts[part].call;
            let Err(insert_at) = from.used.binary_search(&part_number(part)) else { continue };

            // Of equal calls only the earliest is tried: another one could change places with it.
            if tried.contains(&call) {
                continue;
            }
            tried.push(call);

            // A part without an effect need not execute.
            let Some(state) = self.step(part, &from.state)?.filter(|state| *state != from.state) else {
                continue;
            };
            let mut used = from.used.clone();
            used.insert(insert_at, part_number(part));
            found.push(Configuration { state, done: from.done, used });
        }

        for configuration in &mut found {
            self.execute_reads(configuration)?;
        }
        Ok(found)
    }

    /// Executes every part in flight that fits and can change nothing.
    fn execute_reads(&mut self, configuration: &mut Configuration) -> Result<(), SearchError> {
        let Configuration { state, used, .. } = configuration;
        // A part that can have no effect any more need not be remembered.
        used.retain(|part| !state.is_past(self.parts[*part as usize].call));

        for slot in 0..SLOTS {
            let Some(part) = self.slots[slot] else { continue };
            if !self.parts[part].is_read_only || !self.may_execute(part, configuration.done, slot) {
                continue;
            }
            // An answer that shows a token for the first time narrows the state: that is a choice for the
            // search.
            if self.step(part, &configuration.state)?.is_some_and(|state| state == configuration.state) {
                configuration.done |= 1 << slot;
            }
        }
        Ok(())
    }

    /// Whether the part in `slot` may execute next, in a configuration that has executed the slots `done`.
    fn may_execute(&self, part: usize, done: u64, slot: usize) -> bool {
        let is_slot_done = |slot: usize| done & (1 << slot) != 0;
        let is_part_done = |part: usize| {
            let slot = self.slots.iter().position(|other| *other == Some(part));
            slot.is_some_and(is_slot_done)
        };

        // The read of a repeated command waits for its execution, unless that is optional.
        let execution = self.parts[part].follows;
        let is_ready =
            execution.is_none_or(|before| !self.parts[before].is_required() || is_part_done(before));
        !is_slot_done(slot) && is_ready
    }

    /// Runs one part in the model, and counts the step. Returns `None` if `state` does not allow its answer.
    fn step(&mut self, part: usize, state: &State) -> Result<Option<State>, SearchError> {
        self.steps += 1;
        if self.steps > self.steps_max {
            return Err(SearchError::Undecided);
        }
        Ok(self.parts[part].step(state))
    }
}

impl Frontier {
    /// Adds a configuration. Returns `false` if an existing one is at least as good.
    fn insert(&mut self, configuration: Configuration) -> bool {
        let Configuration { state, done, used } = configuration;
        match self.configurations.entry((state, done)) {
            Entry::Vacant(vacant) => {
                vacant.insert(vec![used]);
                true
            }
            Entry::Occupied(mut occupied) => {
                let present = occupied.get_mut();
                if present.iter().any(|other| is_subset(other, &used)) {
                    return false;
                }
                present.retain(|other| !is_subset(&used, other));
                present.push(used);
                true
            }
        }
    }

    fn insert_clone(&mut self, configuration: &Configuration) -> bool {
        let Configuration { state, done, used } = configuration;
        self.insert(Configuration { state: state.clone(), done: *done, used: used.clone() })
    }

    fn is_empty(&self) -> bool {
        self.configurations.is_empty()
    }

    fn into_configurations(self) -> impl Iterator<Item = Configuration> {
        self.configurations.into_iter().flat_map(|((state, done), all)| {
            all.into_iter().map(move |used| Configuration { state: state.clone(), done, used })
        })
    }

    /// Returns the first few possible states, as text for a violation.
    fn states(&self) -> String {
        let states: BTreeSet<&State> = self.configurations.keys().map(|(state, _)| state).collect();
        let mut texts: Vec<String> =
            states.iter().take(STATES_SHOWN_MAX).map(|state| format!("[{state}]")).collect();
        if states.len() > STATES_SHOWN_MAX {
            texts.push("…".to_owned());
        }
        texts.join(" or ")
    }
}

/// Whether `others` contains all of `some`; both are sorted.
pub(crate) fn is_subset(some: &[u32], others: &[u32]) -> bool {
    some.len() <= others.len() && some.iter().all(|one| others.binary_search(one).is_ok())
}

/// Returns the index of a part in the compact form in which configurations store it.
fn part_number(part: usize) -> u32 {
    u32::try_from(part).expect("a history has fewer than 2^32 operations")
}

enum Event {
    Invoked(usize),
    /// The parts `first ..= last` are one operation.
    Returned {
        at_ns: u64,
        first: usize,
        last: usize,
    },
}

/// Returns the events by time. At the same instant calls come before returns: such operations overlap.
fn events(parts: &[Part<'_>]) -> Vec<Event> {
    // Each event has its sort key in front: its time, and whether it is a return.
    let mut events = Vec::with_capacity(2 * parts.len());
    for (number, part) in parts.iter().enumerate() {
        events.push((part.invoked_ns, false, Event::Invoked(number)));

        // The parts of an operation are neighbours, and return together in one event.
        let is_last_part = parts.get(number + 1).is_none_or(|next| next.operation != part.operation);
        if let Some(at_ns) = part.returned_ns
            && is_last_part
        {
            let first = part.follows.unwrap_or(number);
            assert!(part.duty == Duty::Must, "an operation with an answer ends in what it was answered");
            events.push((at_ns, true, Event::Returned { at_ns, first, last: number }));
        }
    }

    events.sort_by_key(|(at_ns, returned, _)| (*at_ns, *returned));
    events.into_iter().map(|(_, _, event)| event).collect()
}
