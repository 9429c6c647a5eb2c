//! Replays operations in log order: the serials in the answers are a witness of the order in which commands
//! ran.
//!
//! `order` checks whether that order agrees with real time. A key that only the lease service touched is
//! *witnessed*: its operations are replayed through the model in this order, and each answer is compared. A
//! key that was also touched over Redis has operations without a serial; `search` judges it.
//!
//! Operations without a serial are fitted in. The expiry of a key, and a command without an answer, take a
//! serial that no other operation is known to have, and only where real time allows. A token contains the
//! serial of its grant, so a command without an answer is placed after all if its token was seen. A refusal
//! without a serial, or the read of a repeated command, must fit at some moment between its call and its
//! return.
//!
//! The replay alternates between *items* (commands with a known serial) and the *gaps* between them. In a gap
//! it tries *hidden steps*: an expiry, or the execution of a command without an answer. It carries every
//! configuration that is still possible, and reports a violation when none is left.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet, VecDeque};

use super::history::{Call, History, Operation, Outcome, Reply, serial_of_token};
use super::model::{KnownAnswer, State};
use super::order;
use super::parts::{Part, parts};
use super::search::is_subset;
use super::verdict::{Findings, Rule, Violation};

/// Maximum number of model steps for one key. Beyond it the key is counted as undecided.
pub const STEPS_MAX: u64 = 1_000_000;

/// Checks the order of all operations, and replays every witnessed key. `Findings::keys` counts the witnessed
/// ones.
pub fn examine(history: &History) -> Findings {
    let mut findings = Findings::default();
    order::examine(history, &mut findings.violations);

    let taken = taken_serials(history);
    for (key, indices) in history.by_key() {
        if !indices.iter().all(|index| is_witnessed(&history.operations[*index])) {
            continue;
        }

        findings.keys += 1;
        let parts = parts(&history.operations, &indices);
        let mut replay = Replay::new(history, &indices, &parts, &taken);
        match replay.run() {
            Ok(()) => {}
            Err(ReplayError::Undecided) => findings.undecided += 1,
            Err(ReplayError::Broken { rule, indices, detail }) => {
                findings.violations.push(Violation::new(rule, history, key, &indices, detail));
            }
        }
        findings.steps += replay.steps;
    }
    findings
}

/// Whether the operation has a serial or needs none: only errors of the lease service have none.
fn is_witnessed(operation: &Operation) -> bool {
    let has_needed_serial = match &operation.outcome {
        Outcome::Refused { .. } | Outcome::Unknown => true,
        Outcome::Returned { reply: Reply::NotHeld(_) | Reply::Failed, .. } => true,
        Outcome::Returned { serial, .. } => serial.is_some(),
    };
    operation.call.is_of_leases() && has_needed_serial
}

/// Maximum number of possible states in the text of a violation.
const STATES_SHOWN_MAX: usize = 4;

/// Returns the serials of known commands: no key expired there, and no command without an answer ran.
fn taken_serials(history: &History) -> Vec<u64> {
    let mut taken = BTreeSet::new();
    for operation in &history.operations {
        taken.extend(operation.serial().filter(|_| !operation.call.is_read()));
        taken.extend(operation.token_shown().map(|(token, _)| serial_of_token(token)));
    }
    taken.into_iter().collect()
}

/// Reason why the replay of a key stopped before its end.
enum ReplayError {
    /// The limit of steps was reached.
    Undecided,
    Broken {
        rule: Rule,
        indices: Vec<usize>,
        detail: String,
    },
}

/// Command with a known serial.
#[derive(Clone, Copy)]
enum Item<'a> {
    Part(usize),
    /// Token that this operation showed first. Its grant answered a call whose answer was lost.
    Grant {
        token: u64,
        holder: &'a str,
        shown_by: usize,
    },
}

/// Interval between two items, in which operations without a serial may run.
#[derive(Clone, Copy)]
struct Gap {
    /// Latest time of the interval: the first return among later items.
    until_ns: u64,
    /// Earliest time of the interval: the last call among earlier items.
    since_ns: u64,
    /// Number of serials in the interval that belong to no known command.
    free_serials: u64,
}

/// One possible situation after the items so far.
#[derive(Clone)]
struct Configuration {
    state: State,
    /// Parts without a serial that have fitted and whose time is not over, in order.
    fitted: Vec<u32>,
    /// Executed parts without an answer, in order.
    used: Vec<u32>,
    /// Number of hidden steps in this gap.
    hidden: u64,
}

/// Used parts, and the number of hidden steps in this gap.
type Cost = (Vec<u32>, u64);

/// Configurations by state and fitted parts. Of two such, the one that used fewer parts and hidden steps is
/// kept.
#[derive(Default)]
struct Frontier {
    configurations: BTreeMap<(State, Vec<u32>), Vec<Cost>>,
}

/// Replay of one key.
struct Replay<'a> {
    parts: &'a [Part<'a>],
    /// Items by serial; a write comes before the reads that saw it.
    items: Vec<(u64, Item<'a>)>,
    /// The gap before each item, and one after the last.
    gaps: Vec<Gap>,
    /// Parts without a serial that must fit somewhere.
    without_serial: Vec<usize>,
    /// Parts that may have executed.
    optional: Vec<usize>,
    /// Token that was shown for the grant at each serial.
    tokens: BTreeMap<u64, u64>,
    frontier: Frontier,
    steps: u64,
}

impl<'a> Replay<'a> {
    /// Prepares the replay of the operations at `indices` of the history. `taken` has the sorted serials of
    /// the known commands on all keys.
    fn new(history: &'a History, indices: &[usize], parts: &'a [Part<'a>], taken: &[u64]) -> Self {
        let mut items: Vec<(u64, Item<'a>)> = Vec::new();
        let mut without_serial = Vec::new();
        let mut optional = Vec::new();
        for (number, part) in parts.iter().enumerate() {
            match (part.is_required(), part.serial) {
                (true, Some(serial)) => items.push((serial, Item::Part(number))),
                (true, None) => without_serial.push(number),
                (false, _) => optional.push(number),
            }
        }

        // A token contains the serial of its grant. If no answered write has that serial, the answer to the
        // grant was lost, and the grant becomes an item of its own.
        let write_serials: BTreeSet<u64> =
            parts.iter().filter(|part| !part.call.is_read()).filter_map(|part| part.serial).collect();
        let mut tokens = BTreeMap::new();
        for index in indices {
            let Some((token, holder)) = history.operations[*index].token_shown() else { continue };
            let serial = serial_of_token(token);
            let is_new = tokens.insert(serial, token).is_none();
            if is_new && !write_serials.contains(&serial) {
                items.push((serial, Item::Grant { token, holder, shown_by: *index }));
            }
        }

        // A read has the serial of the last write that it saw, so it comes after that write.
        items.sort_by_key(|(serial, item)| match item {
            Item::Part(part) => (*serial, parts[*part].call.is_read(), parts[*part].invoked_ns),
            Item::Grant { .. } => (*serial, false, 0),
        });
        let gaps = gaps(parts, &items, taken);

        let mut frontier = Frontier::default();
        frontier.insert(Configuration {
            state: State::default(),
            fitted: Vec::new(),
            used: Vec::new(),
            hidden: 0,
        });
        Self { parts, items, gaps, without_serial, optional, tokens, frontier, steps: 0 }
    }

    fn run(&mut self) -> Result<(), ReplayError> {
        for number in 0..self.items.len() {
            let (_, item) = self.items[number];
            self.cross_gap(self.gaps[number])?;
            // An operation that returned before this item began must have fitted by now.
            self.drop_unfitted(self.gaps[number + 1].since_ns)?;
            self.apply_item(item, self.gaps[number])?;
        }

        self.cross_gap(self.gaps[self.items.len()])?;
        self.drop_unfitted(u64::MAX)
    }

    /// Applies the hidden steps that are possible in the gap, and fits parts without a serial in between.
    fn cross_gap(&mut self, gap: Gap) -> Result<(), ReplayError> {
        let mut seen = Frontier::default();
        let mut queue: VecDeque<Configuration> = VecDeque::new();

        // Every configuration may also pass the gap without a hidden step.
        for mut configuration in std::mem::take(&mut self.frontier).into_configurations() {
            configuration.hidden = 0;
            self.fit(&mut configuration, gap)?;
            if seen.insert(configuration.clone()) {
                queue.push_back(configuration);
            }
        }

        // Breadth-first search. Each hidden step needs a serial of its own, which bounds the depth.
        while let Some(from) = queue.pop_front() {
            if from.hidden >= gap.free_serials {
                continue;
            }
            for mut next in self.hidden_steps(&from, gap)? {
                self.fit(&mut next, gap)?;
                if seen.insert(next.clone()) {
                    queue.push_back(next);
                }
            }
        }

        self.frontier = seen;
        Ok(())
    }

    /// Returns the configurations after one hidden step: the key expires, or a command without an answer
    /// executes.
    fn hidden_steps(&mut self, from: &Configuration, gap: Gap) -> Result<Vec<Configuration>, ReplayError> {
        let mut found = Vec::new();
        let mut add = |state, used| {
            found.push(Configuration { state, used, fitted: from.fitted.clone(), hidden: from.hidden + 1 });
        };

        if from.state.earliest_end_ns().is_some_and(|end_ns| end_ns <= gap.until_ns) {
            add(from.state.ended(), from.used.clone());
        }

        // A part without an effect need not execute.
        for (part, used) in self.executable_parts(from, gap) {
            if let Some(state) = self.step(part, &from.state)?.filter(|state| *state != from.state) {
                add(state, used);
            }
        }
        Ok(found)
    }

    /// Returns the optional parts that may execute in the gap. Each comes with the parts that `from` will
    /// have used after it.
    fn executable_parts(&self, from: &Configuration, gap: Gap) -> Vec<(usize, Vec<u32>)> {
        let mut found = Vec::new();
        let mut tried: Vec<&Call> = Vec::new();
        for &number in &self.optional {
            let part = &self.parts[number];

            // A part executes at most once, and only between its call and its return.
            let Err(insert_at) = from.used.binary_search(&part_number(number)) else { continue };
            let has_returned = part.returned_ns.is_some_and(|at_ns| at_ns < gap.since_ns);
            if part.invoked_ns > gap.until_ns || has_returned {
                continue;
            }

            // Of equal calls without an answer only the earliest is tried: they could change places.
            if part.returned_ns.is_none() {
                if tried.contains(&part.call) {
                    continue;
                }
                tried.push(part.call);
            }

            let mut used = from.used.clone();
            used.insert(insert_at, part_number(number));
            found.push((number, used));
        }
        found
    }

    /// Marks as fitted each part without a serial whose answer the configuration explains within the gap.
    fn fit(&mut self, configuration: &mut Configuration, gap: Gap) -> Result<(), ReplayError> {
        let Configuration { state, used, .. } = configuration;
        // A part that can have no effect any more need not be remembered.
        used.retain(|part| !state.is_past(self.parts[*part as usize].call));

        for number in 0..self.without_serial.len() {
            let part = self.without_serial[number];
            let Err(insert_at) = configuration.fitted.binary_search(&part_number(part)) else { continue };

            let Part { invoked_ns, returned_ns, .. } = self.parts[part];
            let overlaps_gap =
                invoked_ns <= gap.until_ns && returned_ns.is_none_or(|at_ns| at_ns >= gap.since_ns);
            if !overlaps_gap {
                continue;
            }

            // Such a part is a refusal or a read, so it must leave the state as it is.
            let after = self.step(part, &configuration.state)?;
            if after.is_some_and(|state| state == configuration.state) {
                configuration.fitted.insert(insert_at, part_number(part));
            }
        }
        Ok(())
    }

    /// Drops configurations in which a part that returned before `since_ns` has not fitted.
    fn drop_unfitted(&mut self, since_ns: u64) -> Result<(), ReplayError> {
        let parts = self.parts;
        let has_returned = |part: &usize| parts[*part].returned_ns.is_some_and(|at_ns| at_ns < since_ns);
        let due: Vec<usize> = self.without_serial.iter().copied().filter(|part| has_returned(part)).collect();
        if due.is_empty() {
            return Ok(());
        }
        self.without_serial.retain(|part| !has_returned(part));

        let before = std::mem::take(&mut self.frontier);
        let states = before.states();

        // `missing` is the part that the violation names if no configuration is left.
        let mut missing = due[0];
        for mut configuration in before.into_configurations() {
            match due.iter().find(|part| configuration.fitted.binary_search(&part_number(**part)).is_err()) {
                Some(part) => missing = *part,
                None => {
                    // These parts are decided. Without them, configurations that are otherwise equal merge.
                    configuration
                        .fitted
                        .retain(|fitted| !due.iter().any(|part| part_number(*part) == *fitted));
                    self.frontier.insert(configuration);
                }
            }
        }

        if self.frontier.is_empty() {
            let detail =
                format!("the answer fits no moment between call and return; at its end the key is {states}");
            return Err(broken(Rule::FitsNowhere, vec![parts[missing].operation], detail));
        }
        Ok(())
    }

    /// Executes an item in every configuration, and keeps those that allow it. `gap` is the gap before it.
    fn apply_item(&mut self, item: Item<'a>, gap: Gap) -> Result<(), ReplayError> {
        let before = std::mem::take(&mut self.frontier);
        let states = before.states();
        for from in before.into_configurations() {
            match item {
                Item::Part(part) => self.apply_part(from, part)?,
                Item::Grant { token, holder, .. } => self.apply_grant(&from, token, holder, gap)?,
            }
        }
        if !self.frontier.is_empty() {
            return Ok(());
        }

        Err(match item {
            Item::Part(part) => {
                let detail = format!("in log order the key is {states} before this operation");
                broken(Rule::WrongAnswer, vec![self.parts[part].operation], detail)
            }
            Item::Grant { token, holder, shown_by } => {
                let detail = format!(
                    "token {token} of {holder} fits no unanswered acquire; the key was \
                     {states}"
                );
                broken(Rule::GrantUnasked, vec![shown_by], detail)
            }
        })
    }

    /// Adds the configuration after a part to the frontier, if `from` allows the answer of that part.
    fn apply_part(&mut self, from: Configuration, part: usize) -> Result<(), ReplayError> {
        let Some(mut state) = self.step(part, &from.state)? else { return Ok(()) };

        // The answer to a repeated command does not show its grant, but other operations may show the token.
        let Part { serial, call, .. } = self.parts[part];
        if matches!(call, Call::Acquire { .. })
            && state.is_untold()
            && let Some(token) = serial.and_then(|serial| self.tokens.get(&serial))
        {
            state.learn(*token);
        }

        self.frontier.insert(Configuration { state, ..from });
        Ok(())
    }

    /// Adds a configuration to the frontier for each unanswered acquire of `holder` that can have been
    /// granted `token`.
    fn apply_grant(
        &mut self,
        from: &Configuration,
        token: u64,
        holder: &str,
        gap: Gap,
    ) -> Result<(), ReplayError> {
        for (part, used) in self.executable_parts(from, gap) {
            let Part { call, invoked_ns, .. } = self.parts[part];
            if !matches!(call, Call::Acquire { holder: caller, .. } if caller == holder) {
                continue;
            }

            self.count_step()?;
            if let Some(state) = from.state.step(call, invoked_ns, KnownAnswer::Granted { token }) {
                self.frontier.insert(Configuration { state, used, ..from.clone() });
            }
        }
        Ok(())
    }

    /// Runs one part in the model, and counts the step. Returns `None` if `state` does not allow its answer.
    fn step(&mut self, part: usize, state: &State) -> Result<Option<State>, ReplayError> {
        self.count_step()?;
        let part = &self.parts[part];

        // A grant shows the token that it creates. Other answers show the token that the key had before.
        let shows_existing_token = match part.known {
            KnownAnswer::Nothing => false,
            KnownAnswer::Granted { .. } => matches!(part.call, Call::Renew { .. }),
            KnownAnswer::Answered { reply, .. } | KnownAnswer::Looked { reply, .. } => match reply {
                Reply::Acquired(_) => matches!(part.known, KnownAnswer::Looked { .. }),
                reply => *reply == Reply::Released || reply.lease().is_some(),
            },
        };

        // Every token that any answer shows was recorded at its grant. So a key whose token is still unknown
        // cannot be the one that this answer shows.
        if shows_existing_token && state.is_untold() {
            return Ok(None);
        }
        Ok(part.step(state))
    }

    fn count_step(&mut self) -> Result<(), ReplayError> {
        self.steps += 1;
        if self.steps > STEPS_MAX { Err(ReplayError::Undecided) } else { Ok(()) }
    }
}

fn broken(rule: Rule, indices: Vec<usize>, detail: String) -> ReplayError {
    ReplayError::Broken { rule, indices, detail }
}

/// Returns the index of a part in the compact form in which configurations store it.
fn part_number(part: usize) -> u32 {
    u32::try_from(part).expect("a history has fewer than 2^32 operations")
}

/// Returns one gap before each item, and one after the last.
fn gaps(parts: &[Part<'_>], items: &[(u64, Item<'_>)], taken: &[u64]) -> Vec<Gap> {
    // The call of a grant without an answer is not known yet, so such an item bounds no gap.
    let invoked_ns = |item: &Item<'_>| match item {
        Item::Part(part) => parts[*part].invoked_ns,
        Item::Grant { .. } => 0,
    };
    let returned_ns = |item: &Item<'_>| match item {
        Item::Part(part) => parts[*part].returned_ns.unwrap_or(u64::MAX),
        Item::Grant { .. } => u64::MAX,
    };
    let mut gaps = vec![Gap { until_ns: u64::MAX, since_ns: 0, free_serials: u64::MAX }; items.len() + 1];

    // A serial after the previous item, up to this one, is free unless a known command on any key has it.
    let taken_up_to = |serial: u64| taken.partition_point(|known| *known <= serial);
    let mut previous_serial: u64 = 0;
    for (number, (serial, _)) in items.iter().enumerate() {
        let taken_between = taken_up_to(*serial) - taken_up_to(previous_serial);
        gaps[number].free_serials = (serial - previous_serial).saturating_sub(taken_between as u64);
        previous_serial = *serial;
    }

    // A step in a gap runs after all earlier items, so not before the last of their calls.
    let mut since_ns: u64 = 0;
    for (number, (_, item)) in items.iter().enumerate() {
        gaps[number].since_ns = since_ns;
        since_ns = since_ns.max(invoked_ns(item));
    }
    gaps[items.len()].since_ns = since_ns;

    // It runs before all later items, so not after the first of their returns.
    let mut until_ns = u64::MAX;
    for (number, (_, item)) in items.iter().enumerate().rev() {
        until_ns = until_ns.min(returned_ns(item));
        gaps[number].until_ns = until_ns;
    }
    gaps
}

impl Frontier {
    /// Adds a configuration. Returns `false` if an existing one is at least as good.
    fn insert(&mut self, configuration: Configuration) -> bool {
        let Configuration { state, fitted, used, hidden } = configuration;
        let costs = match self.configurations.entry((state, fitted)) {
            Entry::Vacant(vacant) => vacant.insert(Vec::new()),
            Entry::Occupied(occupied) => occupied.into_mut(),
        };

        // A configuration with no more hidden steps, and a subset of the used parts, makes another redundant.
        if costs.iter().any(|(others, depth)| *depth <= hidden && is_subset(others, &used)) {
            return false;
        }
        costs.retain(|(others, depth)| !(hidden <= *depth && is_subset(&used, others)));
        costs.push((used, hidden));
        true
    }

    fn is_empty(&self) -> bool {
        self.configurations.is_empty()
    }

    fn into_configurations(self) -> impl Iterator<Item = Configuration> {
        self.configurations.into_iter().flat_map(|((state, fitted), costs)| {
            costs.into_iter().map(move |(used, hidden)| Configuration {
                state: state.clone(),
                fitted: fitted.clone(),
                used,
                hidden,
            })
        })
    }

    /// Returns the first few possible states, as text for a violation.
    fn states(&self) -> String {
        let states: BTreeSet<String> =
            self.configurations.keys().map(|(state, _)| format!("[{state}]")).collect();
        states.into_iter().take(STATES_SHOWN_MAX).collect::<Vec<_>>().join(" or ")
    }
}
