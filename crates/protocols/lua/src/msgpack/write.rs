//! MessagePack writer of `cmsgpack.pack`.

use mlua::{MultiValue, Table, Value as LuaValue};

use crate::library::{Budget, CallError};
use crate::limits::PACKED_DEPTH_MAX;
use crate::number::to_integer;

const NIL: u8 = 0xc0;
const FALSE: u8 = 0xc2;
const TRUE: u8 = 0xc3;

pub(super) fn values(values: &MultiValue, budget: Budget) -> Result<Vec<u8>, CallError> {
    let mut writer = Writer { packed: Vec::new(), budget };
    for value in values {
        writer.value(value, 0)?;
    }
    Ok(writer.packed)
}

struct Writer<'a> {
    packed: Vec<u8>,
    budget: Budget<'a>,
}

/// Encoding of a length: in the first byte, or in one, two or four bytes after it.
struct Kind {
    first: u8,
    short_max: usize,
    /// The first byte before one byte of length, which only strings have.
    byte: Option<u8>,
    /// The first byte before two bytes of length; the next one precedes four.
    long: u8,
}

const TEXT: Kind = Kind { first: 0xa0, short_max: 31, byte: Some(0xd9), long: 0xda };
const ARRAY: Kind = Kind { first: 0x90, short_max: 15, byte: None, long: 0xdc };
const MAP: Kind = Kind { first: 0x80, short_max: 15, byte: None, long: 0xde };

impl Writer<'_> {
    /// Writes nil for a type that MessagePack lacks, and for a table below [`PACKED_DEPTH_MAX`].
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
            -32..=127 => self.packed.push(bytes[7]),
            128..=0xff => self.put(0xcc, &bytes[7..]),
            0x100..=0xffff => self.put(0xcd, &bytes[6..]),
            0x1_0000..=0xffff_ffff => self.put(0xce, &bytes[4..]),
            0x1_0000_0000.. => self.put(0xcf, &bytes),
            -0x80..-32 => self.put(0xd0, &bytes[7..]),
            -0x8000..-0x80 => self.put(0xd1, &bytes[6..]),
            -0x8000_0000..-0x8000 => self.put(0xd2, &bytes[4..]),
            ..-0x8000_0000 => self.put(0xd3, &bytes),
        }
    }

    fn length(&mut self, kind: &Kind, length: usize) {
        let bytes = (length as u32).to_be_bytes();
        if length <= kind.short_max {
            self.packed.push(kind.first | bytes[3]);
        } else if let Some(first) = kind.byte.filter(|_| length <= 0xff) {
            self.put(first, &bytes[3..]);
        } else if length <= 0xffff {
            self.put(kind.long, &bytes[2..]);
        } else {
            self.put(kind.long + 1, &bytes);
        }
    }

    fn put(&mut self, first: u8, rest: &[u8]) {
        self.packed.push(first);
        self.packed.extend_from_slice(rest);
    }

    fn table(&mut self, table: &Table, depth: usize) -> Result<(), CallError> {
        let (mut count, mut last, mut has_other_keys) = (0, 0, false);
        for pair in table.pairs::<LuaValue, LuaValue>() {
            self.budget.spend(self.packed.len())?;
            count += 1;
            match pair?.0 {
                LuaValue::Integer(place) if place > 0 => last = last.max(place),
                _ => has_other_keys = true,
            }
        }
        if !has_other_keys && usize::try_from(last) == Ok(count) {
            self.length(&ARRAY, count);
            for place in 1..=count {
                self.value(&table.raw_get(place)?, depth)?;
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
