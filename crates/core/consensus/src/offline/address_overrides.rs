//! New addresses of members that moved while no leader could be found. An operator sets them at each stopped
//! node.
//!
//! `tenure member update --config` stores them, and the node reads them at every start. The first leader
//! writes them to the log. Until then they override the addresses in the log. If the file cannot be read, the
//! node does not start. A malformed line is ignored.

use std::collections::BTreeMap;

use domain::NodeId;
use store::{Disk, Error, Note};

use crate::types::Contact;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct AddressOverrides {
    /// Index of the membership that the addresses correct. A later membership needs no correction.
    pub(crate) index: u64,
    pub(crate) contacts: BTreeMap<NodeId, Contact>,
}

impl AddressOverrides {
    /// Reads the file: the index in the first line, then one member a line, with tabs between its fields. A
    /// missing file means no overrides.
    pub(crate) fn read(disk: &dyn Disk) -> Result<Self, Error> {
        let text = Note::Moved.read(disk)?.unwrap_or_default();
        let mut lines = text.lines();
        let index = lines.next().and_then(|index| index.parse().ok()).unwrap_or_default();
        Ok(Self { index, contacts: lines.filter_map(parse_line).collect() })
    }

    pub(crate) fn write(&self, disk: &dyn Disk) -> Result<(), Error> {
        let line = |(id, contact): (&NodeId, &Contact)| {
            let Contact { name, peer, api, redis, sentinel, http } = contact;
            format!("{id}\t{peer}\t{api}\t{redis}\t{sentinel}\t{http}\t{name}\n")
        };
        let lines: String = self.contacts.iter().map(line).collect();
        Note::Moved.write(disk, &format!("{}\n{lines}", self.index))
    }
}

fn parse_line(line: &str) -> Option<(NodeId, Contact)> {
    let mut fields = line.split('\t').map(str::to_owned);
    let id = NodeId(fields.next()?.parse().ok()?);

    // The fields are read in the order in which they stand here, which is that of the file.
    let contact = Contact {
        peer: fields.next()?,
        api: fields.next()?,
        redis: fields.next()?,
        sentinel: fields.next()?,
        http: fields.next()?,
        name: fields.next()?,
    };
    Some((id, contact))
}

#[cfg(test)]
mod tests {
    use store::FaultyDisk;

    use super::*;

    #[test]
    fn stored_addresses_are_read_back() {
        let disk = FaultyDisk::new(1).mount();
        assert_eq!(AddressOverrides::read(&*disk).unwrap(), AddressOverrides::default());

        let text = |text: &str| text.to_owned();
        let contact = Contact {
            name: text("a b"),
            peer: text("h:1"),
            api: text("h:2"),
            http: text("h:3"),
            ..Contact::default()
        };
        let contacts = [(NodeId(2), contact.clone()), (NodeId(7), contact)].into();
        let moved = AddressOverrides { index: 5, contacts };
        moved.write(&*disk).unwrap();
        assert_eq!(AddressOverrides::read(&*disk).unwrap(), moved);
    }
}
