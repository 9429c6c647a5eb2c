//! MessagePack writer of `cmsgpack.pack`.

use mlua::{MultiValue, Table, Value as LuaValue};

use crate::library::{Budget, CallError};
use crate::limits::PACKED_DEPTH_MAX;
use crate::number::to_integer;

const NIL: u8 = 0xc0;
const FALSE: u8 = 0xc2;
const TRUE: u8 = 0xc3;

/// Encodes the values one after the other, without an array around them.
pub(super) fn values(values: &MultiValue, budget: Budget) -> Result<Vec<u8>, CallError> {
    let mut writer = Writer { packed: Vec::new(), budget };
    for value in values {
        writer.value(value, 0)?;
    }
    Ok(writer.packed)
}

struct Writer<'a> {
    packed: Vec<u8>,
    /// Applies the run's time limit to the loops here, and the memory limit to `packed`.
    budget: Budget<'a>,
}

/// Markers of a type that has a length. A *marker* is the first byte of a value. A short length is a part of
/// it, and a longer one follows it in one, two or four bytes.
struct Markers {
    /// Marker whose low bits hold a length of at most `short_max`.
    short: u8,
    short_max: usize,
    /// Marker before a length of one byte. Only strings have one.
    one_byte: Option<u8>,
    /// Marker before a length of two bytes. That before four bytes is one greater.
    two_bytes: u8,
}

const TEXT: Markers = Markers { short: 0xa0, short_max: 31, one_byte: Some(0xd9), two_bytes: 0xda };
const ARRAY: Markers = Markers { short: 0x90, short_max: 15, one_byte: None, two_bytes: 0xdc };
const MAP: Markers = Markers { short: 0x80, short_max: 15, one_byte: None, two_bytes: 0xde };

impl Writer<'_> {
    /// Writes a value that lies inside `depth` tables. Writes nil for a type that MessagePack lacks, and for
    /// a table that is nested deeper than [`PACKED_DEPTH_MAX`].
    fn value(&mut self, value: &LuaValue, depth: usize) -> Result<(), CallError> {
        self.budget.spend(self.packed.len())?;
        match value {
            LuaValue::Boolean(flag) => self.packed.push(if *flag { TRUE } else { FALSE }),
            LuaValue::Integer(integer) => self.integer(*integer),
            LuaValue::Number(number) => self.number(*number),
            LuaValue::String(text) => {
                let text = text.as_bytes();
                self.length(&TEXT, text.len());
                self.packed.extend_from_slice(&text);
            }
            LuaValue::Table(table) if depth < PACKED_DEPTH_MAX => self.table(table, depth + 1)?,
            _ => self.packed.push(NIL),
        }
        Ok(())
    }

    /// Writes a number in the first form that loses nothing: an integer, a float of 32 bits (0xca), or one of
    /// 64 (0xcb).
    fn number(&mut self, number: f64) {
        let integer = to_integer(number);
        let single = number as f32;
        if integer as f64 == number {
            self.integer(integer);
        } else if f64::from(single) == number {
            self.put(0xca, &single.to_be_bytes());
        } else {
            self.put(0xcb, &number.to_be_bytes());
        }
    }

    /// Writes an integer in the shortest encoding, unsigned unless it is negative.
    fn integer(&mut self, integer: i64) {
        let bytes = integer.to_be_bytes();
        match integer {
            // A small integer is its own marker.
            -32..=127 => self.packed.push(bytes[7]),
            // Unsigned integers of 1, 2, 4 and 8 bytes.
            128..=0xff => self.put(0xcc, &bytes[7..]),
            0x100..=0xffff => self.put(0xcd, &bytes[6..]),
            0x1_0000..=0xffff_ffff => self.put(0xce, &bytes[4..]),
            0x1_0000_0000.. => self.put(0xcf, &bytes),
            // Signed integers of 1, 2, 4 and 8 bytes.
            -0x80..-32 => self.put(0xd0, &bytes[7..]),
            -0x8000..-0x80 => self.put(0xd1, &bytes[6..]),
            -0x8000_0000..-0x8000 => self.put(0xd2, &bytes[4..]),
            ..-0x8000_0000 => self.put(0xd3, &bytes),
        }
    }

    /// Writes the marker and the length of a string, an array or a map, in the shortest form.
    fn length(&mut self, markers: &Markers, length: usize) {
        let bytes = (length as u32).to_be_bytes();
        if length <= markers.short_max {
            self.packed.push(markers.short | bytes[3]);
        } else if let Some(marker) = markers.one_byte.filter(|_| length <= 0xff) {
            self.put(marker, &bytes[3..]);
        } else if length <= 0xffff {
            self.put(markers.two_bytes, &bytes[2..]);
        } else {
            self.put(markers.two_bytes + 1, &bytes);
        }
    }

    fn put(&mut self, marker: u8, rest: &[u8]) {
        self.packed.push(marker);
        self.packed.extend_from_slice(rest);
    }

    /// Writes a table as an array if its keys are exactly 1 to n, and otherwise as a map.
    fn table(&mut self, table: &Table, depth: usize) -> Result<(), CallError> {
        let mut count = 0;
        let mut index_max = 0;
        let mut has_other_keys = false;
        for pair in table.pairs::<LuaValue, LuaValue>() {
            self.budget.spend(self.packed.len())?;
            count += 1;
            match pair?.0 {
                LuaValue::Integer(index) if index > 0 => index_max = index_max.max(index),
                _ => has_other_keys = true,
            }
        }

        // Keys are distinct, so there is no hole if the greatest index equals their number.
        if !has_other_keys && usize::try_from(index_max) == Ok(count) {
            self.length(&ARRAY, count);
            for index in 1..=count {
                self.value(&table.raw_get(index)?, depth)?;
            }
            return Ok(());
        }

        self.length(&MAP, count);
        for pair in table.pairs::<LuaValue, LuaValue>() {
            let (key, value) = pair?;
            self.value(&key, depth)?;
            self.value(&value, depth)?;
        }
        Ok(())
    }
}
