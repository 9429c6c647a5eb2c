//! Commands that list keys: `KEYS`, `SCAN`, `RANDOMKEY`, `DBSIZE`. Virtual keys are never listed.
//!
//! The keys are read in small steps. `KEYS` returns an error if its reply would exceed [`LISTING_BYTES_MAX`];
//! the client must then use `SCAN`.
//!
//! The steps are made by a [`Walk`]. It passes each key that the client may see to [`Visitor::meet`], which
//! returns false to end the walk. A lease is a key, so `has_all_leases` means that the client may see every
//! key.

use std::sync::Arc;

use domain::Kind;

use super::keys::kind;
use super::{Call, glob};
use crate::limits::{LISTING_BYTES_MAX, PATTERN_BYTES_MAX, RANDOM_KEYS_MAX, SCAN_COUNT_MAX, SCAN_COUNT_MIN};
use crate::plan::{Plan, Visitor, Walk};
use crate::random::Random;
use crate::{Error, Reply};

pub(super) fn dbsize(call: &mut Call<'_>) -> Result<Plan, Error> {
    let database = call.session.database;
    let read_scope = call.session.read_scope(call.node);

    // The state's own count includes keys that this client may not see.
    if !read_scope.has_all_leases() {
        return Ok(Plan::Walk(Walk::new(database, read_scope, Counting(0))));
    }
    Ok(Plan::read(move |view| {
        let keys = view.state.keys().counts().get(&database).map_or(0, |counts| counts.keys);
        Reply::count(keys as u64)
    }))
}

/// Counts the keys that a client may see.
#[derive(Clone)]
struct Counting(u64);

impl Visitor for Counting {
    fn meet(&mut self, _: Arc<[u8]>, _: Kind) -> bool {
        self.0 += 1;
        true
    }

    fn reply(self: Box<Self>) -> Reply {
        Reply::count(self.0)
    }

    fn boxed(&self) -> Box<dyn Visitor> {
        Box::new(self.clone())
    }
}

/// `KEYS pattern`. Unlike in Redis, the reply is no snapshot, see [`Walk`].
pub(super) fn keys(call: &mut Call<'_>) -> Result<Plan, Error> {
    let database = call.session.database;
    let read_scope = call.session.read_scope(call.node);
    let visitor = Matching { pattern: pattern(call)?, found: Vec::new(), bytes: 0 };
    Ok(Plan::Walk(Walk::new(database, read_scope, visitor)))
}

/// Collects the names that match a pattern, until they exceed [`LISTING_BYTES_MAX`].
#[derive(Clone)]
struct Matching {
    pattern: Vec<u8>,
    found: Vec<Reply>,
    bytes: usize,
}

impl Visitor for Matching {
    fn meet(&mut self, name: Arc<[u8]>, _: Kind) -> bool {
        if glob::matches(&self.pattern, &name) {
            self.bytes += name.len();
            self.found.push(Reply::Bulk(name));
        }
        self.bytes <= LISTING_BYTES_MAX
    }

    fn bytes(&self) -> usize {
        self.found.capacity() * size_of::<Reply>()
    }

    fn reply(self: Box<Self>) -> Reply {
        if self.bytes > LISTING_BYTES_MAX { Error::ListingTooLong.into() } else { Reply::Array(self.found) }
    }

    fn boxed(&self) -> Box<dyn Visitor> {
        Box::new(self.clone())
    }
}

/// `RANDOMKEY`. Draws one of the [`RANDOM_KEYS_MAX`] keys after a random position, and thus of all keys if
/// there are no more. In a larger database keys are not equally likely, as in Redis.
pub(super) fn randomkey(call: &mut Call<'_>) -> Result<Plan, Error> {
    let database = call.session.database;
    let random = Random::new(call.node.seed());
    let read_scope = call.session.read_scope(call.node);

    // The keys after a random position might all be hidden from this client, so it draws among all that it
    // sees.
    if !read_scope.has_all_leases() {
        return Ok(Plan::Walk(Walk::new(database, read_scope, Drawing { random, visited: 0, drawn: None })));
    }

    Ok(Plan::read(move |view| {
        let mut random = random.clone();
        let keys = view.state.keys().counts().get(&database).map_or(0, |counts| counts.keys);
        if keys == 0 {
            return Reply::Null;
        }

        // A position is a hash of the name, so the keys after a random one are a random sample.
        let position = random.below(domain::SCAN_POSITION_MAX as usize) as u64;
        let number = random.below(keys.min(RANDOM_KEYS_MAX));
        // After the last position comes the first.
        let around =
            view.state.keys().scan(database, position, None).chain(view.state.keys().scan(database, 0, None));
        Reply::value(around.map(|(key, _)| key.name.clone()).nth(number))
    }))
}

/// Draws one of the keys that a client may see, by reservoir sampling: the n-th key replaces the drawn one
/// with a probability of 1/n.
#[derive(Clone)]
struct Drawing {
    random: Random,
    visited: usize,
    drawn: Option<Arc<[u8]>>,
}

impl Visitor for Drawing {
    fn meet(&mut self, name: Arc<[u8]>, _: Kind) -> bool {
        self.visited += 1;
        if self.random.below(self.visited) == 0 {
            self.drawn = Some(name);
        }
        true
    }

    fn reply(self: Box<Self>) -> Reply {
        Reply::value(self.drawn)
    }

    fn boxed(&self) -> Box<dyn Visitor> {
        Box::new(self.clone())
    }
}

/// `SCAN cursor [MATCH pattern] [COUNT count] [TYPE type]`.
///
/// The cursor is the position of the last visited key, in the order of [`domain::scan_position`]. It means
/// the same on every node and needs no memory. A key that exists from the first to the last call is returned
/// exactly once. As in Redis, `COUNT` is the number of keys to examine, and `MATCH` and `TYPE` select among
/// them.
pub(super) fn scan(call: &mut Call<'_>) -> Result<Plan, Error> {
    let database = call.session.database;
    let cursor = cursor(&call.arguments.take()?)?;

    let mut matching = None;
    // Redis's default.
    let mut count = 10;
    let mut wanted_kind = None;
    while !call.arguments.is_empty() {
        if call.arguments.word("match") {
            matching = Some(pattern(call)?);
        } else if call.arguments.word("count") {
            count = match usize::try_from(call.arguments.integer()?) {
                Ok(count) if count > 0 => count,
                _ => return Err(Error::Syntax),
            };
        } else if call.arguments.word("type") {
            wanted_kind = Some(kind(&call.arguments.take()?));
        } else {
            return Err(Error::Syntax);
        }
    }

    let count = count.clamp(SCAN_COUNT_MIN, SCAN_COUNT_MAX);
    let page = ScanPage { cursor, count, matching, wanted_kind, examined: 0, found: Vec::new(), more: false };
    Ok(Plan::Walk(Walk::scan(database, cursor, call.session.read_scope(call.node), page)))
}

/// Visits the next `count` keys after the cursor, and all further ones with the position of the last.
#[derive(Clone)]
struct ScanPage {
    /// Position of the last visited key.
    cursor: u64,
    count: usize,
    matching: Option<Vec<u8>>,
    /// Kind to return; `Some(None)` is a kind that does not exist here.
    wanted_kind: Option<Option<Kind>>,
    examined: usize,
    found: Vec<Reply>,
    /// There are more keys after these.
    more: bool,
}

impl Visitor for ScanPage {
    fn meet(&mut self, name: Arc<[u8]>, kind: Kind) -> bool {
        // Several keys can have one position, and the next call begins after it. So a page never ends between
        // them.
        let position = domain::scan_position(&name);
        if self.examined >= self.count && position != self.cursor {
            self.more = true;
            return false;
        }

        self.cursor = position;
        self.examined += 1;
        if self.wanted_kind.is_none_or(|wanted| wanted == Some(kind))
            && self.matching.as_ref().is_none_or(|pattern| glob::matches(pattern, &name))
        {
            self.found.push(Reply::Bulk(name));
        }
        true
    }

    /// Returns one more than it still examines, to know whether there are more.
    fn wants(&self) -> usize {
        self.count.saturating_sub(self.examined) + 1
    }

    fn bytes(&self) -> usize {
        self.found.capacity() * size_of::<Reply>()
    }

    fn reply(self: Box<Self>) -> Reply {
        // The cursor 0 ends the scan.
        let next = if self.more { self.cursor } else { 0 };
        Reply::Array(vec![Reply::text(next.to_string()), Reply::Array(self.found)])
    }

    fn boxed(&self) -> Box<dyn Visitor> {
        Box::new(self.clone())
    }
}

/// Parses a cursor as C does: an empty one is 0, and a negative one wraps around.
pub(super) fn cursor(text: &[u8]) -> Result<u64, Error> {
    let text = std::str::from_utf8(text).map_err(|_| Error::InvalidCursor)?;
    let cursor = match text.strip_prefix('-') {
        _ if text.is_empty() => Ok(0),
        Some(digits) => digits.parse().map(u64::wrapping_neg),
        None => text.parse(),
    };
    cursor.map_err(|_| Error::InvalidCursor)
}

/// Takes a glob pattern. Its length is limited, because a match costs up to key × pattern.
pub(super) fn pattern(call: &mut Call<'_>) -> Result<Vec<u8>, Error> {
    let pattern = call.arguments.take()?;
    if pattern.len() > PATTERN_BYTES_MAX { Err(Error::PatternTooLong) } else { Ok(pattern.to_vec()) }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;
    use crate::codec::inline;
    use crate::group::StateReader;
    use crate::limits::{WALK_STEP_BYTES, WALK_STEP_KEYS};
    use crate::options::Options;
    use crate::testing::Bench;

    /// Returns the number of names that each step reads, and the reply.
    fn walk(bench: &mut Bench, line: &str, mut between: impl FnMut(&mut Bench)) -> (Vec<usize>, Reply) {
        let planned = bench.plan(inline::split(line.as_bytes()).unwrap());
        let Plan::Walk(mut walk) = planned.plan else { panic!("{line} is no walk") };
        let mut step_sizes = Vec::new();
        loop {
            let ahead = bench.model.look(|view| walk.ahead(view));
            step_sizes.push(ahead.names.len());
            walk = match walk.go(ahead) {
                Ok(walk) => walk,
                Err(reply) => return (step_sizes, reply),
            };
            between(bench);
        }
    }

    fn names(reply: &Reply) -> usize {
        let Reply::Array(names) = reply else { panic!("{reply:?}") };
        names.len()
    }

    #[test]
    fn walk_reads_few_names_a_step() {
        let mut bench = Bench::new(Options::default());
        for n in 0..2500 {
            bench.say(&format!("SET key{n} v"));
        }
        bench.say("SELECT 1");
        for n in 0..100 {
            bench.say(&format!("SET {n:01000} v"));
        }

        // With names of 1,000 bytes, the limit on bytes ends a step.
        let long = WALK_STEP_BYTES / 1000 + 1;
        assert_eq!(walk(&mut bench, "KEYS *", |_| {}).0, [long, 100 - long]);

        // With short names, the limit on keys does.
        bench.say("SELECT 0");
        // The 2,500 keys make two full steps and one of 452. A tenth of them end in 9.
        let (step_sizes, reply) = walk(&mut bench, "KEYS *9", |_| {});
        assert_eq!((step_sizes, names(&reply)), (vec![WALK_STEP_KEYS, WALK_STEP_KEYS, 452], 250));

        bench.say("SELECT 2");
        assert_eq!(walk(&mut bench, "KEYS *", |_| {}), (vec![0], Reply::Array(vec![])));
    }

    #[test]
    fn walk_visits_every_unchanged_key() {
        let mut bench = Bench::new(Options::default());
        for n in 0..2500 {
            bench.say(&format!("SET {n:04}stays v"));
            bench.say(&format!("SET {n:04}goes v"));
        }
        let mut round = 0;
        let (step_sizes, reply) = walk(&mut bench, "KEYS *stays", |bench| {
            for n in 0..500 {
                bench.say(&format!("DEL {:04}goes", 500 * round + n));
                bench.say(&format!("SET {:04}comes v", 5 * n + round));
            }
            round += 1;
        });
        // Keys are created during the walk, so it takes more than the 5 steps for the first 5000 keys, but it
        // ends.
        assert!((5..10).contains(&step_sizes.len()), "{step_sizes:?}");
        assert_eq!(names(&reply), 2500);
    }

    /// 9,000 names of 1,000 bytes exceed the limit of 8 MiB.
    #[test]
    fn too_long_listing_ends_early() {
        let mut bench = Bench::new(Options::default());
        for n in 0..9000 {
            bench.say(&format!("SET {n:01000} v"));
        }
        let (step_sizes, reply) = walk(&mut bench, "KEYS *", |_| {});
        assert!(matches!(reply, Reply::Error(_)), "{reply:?}");
        assert!(step_sizes.iter().sum::<usize>() < LISTING_BYTES_MAX / 1000 + WALK_STEP_KEYS);
    }

    #[test]
    fn scan_examines_count_keys() {
        let mut bench = Bench::new(Options::default());
        for n in 0..5000 {
            bench.say(&format!("SET key{n} v"));
        }
        bench.say("RPUSH list a");
        // The walk reads one key more, to know whether there are more.
        let least = SCAN_COUNT_MIN + 1;
        let middle = (1_u64 << 52).to_string();
        for (request, examined) in [
            ("SCAN 0", least),
            (&format!("SCAN {middle}"), least),
            ("SCAN 0 COUNT 1", least),
            ("SCAN 0 COUNT 1000", 1001),
            ("SCAN 0 COUNT 1000 MATCH list", 1001),
            ("SCAN 0 COUNT 1000 TYPE list", 1001),
            ("SCAN 0 COUNT 1000000", 5001),
            ("SCAN 18446744073709551615", 0),
        ] {
            let (step_sizes, _) = walk(&mut bench, request, |_| {});
            assert_eq!(step_sizes.iter().sum::<usize>(), examined, "{request}");
            assert!(step_sizes.iter().all(|size| *size <= WALK_STEP_KEYS), "{request}: {step_sizes:?}");
        }
    }

    #[test]
    fn randomkey_returns_every_key() {
        let mut bench = Bench::new(Options::default());
        for n in 0..300 {
            bench.say(&format!("SET key{n} v"));
        }
        let mut drawn = BTreeMap::<String, usize>::new();
        for _ in 0..30_000 {
            *drawn.entry(bench.say("RANDOMKEY")).or_default() += 1;
        }
        assert_eq!(drawn.len(), 300);
        // Each key is drawn 100 times on average, but keys are not equally likely.
        assert!(drawn.values().all(|times| (30..300).contains(times)), "{drawn:?}");
    }

    /// Returns the cursor and the keys of one call of `SCAN`.
    fn step(bench: &mut Bench, cursor: &str) -> (String, Vec<String>) {
        let reply = bench.say(&format!("SCAN {cursor} COUNT 300"));
        let mut parts: Vec<&str> = reply.split(r"\r\n").collect();
        parts.retain(|part| !part.is_empty() && !part.starts_with(['*', '$']));
        (parts[0].to_owned(), parts[1..].iter().map(|part| (*part).to_owned()).collect())
    }

    #[test]
    fn scan_returns_every_unchanged_key_once() {
        let mut bench = Bench::new(Options::default());
        for n in 0..1000 {
            bench.say(&format!("SET stays{n} v"));
            bench.say(&format!("SET goes{n} v"));
        }
        let mut seen: BTreeMap<String, usize> = BTreeMap::new();
        let mut cursor = "0".to_owned();
        for round in 0.. {
            let (next, keys) = step(&mut bench, &cursor);
            for key in keys {
                *seen.entry(key).or_default() += 1;
            }
            if next == "0" {
                assert!(round >= 3, "in several steps");
                break;
            }
            for n in 0..100 {
                bench.say(&format!("DEL goes{}", round * 100 + n));
                bench.say(&format!("SET stays{n} changed{round}"));
                bench.say(&format!("SET comes{round}_{n} v"));
            }
            cursor = next;
        }
        let stays = seen.iter().filter(|(key, _)| key.starts_with("stays"));
        assert_eq!(stays.clone().count(), 1000);
        assert!(stays.clone().all(|(_, count)| *count == 1));
    }
}
