//! Random elements and scans of hashes, sets and sorted sets.
//!
//! The node draws random elements with a seed of its own. `SPOP` then proposes the removal of exactly these
//! elements, so the log never draws. If the set has changed meanwhile, `SPOP` runs again. A count that draws
//! more than [`DRAWN_BYTES_MAX`] returns an error.

use std::sync::Arc;

use domain::limits::ELEMENT_BYTES;
use domain::{Action, Alteration, Hash, Score, Set, SetChange, SortedSet, Value};

use super::listing::{cursor, pattern};
use super::sets::in_order;
use super::{Call, glob};
use crate::codec::decode;
use crate::limits::DRAWN_BYTES_MAX;
use crate::plan::Plan;
use crate::random::Random;
use crate::read_modify_write::{Edit, Edited};
use crate::{Error, Reply};

type Text = Arc<[u8]>;

/// Number of elements to draw.
#[derive(Clone, Copy)]
enum Amount {
    /// One element, as a single reply.
    One,
    /// This many different elements.
    Different(usize),
    /// This many elements, which can repeat.
    Any(usize),
}

/// `HRANDFIELD key [count [WITHVALUES]]`
pub(super) fn hrandfield(call: &mut Call<'_>) -> Result<Plan, Error> {
    let key = call.arguments.key(call.session.database)?;
    let (amount, count) = amount(call)?;
    let with_values = call.arguments.word("withvalues");
    call.arguments.finish()?;

    // Redis refuses a count that would overflow when it is doubled for the values.
    if with_values && count.unsigned_abs() > i64::MAX.unsigned_abs() / 2 {
        return Err(Error::OutOfRange);
    }

    let seed = call.node.seed();
    Ok(Plan::read(move |view| {
        let hash = view.hash(&key)?;
        let fields: Vec<(&Text, &Text)> = hash.iter().collect();
        let drawn = draw(&fields, amount, seed, |(field, value)| field.len() + value.len())?;

        let field = |(field, _): &(&Text, &Text)| Reply::Bulk(Text::clone(field));
        let pair = |entry: &(&Text, &Text)| (field(entry), Reply::Bulk(Text::clone(entry.1)));
        Ok::<_, Error>(match amount {
            Amount::One => drawn.first().map_or(Reply::Null, field),
            _ if with_values && !drawn.is_empty() => Reply::Pairs(drawn.iter().map(pair).collect()),
            _ => Reply::Array(drawn.iter().map(field).collect()),
        })
    }))
}

/// `SRANDMEMBER key [count]`
pub(super) fn srandmember(call: &mut Call<'_>) -> Result<Plan, Error> {
    let key = call.arguments.key(call.session.database)?;
    check_one_argument(call)?;
    let (amount, _) = amount(call)?;

    let seed = call.node.seed();
    Ok(Plan::read(move |view| {
        let set = view.set(&key)?;
        let drawn = draw(&in_order(&set), amount, seed, |member| member.len())?;
        let mut replies = drawn.into_iter().cloned().map(Reply::Bulk);
        Ok::<_, Error>(match amount {
            Amount::One => replies.next().unwrap_or(Reply::Null),
            _ => Reply::Array(replies.collect()),
        })
    }))
}

/// `SPOP key [count]`
pub(super) fn spop(call: &mut Call<'_>) -> Result<Plan, Error> {
    let key = call.arguments.own_key(call.session.database)?;
    check_one_argument(call)?;
    let amount = match call.arguments.take() {
        Err(_) => Amount::One,
        Ok(count) => {
            let count = decode::integer(&count).and_then(|count| usize::try_from(count).ok());
            Amount::Different(count.ok_or(Error::NotPositive)?)
        }
    };

    let seed = call.node.seed();
    let written_key = key.clone();
    // The closure gets the current value, and runs again if the key changes before the write.
    Ok(Plan::Edit(Edit::new(call.name, key, move |present| {
        let set = match present {
            None => Arc::default(),
            Some(Value::Set(set)) => set,
            Some(_) => return Err(Error::WrongKind),
        };
        let members: Vec<Text> =
            draw(&in_order(&set), amount, seed, |member| member.len())?.into_iter().cloned().collect();

        let mut replies = members.iter().cloned().map(Reply::Bulk);
        let reply = match amount {
            Amount::One => replies.next().unwrap_or(Reply::Null),
            _ => Reply::Set(replies.collect()),
        };

        // The proposal names the drawn members, because every node must remove the same ones.
        let alteration = Alteration::Set(SetChange::Remove { members: members.clone() });
        let remove = Action::Alter { key: written_key.clone(), alteration };
        Ok(Edited { write: (!members.is_empty()).then_some(remove), reply })
    })))
}

/// Returns a syntax error for more than one argument. As in Redis, this comes before the check of the count.
fn check_one_argument(call: &Call<'_>) -> Result<(), Error> {
    if call.arguments.len() > 1 { Err(Error::Syntax) } else { Ok(()) }
}

/// Takes the optional count. Returns what to draw, and the count itself. A negative count allows repetitions.
fn amount(call: &mut Call<'_>) -> Result<(Amount, i64), Error> {
    if call.arguments.is_empty() {
        return Ok((Amount::One, 1));
    }
    let count = call.arguments.integer()?;
    // Redis accepts only counts that can be negated.
    if count == i64::MIN {
        return Err(Error::CountRange);
    }
    let size = usize::try_from(count.unsigned_abs()).unwrap_or(usize::MAX);
    Ok((if count < 0 { Amount::Any(size) } else { Amount::Different(size) }, count))
}

/// Draws elements. `bytes` returns the length of one, for the limit on the reply.
fn draw<T: Copy>(
    elements: &[T],
    amount: Amount,
    seed: u32,
    bytes: impl Fn(&T) -> usize,
) -> Result<Vec<T>, Error> {
    let mut random = Random::new(seed);
    match amount {
        _ if elements.is_empty() => Ok(Vec::new()),
        Amount::One => Ok(vec![elements[random.below(elements.len())]]),
        Amount::Different(count) => {
            Ok(random.some(count, elements.len()).into_iter().map(|index| elements[index]).collect())
        }
        // With repetitions the size of the collection does not bound the reply, so it needs a limit.
        Amount::Any(count) => {
            let mut drawn = Vec::new();
            let mut drawn_bytes = 0;
            while drawn.len() < count {
                let element = elements[random.below(elements.len())];
                drawn_bytes += ELEMENT_BYTES + bytes(&element);
                if drawn_bytes > DRAWN_BYTES_MAX {
                    return Err(Error::TooMuchDrawn);
                }
                drawn.push(element);
            }
            Ok(drawn)
        }
    }
}

/// `HSCAN key cursor [MATCH pattern] [COUNT count]`
pub(super) fn hscan(call: &mut Call<'_>) -> Result<Plan, Error> {
    scan(call, |value| match value {
        Value::Hash(hash) => Some(fields(hash)),
        _ => None,
    })
}

pub(super) fn sscan(call: &mut Call<'_>) -> Result<Plan, Error> {
    scan(call, |value| match value {
        Value::Set(set) => Some(members(set)),
        _ => None,
    })
}

pub(super) fn zscan(call: &mut Call<'_>) -> Result<Plan, Error> {
    scan(call, |value| match value {
        Value::SortedSet(set) => Some(scored(set)),
        _ => None,
    })
}

fn fields(hash: &Hash) -> Vec<Scanned> {
    hash.iter().map(|(field, value)| (field.clone(), Some(value.clone()))).collect()
}

fn members(set: &Set) -> Vec<Scanned> {
    in_order(set).into_iter().map(|member| (member.clone(), None)).collect()
}

fn scored(set: &SortedSet) -> Vec<Scanned> {
    let text = |score: &Score| lua::number_text(score.get()).into_bytes().into();
    set.ranked().iter().map(|(score, member)| (member.clone(), Some(text(score)))).collect()
}

/// An element with its value or score, if it has one.
type Scanned = (Text, Option<Text>);

/// Returns all elements at once, whatever the cursor and the count, as Redis does with small collections.
fn scan(call: &mut Call<'_>, elements: fn(&Value) -> Option<Vec<Scanned>>) -> Result<Plan, Error> {
    let key = call.arguments.key(call.session.database)?;
    cursor(&call.arguments.take()?)?;
    let matching = options(call);

    Ok(Plan::read(move |view| {
        let scanned = match view.value(&key) {
            None => Vec::new(),
            Some(value) => {
                let elements = elements(&value).ok_or(Error::WrongKind)?;
                // Redis checks the key before the options, so their error is reported only now.
                let matching = matching.as_ref().map_err(Error::clone)?;
                let wanted = |(name, _): &Scanned| {
                    matching.as_ref().is_none_or(|pattern| glob::matches(pattern, name))
                };
                elements.into_iter().filter(wanted).collect()
            }
        };

        // Names and values alternate in one array. The cursor 0 ends the scan.
        let all = scanned.into_iter().flat_map(|(name, value)| [Some(name), value]).flatten();
        Ok::<_, Error>(Reply::Array(vec![Reply::text("0"), Reply::Array(all.map(Reply::Bulk).collect())]))
    }))
}

/// Takes the options of a scan. Returns the pattern, if there is one.
fn options(call: &mut Call<'_>) -> Result<Option<Vec<u8>>, Error> {
    let mut matching = None;
    while !call.arguments.is_empty() {
        if call.arguments.word("match") {
            matching = Some(pattern(call)?);
        } else if call.arguments.word("count") {
            // The count is only validated, because every scan returns all elements.
            if call.arguments.integer()? < 1 {
                return Err(Error::Syntax);
            }
        } else {
            return Err(Error::Syntax);
        }
    }
    Ok(matching)
}

#[cfg(test)]
mod tests {
    use domain::{Action, Alteration, Key, SetChange};

    use crate::options::Options;
    use crate::testing::Bench;

    #[test]
    fn spop_skips_members_removed_meanwhile() {
        let mut bench = Bench::new(Options::default());
        bench.say("SADD s a b c");
        let members = vec![(*b"a").into(), (*b"c").into()];
        let alteration = Alteration::Set(SetChange::Remove { members });
        // Another client removes `a` and `c` between the draw and its proposal.
        bench.model.interfere(1, Action::Alter { key: Key::new(0, *b"s"), alteration });
        assert_eq!(bench.say("SPOP s"), r"$1\r\nb\r\n");
        assert_eq!(bench.say("EXISTS s"), r":0\r\n");
    }

    #[test]
    fn spop_returns_each_member_once() {
        let mut bench = Bench::new(Options::default());
        bench.say("SADD s a b c d e f g h");
        let drawn: std::collections::BTreeSet<String> =
            (0..200).map(|_| bench.say("SRANDMEMBER s")).collect();
        let popped: std::collections::BTreeSet<String> = (0..8).map(|_| bench.say("SPOP s")).collect();
        assert_eq!((drawn.len(), &drawn), (8, &popped));
        assert_eq!(bench.say("SPOP s"), r"$-1\r\n");
    }

    #[test]
    fn repeated_draws_are_limited() {
        let mut bench = Bench::new(Options::default());
        bench.say("SADD s a");

        // 31,775 elements of 1 + 32 bytes are the most that fit the limit of 1 MiB.
        assert!(bench.say("SRANDMEMBER s -31775").starts_with(r"*31775\r\n"));
        let refused = r"-ERR the drawn elements exceed the limit of 1048576 bytes; use a smaller count\r\n";
        assert_eq!(bench.say("SRANDMEMBER s -9223372036854775807"), refused);
        bench.say("HSET h f v");
        assert_eq!(bench.say("HRANDFIELD h -31775 WITHVALUES"), refused);
    }
}
