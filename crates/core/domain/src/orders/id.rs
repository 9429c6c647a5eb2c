//! Names of an order: its id in this cluster, and its client order id at the venue.
//!
//! An order is found by its client order id after a lost answer, so that id must never be used twice. It
//! contains the serial under which the order was recorded, and the epoch, which changes when a cluster is
//! restored from a backup. A venue can report an order with any other text as its client order id; the
//! venue's own id names that order.

use std::fmt;

use crate::{Epoch, Serial};

/// Id of an order: the serial under which it was recorded.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct OrderId(pub Serial);

impl fmt::Display for OrderId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// Cluster tag: four characters `[a-z0-9]` that distinguish the orders of one cluster from those of any other
/// at the same venue.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Tag([u8; 4]);

/// Digits of base 36.
const DIGITS: &[u8; 36] = b"0123456789abcdefghijklmnopqrstuvwxyz";
const EPOCH_DIGITS: usize = 2;
const SERIAL_DIGITS: usize = 9;

impl Tag {
    /// Derives a tag from a random number, such as the cluster's id.
    pub fn of(random: u128) -> Self {
        let mut tag = [0; 4];
        write_base36(&mut tag, (random % 36_u128.pow(4)) as u64);
        Self(tag)
    }

    /// Parses a tag. Returns `None` for anything but four characters `[a-z0-9]`.
    pub fn parse(text: &str) -> Option<Self> {
        let tag: [u8; 4] = text.as_bytes().try_into().ok()?;
        tag.iter().all(|digit| DIGITS.contains(digit)).then_some(Self(tag))
    }

    pub fn as_str(&self) -> &str {
        std::str::from_utf8(&self.0).expect("its characters are ASCII")
    }
}

impl fmt::Display for Tag {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

impl fmt::Debug for Tag {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

/// Client order id, the name of an order at its venue: `q`, the cluster's tag, two digits of epoch and nine
/// of serial in base 36. Every venue accepts these sixteen characters. The id exists only once the intent is
/// committed, and is never used twice.
///
/// Example: `qtag001000000010` is order 36 of epoch 1 in the cluster with the tag `tag0`.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct ClientOrderId {
    pub tag: Tag,
    pub epoch: Epoch,
    pub order: OrderId,
}

impl ClientOrderId {
    /// Parses the id of any cluster. Returns `None` for a text that no cluster writes.
    pub fn parse(text: &str) -> Option<Self> {
        // The splits below would panic in a shorter text, or within a character.
        if !text.is_ascii() || text.len() != 16 {
            return None;
        }

        let digits = text.strip_prefix('q')?;
        let (tag, numbers) = digits.split_at(4);
        let (epoch, serial) = numbers.split_at(EPOCH_DIGITS);

        let epoch_number = u16::try_from(parse_base36(epoch)?).ok()?;
        let epoch = Epoch::new(epoch_number)?;
        let tag = Tag::parse(tag)?;
        let order = OrderId(Serial(parse_base36(serial)?));
        Some(Self { tag, epoch, order })
    }
}

impl fmt::Display for ClientOrderId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut epoch = [0; EPOCH_DIGITS];
        let mut serial = [0; SERIAL_DIGITS];
        write_base36(&mut epoch, self.epoch.get().into());
        write_base36(&mut serial, self.order.0.0);

        let text = |digits| std::str::from_utf8(digits).expect("its characters are ASCII");
        write!(f, "q{}{}{}", self.tag, text(&epoch), text(&serial))
    }
}

impl fmt::Debug for ClientOrderId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

/// Fills `digits` with a number in base 36, with leading zeros.
///
/// # Panics
/// If the number does not fit: a truncated id could name another order.
fn write_base36(digits: &mut [u8], mut number: u64) {
    for digit in digits.iter_mut().rev() {
        *digit = DIGITS[(number % 36) as usize];
        number /= 36;
    }
    assert_eq!(number, 0, "a serial has 44 bits, an epoch nine");
}

/// Parses at most nine digits in base 36. Returns `None` for any character but `[a-z0-9]`.
fn parse_base36(digits: &str) -> Option<u64> {
    let mut number = 0;
    for character in digits.bytes() {
        let value = DIGITS.iter().position(|digit| *digit == character)?;
        number = number * 36 + value as u64;
    }
    Some(number)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn client_order_id_round_trips() {
        // A serial has 44 bits and an epoch nine, so the last row is the greatest id.
        let greatest = Serial((1 << 44) - 1);
        for (epoch, serial, text) in [
            (0, Serial(0), "qtag000000000000"),
            (1, Serial(36), "qtag001000000010"),
            (511, greatest, "qtag0e768hqlcqv3"),
        ] {
            let id = ClientOrderId {
                tag: Tag::parse("tag0").unwrap(),
                epoch: Epoch::new(epoch).unwrap(),
                order: OrderId(serial),
            };
            assert_eq!(id.to_string(), text);
            assert_eq!(ClientOrderId::parse(text), Some(id));
        }
    }

    #[test]
    fn foreign_text_is_no_client_order_id() {
        // Too short twice, an id of another program, a tag in upper case, too great an epoch, and another
        // prefix.
        for foreign in
            ["", "q", "web_1234567890ab", "qTAG001000000010", "qtag0zz000000010", "xtag001000000010"]
        {
            assert_eq!(ClientOrderId::parse(foreign), None, "{foreign}");
        }
    }

    #[test]
    fn tag_has_four_characters() {
        assert_eq!(Tag::of(0).as_str(), "0000");
        assert_eq!(Tag::of(u128::MAX).as_str().len(), 4);
        assert_eq!(Tag::parse("abc"), None);
        assert_eq!(Tag::parse("abcD"), None);
    }
}
