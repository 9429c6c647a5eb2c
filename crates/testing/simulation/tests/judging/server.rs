//! Model server with a log clock, and random clients. It keeps the rules of leases and keys, or breaks one.
//! It is the only model here that knows when a key expires; `domain` and the checkers have their own.

use std::collections::{BTreeMap, BTreeSet};

use simulation::judge::{Call, Condition, History, Lease, NotHeld, Operation, Outcome, Reply, TimeLeft};

const MS: u64 = 1_000_000;

/// SplitMix64.
pub(crate) struct Rng(pub(crate) u64);

impl Rng {
    pub(crate) fn next(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut z = self.0;
        z = (z ^ (z >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        z ^ (z >> 31)
    }

    pub(crate) fn below(&mut self, limit: u64) -> u64 {
        self.next() % limit
    }

    fn percent(&mut self, percent: u64) -> bool {
        self.below(100) < percent
    }
}

#[derive(Clone)]
struct Entry {
    value: String,
    token: u64,
    ttl_ms: Option<u64>,
    end_ns: Option<u64>,
}

/// Rule that the server sometimes breaks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Bug {
    /// Log time runs 3 % fast.
    FastClock,
    /// A read is answered from an older state, as by a leader that does not know that it was deposed.
    StaleRead,
    /// A write is acknowledged and forgotten, as by a disk that does not sync.
    LostWrite,
    /// A repeated command runs again.
    RunsTwice,
    /// A command is refused as not executed, but it ran.
    RefusedAndRun,
    /// Deletes a key of another owner, as a lock script without its comparison.
    DeletesAnothers,
    /// A grant after a release keeps the old token.
    TokenKept,
    /// A renewal checks only the holder, not the token.
    FencedRenewed,
    /// A reader sees a key as expired by its own clock, before log time says so.
    FreeTooEarly,
}

impl Bug {
    pub(crate) const ALL: [Self; 9] = [
        Self::FastClock,
        Self::StaleRead,
        Self::LostWrite,
        Self::RunsTwice,
        Self::RefusedAndRun,
        Self::DeletesAnothers,
        Self::TokenKept,
        Self::FencedRenewed,
        Self::FreeTooEarly,
    ];
}

#[derive(Clone, Default)]
struct Server {
    keys: BTreeMap<String, Entry>,
    serial: u64,
    /// Log time.
    now_ns: u64,
    bug: Option<Bug>,
    token_last: u64,
}

impl Server {
    /// Advances log time and expires keys, each with a serial of its own.
    fn advance(&mut self, now_ns: u64) {
        self.now_ns = self.now_ns.max(now_ns);
        let is_due = |entry: &Entry| entry.end_ns.is_some_and(|end_ns| end_ns <= self.now_ns);
        let due: Vec<String> =
            self.keys.iter().filter(|(_, entry)| is_due(entry)).map(|(key, _)| key.clone()).collect();
        for key in due {
            self.keys.remove(&key);
            self.serial += 1;
        }
    }

    fn lease(&self, key: &str) -> Option<Lease> {
        let entry = self.keys.get(key)?;
        let remaining_ms = entry.end_ns.map(|end_ns| end_ns.saturating_sub(self.now_ns).div_ceil(MS).max(1));
        Some(Lease { holder: entry.value.clone(), token: entry.token, ttl_ms: entry.ttl_ms, remaining_ms })
    }

    /// Sets a key. It keeps its token if the value is the same, and otherwise gets the present serial as its
    /// token.
    fn write(&mut self, key: &str, value: &str, ttl_ms: Option<u64>, end_ns: Option<u64>) {
        let same = self.keys.get(key).filter(|entry| entry.value == value);
        let fresh = if self.bug == Some(Bug::TokenKept) { self.token_last.max(1) } else { self.serial };
        let token = same.map_or(fresh, |entry| entry.token);
        self.token_last = self.serial;
        self.keys.insert(key.to_owned(), Entry { value: value.to_owned(), token, ttl_ms, end_ns });
    }

    fn not_held(&self, key: &str, holder: &str, token: u64) -> Option<NotHeld> {
        match self.keys.get(key) {
            None => Some(NotHeld::Expired),
            Some(entry) if entry.value != holder => Some(NotHeld::NotHolder),
            Some(entry) if entry.token != token && self.bug != Some(Bug::FencedRenewed) => {
                Some(NotHeld::Fenced)
            }
            Some(_) => None,
        }
    }

    fn execute(&mut self, key: &str, call: &Call) -> Reply {
        if !call.is_read() {
            self.serial += 1;
        }
        let end = |ttl_ms: u64| Some(self.now_ns + ttl_ms * MS);
        match call {
            Call::Set { value, condition, ttl_ms, keep } => {
                let present = self.keys.get(key);
                let holds = match condition {
                    Condition::Always => true,
                    Condition::IfAbsent => present.is_none(),
                    Condition::IfPresent => present.is_some(),
                };
                if holds {
                    let kept = present.filter(|_| *keep).map(|entry| (entry.ttl_ms, entry.end_ns));
                    let new = ttl_ms.map(|ttl_ms| (Some(ttl_ms), end(ttl_ms)));
                    let (ttl_ms, end_ns) = new.or(kept).unwrap_or_default();
                    self.write(key, value, ttl_ms, end_ns);
                }
                Reply::Written(holds)
            }
            Call::Get => Reply::Value(self.keys.get(key).map(|entry| entry.value.clone())),
            Call::Delete => Reply::Removed(self.keys.remove(key).is_some()),
            Call::Increment => {
                let (value, ttl_ms, end_ns) = match self.keys.get(key) {
                    None => ("0", None, None),
                    Some(entry) => (entry.value.as_str(), entry.ttl_ms, entry.end_ns),
                };
                let Ok(number) = value.parse::<i64>() else { return Reply::Failed };
                self.write(key, &(number + 1).to_string(), ttl_ms, end_ns);
                Reply::Integer(number + 1)
            }
            Call::CompareAndDelete { value } => {
                let holds = self.keys.get(key).is_some_and(|entry| entry.value == *value)
                    || self.bug == Some(Bug::DeletesAnothers);
                Reply::Removed(holds && self.keys.remove(key).is_some())
            }
            Call::CompareAndExpire { value, ttl_ms } => {
                let end_ns = end(*ttl_ms);
                match self.keys.get_mut(key).filter(|entry| entry.value == *value) {
                    None => Reply::Changed(false),
                    Some(entry) => {
                        (entry.ttl_ms, entry.end_ns) = (Some(*ttl_ms), end_ns);
                        Reply::Changed(true)
                    }
                }
            }
            Call::TimeLeft => Reply::TimeLeft(match self.lease(key) {
                None => TimeLeft::Absent,
                Some(lease) => lease.remaining_ms.map_or(TimeLeft::Endless, TimeLeft::Ms),
            }),
            Call::Acquire { holder, ttl_ms, take_over } => {
                let present = self.keys.get(key);
                if present.is_some_and(|entry| !(*take_over && entry.value == *holder)) {
                    return Reply::NotAcquired(self.lease(key));
                }
                let end_ns = end(*ttl_ms);
                // Removed first, so that a take-over by the same holder gets a new token.
                self.keys.remove(key);
                self.write(key, holder, Some(*ttl_ms), end_ns);
                Reply::Acquired(self.lease(key).expect("it was just granted"))
            }
            Call::Renew { holder, token, ttl_ms } => {
                if let Some(why) = self.not_held(key, holder, *token) {
                    return Reply::NotHeld(why);
                }
                let now_ns = self.now_ns;
                let entry = self.keys.get_mut(key).expect("it is held");
                if let Some(ttl_ms) = ttl_ms.or(entry.ttl_ms) {
                    (entry.ttl_ms, entry.end_ns) = (Some(ttl_ms), Some(now_ns + ttl_ms * MS));
                }
                Reply::Renewed(self.lease(key).expect("it is held"))
            }
            Call::Release { holder, token } => match self.not_held(key, holder, *token) {
                Some(why) => Reply::NotHeld(why),
                None => {
                    self.keys.remove(key);
                    Reply::Released
                }
            },
            Call::Inspect => Reply::Inspected(self.lease(key)),
        }
    }

    /// Returns the answer to a repeated command whose first answer was `then`.
    fn answer_repeat(&self, key: &str, call: &Call, then: &Reply) -> Reply {
        let lease = self.lease(key);
        let kept = |then: &Lease| lease.as_ref().filter(|now| now.token == then.token).cloned();
        match (then, call) {
            (Reply::Acquired(then), _) => {
                kept(then).map_or(Reply::NotAcquired(lease.clone()), Reply::Acquired)
            }
            (Reply::NotAcquired(_), _) => Reply::NotAcquired(lease),
            (Reply::Renewed(then), Call::Renew { holder, token, .. }) => match kept(then) {
                Some(lease) => Reply::Renewed(lease),
                None => Reply::NotHeld(self.not_held(key, holder, *token).expect("it was lost")),
            },
            (then, _) => then.clone(),
        }
    }
}

/// Step of an operation; the order decides between steps at the same time.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Step {
    Invoke,
    Execute,
    Repeat,
    Return,
}

/// Parameters of a random run.
pub(crate) struct Run {
    pub(crate) operations: usize,
    pub(crate) clients: u32,
    pub(crate) keys: u64,
    /// Percentage of operations without an answer.
    pub(crate) unknown_percent: u64,
    /// Rule that the server breaks.
    pub(crate) bug: Option<Bug>,
}

struct Scheduler {
    random: Rng,
    server: Server,
    /// Older state of the server.
    old: Server,
    operations: Vec<Operation>,
    /// Time, step, and the operation (or, to invoke, the client).
    agenda: BTreeSet<(u64, Step, usize)>,
    /// Answers that are still to be returned.
    replies: BTreeMap<usize, (Reply, u64)>,
    /// Last token of each key that each client was shown.
    tokens: BTreeMap<(u32, String), u64>,
    /// Pauses of log time as (start, end, total before), in nanoseconds of real time.
    stalls: Vec<(u64, u64, u64)>,
}

/// Returns the history of a random run.
pub(crate) fn run(seed: u64, run: &Run) -> History {
    let mut random = Rng(seed);

    // The pauses of log time are drawn in advance.
    let mut stalls = Vec::new();
    let mut from_ns = 0;
    let mut lost_ns = 0;
    for _ in 0..1_000 {
        from_ns += random.below(2_000 * MS);
        let until_ns = from_ns + random.below(400 * MS);
        stalls.push((from_ns, until_ns, lost_ns));
        lost_ns += until_ns - from_ns;
        from_ns = until_ns;
    }

    let agenda = (0..run.clients as usize).map(|client| (client as u64, Step::Invoke, client)).collect();
    let mut scheduler = Scheduler {
        random,
        server: Server { bug: run.bug, ..Server::default() },
        old: Server::default(),
        operations: Vec::new(),
        agenda,
        replies: BTreeMap::new(),
        tokens: BTreeMap::new(),
        stalls,
    };

    while let Some((at_ns, step, number)) = scheduler.agenda.pop_first() {
        scheduler.step(run, at_ns, step, number);
    }
    History { operations: scheduler.operations }
}

impl Scheduler {
    fn step(&mut self, run: &Run, at_ns: u64, step: Step, number: usize) {
        match step {
            Step::Invoke if self.operations.len() < run.operations => self.invoke(run, at_ns, number),
            Step::Invoke => {}
            Step::Execute => self.execute(run.bug, at_ns, number),
            Step::Repeat => {
                let log_ns = self.log_ns(at_ns);
                self.server.advance(log_ns);
                let Operation { key, call, .. } = &self.operations[number];
                let (then, serial) = &self.replies[&number];
                let reply = self.server.answer_repeat(key, call, then);
                self.replies.insert(number, (reply, *serial));
                let Outcome::Returned { repeated, .. } = &mut self.operations[number].outcome else { return };
                *repeated = true;
            }
            Step::Return => {
                let (returned, place) = self.replies[&number].clone();
                let operation = &mut self.operations[number];
                let is_error = matches!(returned, Reply::NotHeld(_) | Reply::Failed);
                if let Some(lease) = returned.lease() {
                    self.tokens.insert((operation.client, operation.key.clone()), lease.token);
                }
                if let Outcome::Returned { reply, serial, index, .. } = &mut operation.outcome {
                    *reply = returned;
                    if operation.call.is_of_leases() && !is_error {
                        // The offset of the log index is arbitrary.
                        (*serial, *index) = (Some(place), Some(place + 7));
                    }
                }
            }
        }
    }

    fn execute(&mut self, bug: Option<Bug>, at_ns: u64, number: usize) {
        let log_ns = self.log_ns(at_ns);
        self.server.advance(log_ns + if bug == Some(Bug::FastClock) { log_ns * 3 / 100 } else { 0 });

        // The bugs of single operations strike one in twenty. Stale reads always come from the last copy.
        let is_bug_due = bug.is_some() && self.random.percent(5);
        if is_bug_due {
            self.old = self.server.clone();
        }

        let Operation { key, call, .. } = &self.operations[number];
        let server = &mut self.server;
        let reply = match bug.filter(|_| is_bug_due || bug == Some(Bug::StaleRead)) {
            Some(Bug::StaleRead) if call.is_read() => self.old.execute(key, call),
            Some(Bug::LostWrite) => {
                let reply = server.execute(key, call);
                server.keys = self.old.keys.clone();
                reply
            }
            Some(Bug::RunsTwice) => {
                server.execute(key, call);
                server.execute(key, call)
            }
            Some(Bug::FreeTooEarly) if call.is_read() => {
                let mut ahead = server.clone();
                ahead.advance(server.now_ns + 40 * MS);
                ahead.execute(key, call)
            }
            _ => server.execute(key, call),
        };
        self.replies.insert(number, (reply, self.server.serial));
    }

    /// Converts real time to log time, which runs a little fast and sometimes pauses.
    fn log_ns(&self, real_ns: u64) -> u64 {
        let next = self.stalls.partition_point(|(from_ns, ..)| *from_ns <= real_ns);
        let lost_ns = match next.checked_sub(1).map(|last| self.stalls[last]) {
            None => 0,
            Some((from_ns, until_ns, before_ns)) => before_ns + real_ns.min(until_ns) - from_ns,
        };
        let ran_ns = real_ns - lost_ns;
        ran_ns + ran_ns / 2_000
    }

    /// Begins a client's next operation, and schedules its execution, its answer and the operation after it.
    fn invoke(&mut self, run: &Run, at_ns: u64, client: usize) {
        let number = self.operations.len();
        let client = u32::try_from(client).expect("few clients");
        let (key, call) = self.choose(run, client);
        let random = &mut self.random;
        let executed_ns = at_ns + 1 + random.below(5 * MS);
        let mut returned_ns = executed_ns + 1 + random.below(5 * MS);

        // The reply is a placeholder until `Step::Return`.
        let mut outcome =
            Outcome::Returned { at_ns: 0, reply: Reply::Failed, serial: None, index: None, repeated: false };
        if random.percent(run.unknown_percent) {
            outcome = Outcome::Unknown;
            // An operation without an answer may still be executed, at once or seconds later.
            if random.percent(60) {
                let late_ns = if random.percent(50) { 0 } else { random.below(3_000 * MS) };
                self.agenda.insert((executed_ns + late_ns, Step::Execute, number));
            }
            returned_ns += 20 * MS;
        } else if random.percent(2) {
            outcome = Outcome::Refused { at_ns: returned_ns };
            if run.bug == Some(Bug::RefusedAndRun) {
                self.agenda.insert((executed_ns, Step::Execute, number));
            }
        } else {
            self.agenda.insert((executed_ns, Step::Execute, number));
            if call.is_of_leases() && !call.is_read() && random.percent(6) {
                returned_ns += random.below(1_500 * MS);
                self.agenda.insert((returned_ns - 1, Step::Repeat, number));
            }
            self.agenda.insert((returned_ns, Step::Return, number));
            if let Outcome::Returned { at_ns, .. } = &mut outcome {
                *at_ns = returned_ns;
            }
        }

        let pause_ns_max = if self.random.percent(10) { 500 * MS } else { 20 * MS };
        let pause_ns = 1 + self.random.below(pause_ns_max);
        self.agenda.insert((returned_ns + pause_ns, Step::Invoke, client as usize));
        let node = u64::from(client % 3 + 1);
        self.operations.push(Operation { client, node, key, call, invoked_ns: at_ns, outcome });
    }

    /// Chooses a call on a key. A third of the keys see the lease service alone, a third Redis, a third both.
    fn choose(&mut self, run: &Run, client: u32) -> (String, Call) {
        let random = &mut self.random;
        let number = random.below(run.keys);
        let key = format!("key-{number}");
        let of_leases = match number % 3 {
            0 => true,
            1 => false,
            _ => random.percent(50),
        };
        let holder = format!("client-{client}");
        let ttl_ms = 50 + 50 * random.below(10);
        let token = self.tokens.get(&(client, key.clone())).copied();
        let call = if of_leases {
            match (random.below(10), token) {
                (0..=3, _) | (4..=7, None) => Call::Acquire { holder, ttl_ms, take_over: random.percent(20) },
                (4..=5, Some(token)) => {
                    Call::Renew { holder, token, ttl_ms: Some(ttl_ms).filter(|_| random.percent(50)) }
                }
                (6..=7, Some(token)) => Call::Release { holder, token },
                _ => Call::Inspect,
            }
        } else {
            match random.below(20) {
                0..=3 => Call::Set {
                    value: holder,
                    condition: Condition::IfAbsent,
                    ttl_ms: Some(ttl_ms),
                    keep: false,
                },
                4..=5 => Call::CompareAndDelete { value: holder },
                6..=7 => Call::CompareAndExpire { value: holder, ttl_ms },
                8..=10 => Call::Increment,
                11 => Call::Delete,
                12..=13 => Call::Set {
                    value: random.below(1_000_000).to_string(),
                    condition: if random.percent(50) { Condition::Always } else { Condition::IfPresent },
                    ttl_ms: Some(ttl_ms).filter(|_| random.percent(30)),
                    keep: false,
                },
                14 => Call::Set { value: holder, condition: Condition::Always, ttl_ms: None, keep: true },
                15..=17 => Call::Get,
                _ => Call::TimeLeft,
            }
        };
        (key, call)
    }
}
