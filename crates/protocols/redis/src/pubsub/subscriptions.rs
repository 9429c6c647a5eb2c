//! Subscriptions of one connection, as of its latest planned request.
//!
//! They change while a request is planned. They are ahead of the [`hub`](super::hub), which changes when the
//! requests are executed, in their order. So each request is answered in view of the requests before it.
//! Above [`SUBSCRIPTIONS_MAX`] the client gets an error, and none of the requested names is added.

use std::collections::BTreeSet;

use super::{Family, Name};
use crate::limits::SUBSCRIPTIONS_MAX;
use crate::{Error, Reply};

/// Memory of a subscription besides its name, here and in the hub.
const SUBSCRIPTION_BYTES: usize = 256;

#[derive(Clone, Debug, Default)]
pub(crate) struct Subscriptions {
    names: [BTreeSet<Name>; Family::ALL.len()],
    bytes: usize,
}

impl Subscriptions {
    pub(crate) fn bytes(&self) -> usize {
        self.bytes
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.names.iter().all(BTreeSet::is_empty)
    }

    pub(crate) fn len(&self, family: Family) -> usize {
        self.names[family as usize].len()
    }

    /// Adds all names, or none if that exceeds the limit. Returns one acknowledgement for each.
    pub(crate) fn add(&mut self, family: Family, names: &[Name]) -> Result<Reply, Error> {
        let new: BTreeSet<&Name> =
            names.iter().filter(|name| !self.names[family as usize].contains(*name)).collect();
        if self.names.iter().map(BTreeSet::len).sum::<usize>() + new.len() > SUBSCRIPTIONS_MAX {
            return Err(Error::TooManySubscriptions);
        }

        // Each acknowledgement has the number of subscriptions after its own name was added.
        let mut replies = Vec::with_capacity(names.len());
        for name in names {
            if self.names[family as usize].insert(name.clone()) {
                self.bytes += SUBSCRIPTION_BYTES + name.len();
            }
            replies.push(self.acknowledgement(family.subscribe(), family, Some(name)));
        }
        Ok(Reply::Several(replies))
    }

    /// Removes these names, or all if `names` is empty. Returns one acknowledgement for each, and at least
    /// one.
    pub(crate) fn remove(&mut self, family: Family, names: &[Name]) -> (Vec<Name>, Reply) {
        let names: Vec<Name> = if names.is_empty() {
            self.names[family as usize].iter().cloned().collect()
        } else {
            names.to_vec()
        };

        let mut replies = Vec::with_capacity(names.len());
        for name in &names {
            if self.names[family as usize].remove(name) {
                self.bytes -= SUBSCRIPTION_BYTES + name.len();
            }
            replies.push(self.acknowledgement(family.unsubscribe(), family, Some(name)));
        }

        // As in Redis, a client without subscriptions gets one acknowledgement with a null name.
        if replies.is_empty() {
            replies.push(self.acknowledgement(family.unsubscribe(), family, None));
        }
        (names, Reply::Several(replies))
    }

    /// Returns `[word, name, number of subscriptions]`. As in Redis, channels and patterns are counted
    /// together, and shard channels apart.
    fn acknowledgement(&self, word: &'static str, family: Family, name: Option<&Name>) -> Reply {
        let count = match family {
            Family::Shards => self.len(family),
            Family::Channels | Family::Patterns => self.len(Family::Channels) + self.len(Family::Patterns),
        };
        Reply::Push(vec![Reply::text(word), Reply::value(name.cloned()), Reply::count(count as u64)])
    }
}
