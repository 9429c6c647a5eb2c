//! Moves one element between lists (`LMOVE`). The element is never lost: a move that its target refuses
//! changes nothing.

use std::sync::Arc;

use super::{Change, Keyspace};
use crate::{Alteration, Answer, Expiry, Key, ListChange, Refusal, Side, Value};

impl Keyspace {
    /// Moves an element and returns it. An absent source returns nothing, whatever the target holds.
    pub(crate) fn move_element(
        &mut self,
        change: Change,
        (from, from_side): (Key, Side),
        (to, to_side): (Key, Side),
    ) -> Result<Answer, Refusal> {
        let Some(entry) = self.entries.get(&from) else { return Ok(Answer::Value(None)) };
        let Value::List(source) = &entry.value else { return Err(Refusal::WrongKind) };
        let end = match from_side {
            Side::Left => source.elements().first(),
            Side::Right => source.elements().last(),
        };
        let Some(element) = end.cloned() else { return Ok(Answer::Value(None)) };

        let push = ListChange::Push { side: to_side, elements: vec![element.clone()], if_present: false };
        let pop = ListChange::Pop { side: from_side, count: 1 };
        if from == to {
            // One write, so that the list neither exceeds its limit nor loses its expiry between the two
            // steps.
            let (pushed, popped) = (push.event(), pop.event());
            let mut rotated = source.clone();
            Arc::make_mut(&mut rotated).change(|list| list.alter(push).and_then(|_| list.alter(pop)))?;
            self.write(change, to, Value::List(rotated), Expiry::Keep, pushed)?;
            self.events.note(&from, popped);
        } else {
            // Only the push can be refused, so it comes first.
            self.alter(change, to, Alteration::List(push))?;
            self.alter(change, from, Alteration::List(pop))?;
        }
        Ok(Answer::Value(Some(element)))
    }
}
