//! Node identity: a small text file in the data directory that names the node and its cluster, protected by a
//! checksum.
//!
//! `consensus` reads it at every start. It is written once, and only the recovery of a cluster replaces it. A
//! damaged file, or one of another node, is refused, and the node does not start: it must never vote under a
//! wrong id.

use crate::disk::{Disk, OpenMode, publish, read_all};
use crate::error::{Error, IoErrorContext, REMEDY_REJOIN};
use crc32c::crc32c;
use std::fmt;
use std::io;
use std::iter::Skip;
use std::str::{FromStr, Lines};

const FILE: &str = "IDENTITY";
const TEMPORARY: &str = "IDENTITY.tmp";
const TITLE: &str = "tenure node identity";

/// Version of the data directory format that this binary reads and writes.
pub const FORMAT_VERSION: u32 = 1;

/// Identity of the node that a data directory belongs to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Identity {
    /// Id of the node. It is never reused for another node.
    pub node_id: u64,
    pub cluster_id: [u8; 16],
    /// Random number that is drawn when the directory is created. It distinguishes two directories with the
    /// same node id.
    pub incarnation: [u8; 16],
}

impl Identity {
    /// Reads the identity, or returns `None` for a new directory. Also syncs the directory: the start relies
    /// on the file, and the process that renamed it may have died before its sync.
    pub fn open(disk: &dyn Disk) -> Result<Option<Identity>, Error> {
        let Some(found) = read(disk)? else { return Ok(None) };
        disk.sync_dir("").context(|| format!("syncing the directory of {}", disk.locate(FILE)))?;
        Ok(Some(found))
    }

    /// Reads the identity of a directory that a node may be using, and changes nothing.
    pub fn read(disk: &dyn Disk) -> Result<Option<Identity>, Error> {
        read(disk)
    }

    /// Writes the identity of a new directory durably. Writes it again if the node and the cluster are the
    /// same, because an earlier attempt can have failed after the file had its name. Fails if the directory
    /// belongs to another node or cluster.
    pub fn create(&self, disk: &dyn Disk) -> Result<(), Error> {
        let located = disk.locate(FILE);
        if let Some(found) = read(disk)?
            && (found.node_id, found.cluster_id) != (self.node_id, self.cluster_id)
        {
            let why = format!("it belongs to node {} of cluster {}", found.node_id, Hex(found.cluster_id));
            return Err(Error::Foreign { file: located, why });
        }
        self.replace(disk)
    }

    /// Replaces the identity durably, whatever it was before. Only the recovery of a cluster does this,
    /// because it gets a new id.
    pub fn replace(&self, disk: &dyn Disk) -> Result<(), Error> {
        let what = || format!("writing {}", disk.locate(FILE));
        let file = disk.open(TEMPORARY, OpenMode::Truncate).context(what)?;
        file.write_at(self.to_text().as_bytes(), 0).context(what)?;
        file.sync().context(what)?;
        publish(disk, "", TEMPORARY, FILE)
    }

    fn to_text(self) -> String {
        let text = format!(
            "{TITLE}\nformat {FORMAT_VERSION}\nnode {}\ncluster {}\nincarnation {}\n",
            self.node_id,
            Hex(self.cluster_id),
            Hex(self.incarnation)
        );
        format!("{text}crc {:08x}\n", crc32c(text.as_bytes()))
    }
}

fn read(disk: &dyn Disk) -> Result<Option<Identity>, Error> {
    let located = disk.locate(FILE);
    let file = match disk.open(FILE, OpenMode::Existing) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        file => file.context(|| format!("opening {located}"))?,
    };
    let bytes = read_all(&*file).context(|| format!("reading {located}"))?;
    parse(&bytes).map(Some).map_err(|(offset, fault)| match fault {
        Fault::Foreign(why) => Error::Foreign { file: located, why },
        Fault::Damaged(why) => Error::Corrupt { file: located, offset, why, remedy: REMEDY_REJOIN },
    })
}

enum Fault {
    Foreign(String),
    Damaged(String),
}

/// Parses the file, or returns the offset and the kind of the fault.
fn parse(bytes: &[u8]) -> Result<Identity, (u64, Fault)> {
    let damaged = |offset: usize, why: &str| (offset as u64, Fault::Damaged(why.to_owned()));
    if !bytes.starts_with(TITLE.as_bytes()) {
        return Err((0, Fault::Foreign("it is not the identity file of a node".to_owned())));
    }

    // The last line has the checksum of all lines before it.
    let text = std::str::from_utf8(bytes).map_err(|error| damaged(error.valid_up_to(), "it is not UTF-8"))?;
    let crc_at = text.rfind("crc ").ok_or_else(|| damaged(bytes.len(), "it has no checksum"))?;
    let (body, crc) = text.split_at(crc_at);
    if crc != format!("crc {:08x}\n", crc32c(body.as_bytes())) {
        return Err(damaged(crc_at, "checksum mismatch"));
    }

    // The format comes first after the title, because another one can have other lines.
    let mut lines = body.lines().skip(1);
    let format: u32 = field(&mut lines, "format").ok_or_else(|| damaged(0, "it has no format"))?;
    if format != FORMAT_VERSION {
        let why = format!(
            "its format is {format}, and this binary reads {FORMAT_VERSION}: use the binary that wrote it"
        );
        return Err((0, Fault::Foreign(why)));
    }

    parse_ids(&mut lines).ok_or_else(|| damaged(0, "a line is missing or malformed"))
}

/// Parses the lines after the format.
fn parse_ids(lines: &mut Skip<Lines<'_>>) -> Option<Identity> {
    Some(Identity {
        node_id: field(lines, "node")?,
        cluster_id: field::<Hex>(lines, "cluster")?.0,
        incarnation: field::<Hex>(lines, "incarnation")?.0,
    })
}

/// Parses the next line as `<name> <value>`.
fn field<T: FromStr>(lines: &mut Skip<Lines<'_>>, name: &str) -> Option<T> {
    lines.next()?.strip_prefix(name)?.strip_prefix(' ')?.parse().ok()
}

/// Sixteen bytes, written as 32 hexadecimal digits.
struct Hex([u8; 16]);

impl fmt::Display for Hex {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{:032x}", u128::from_be_bytes(self.0))
    }
}

impl FromStr for Hex {
    type Err = ();

    fn from_str(text: &str) -> Result<Self, ()> {
        // `from_str_radix` alone would also accept fewer digits and a leading `+`.
        let is_hex = text.len() == 32 && text.bytes().all(|digit| digit.is_ascii_hexdigit());
        let number = u128::from_str_radix(text, 16).map_err(drop)?;
        if is_hex { Ok(Hex(number.to_be_bytes())) } else { Err(()) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::faulty_disk::FaultyDisk;

    const ALICE: Identity = Identity { node_id: 3, cluster_id: [7; 16], incarnation: [0xab; 16] };

    #[test]
    fn identity_is_written_once() {
        let disk = FaultyDisk::new(1).mount();
        assert_eq!(Identity::open(&*disk).unwrap(), None);
        ALICE.create(&*disk).unwrap();
        assert_eq!(Identity::open(&*disk).unwrap(), Some(ALICE));
        for other in [Identity { node_id: 4, ..ALICE }, Identity { cluster_id: [8; 16], ..ALICE }] {
            let refused = other.create(&*disk).unwrap_err();
            assert!(matches!(refused, Error::Foreign { .. }), "{refused}");
        }
        assert_eq!(Identity::open(&*disk).unwrap(), Some(ALICE));
    }

    #[test]
    fn failed_create_can_be_repeated() {
        for seed in 0..8 {
            let disk = named_but_not_durably(seed);
            let again = Identity { incarnation: [0xcd; 16], ..ALICE };
            again.create(&*disk.mount()).unwrap();
            disk.crash();
            assert_eq!(Identity::open(&*disk.mount()).unwrap(), Some(again), "seed {seed}");
        }
    }

    #[test]
    fn opened_identity_survives_power_loss() {
        for seed in 0..8 {
            let disk = named_but_not_durably(seed);
            disk.kill();
            assert_eq!(Identity::open(&*disk.mount()).unwrap(), Some(ALICE));
            disk.crash();
            assert_eq!(Identity::open(&*disk.mount()).unwrap(), Some(ALICE), "seed {seed}");
        }
    }

    /// Returns a disk on which the sync of the file succeeded and that of its directory failed.
    fn named_but_not_durably(seed: u64) -> FaultyDisk {
        let disk = FaultyDisk::new(seed);
        disk.fail_sync_in(1);
        ALICE.create(&*disk.mount()).unwrap_err();
        disk
    }

    #[test]
    fn flipped_bit_is_refused() {
        let disk = FaultyDisk::new(1);
        ALICE.create(&*disk.mount()).unwrap();
        for bit in 0..ALICE.to_text().len() as u64 * 8 {
            disk.flip_bit(FILE, bit);
            let refused = Identity::open(&*disk.mount()).unwrap_err();
            assert!(matches!(refused, Error::Corrupt { .. } | Error::Foreign { .. }), "bit {bit}");
            disk.flip_bit(FILE, bit);
        }
    }

    #[test]
    fn newer_format_is_refused() {
        let disk = FaultyDisk::new(1);
        let newer = ALICE.to_text().replace("format 1", "format 2");
        let body = &newer[..newer.rfind("crc").unwrap()];
        disk.overwrite(FILE, format!("{body}crc {:08x}\n", crc32c(body.as_bytes())).as_bytes());

        let refused = Identity::open(&*disk.mount()).unwrap_err().to_string();
        assert!(refused.contains("format is 2"), "{refused}");
    }

    #[test]
    fn crash_leaves_no_partial_identity() {
        for point in 0..8 {
            let disk = FaultyDisk::new(point);
            disk.lose_power_in(point);
            let created = ALICE.create(&*disk.mount()).is_ok();
            disk.crash();
            let found = Identity::open(&*disk.mount()).unwrap();
            assert!(found == Some(ALICE) || (found.is_none() && !created), "point {point}");
        }
    }
}
