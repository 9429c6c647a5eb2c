//! Commands that move an element from one list to another: `LMOVE`, `BLMOVE`, and their older forms
//! `RPOPLPUSH` and `BRPOPLPUSH`.
//!
//! A move is one action of the log. If the target has another type or no room, the element stays.

use domain::{Action, Answer, Key, Refusal, Side};

use super::Call;
use super::lists::timeout;
use crate::blocking::BlockingPop;
use crate::plan::Plan;
use crate::{Error, Reply};

/// The two lists of a move, each with its end.
struct Ends {
    from: Key,
    from_side: Side,
    to: Key,
    to_side: Side,
}

/// `LMOVE source target LEFT|RIGHT LEFT|RIGHT`.
pub(super) fn lmove(call: &mut Call<'_>) -> Result<Plan, Error> {
    Ok(Ends::with_sides(call)?.move_now(call))
}

/// `BLMOVE source target LEFT|RIGHT LEFT|RIGHT timeout`.
pub(super) fn blmove(call: &mut Call<'_>) -> Result<Plan, Error> {
    Ends::with_sides(call)?.move_when_filled(call)
}

pub(super) fn rpoplpush(call: &mut Call<'_>) -> Result<Plan, Error> {
    Ok(Ends::right_to_left(call)?.move_now(call))
}

pub(super) fn brpoplpush(call: &mut Call<'_>) -> Result<Plan, Error> {
    Ends::right_to_left(call)?.move_when_filled(call)
}

impl Ends {
    /// Takes the two keys and the two sides.
    fn with_sides(call: &mut Call<'_>) -> Result<Self, Error> {
        let keys = Self::right_to_left(call)?;
        Ok(Self { from_side: side(call)?, to_side: side(call)?, ..keys })
    }

    /// Takes the two keys of a move with the fixed sides of `RPOPLPUSH`.
    fn right_to_left(call: &mut Call<'_>) -> Result<Self, Error> {
        let from = call.arguments.own_key(call.session.database)?;
        let to = call.arguments.own_key(call.session.database)?;
        Ok(Self { from, from_side: Side::Right, to, to_side: Side::Left })
    }

    fn move_now(self, call: &Call<'_>) -> Plan {
        let Self { from, from_side, to, to_side } = self;
        Plan::write(call.name, Action::MoveElement { from, from_side, to, to_side }, |answer| match answer {
            Answer::Value(element) => Some(Reply::value(element.clone())),
            Answer::Refused(Refusal::TooLarge) => Some(Error::CollectionTooLarge.into()),
            _ => None,
        })
    }

    /// Takes the timeout, and returns a move that waits until the source has an element.
    fn move_when_filled(self, call: &mut Call<'_>) -> Result<Plan, Error> {
        Ok(Plan::BlockingPop(BlockingPop {
            command: call.name,
            keys: vec![self.from],
            side: self.from_side,
            target: Some((self.to, self.to_side)),
            timeout: timeout(call)?,
            client: call.session.client.clone(),
        }))
    }
}

fn side(call: &mut Call<'_>) -> Result<Side, Error> {
    if call.arguments.word("left") {
        Ok(Side::Left)
    } else if call.arguments.word("right") {
        Ok(Side::Right)
    } else {
        Err(Error::Syntax)
    }
}

#[cfg(test)]
mod tests {
    use domain::limits::{ELEMENT_BYTES, VALUE_BYTES_MAX};

    use crate::options::Options;
    use crate::testing::Bench;

    fn bench_with_full_list() -> Bench {
        let mut bench = Bench::new(Options::default());
        let longest = "x".repeat(VALUE_BYTES_MAX - ELEMENT_BYTES);
        assert_eq!(bench.say(&format!("RPUSH full {longest}")), r":1\r\n");
        bench
    }

    #[test]
    fn full_target_leaves_the_element() {
        let mut bench = bench_with_full_list();
        bench.say("RPUSH jobs a");

        for request in ["LMOVE jobs full LEFT LEFT", "BLMOVE jobs full LEFT LEFT 0"] {
            assert!(bench.say(request).starts_with("-ERR the key would exceed the limit"), "{request}");
        }
        assert_eq!(bench.say("LLEN jobs"), r":1\r\n");
    }

    #[test]
    fn full_list_can_rotate() {
        assert!(bench_with_full_list().say("RPOPLPUSH full full").starts_with('$'));
    }

    /// Each move returns an element of almost 64 KiB, and the answers of a transaction are limited to 128
    /// KiB.
    #[test]
    fn moved_elements_count_towards_exec_limit() {
        let mut bench = bench_with_full_list();
        for request in ["MULTI", "RPOPLPUSH full a", "RPOPLPUSH a b", "RPOPLPUSH b b"] {
            bench.say(request);
        }
        assert!(bench.say("EXEC").starts_with("-ERR the results of the writes"));
    }
}
