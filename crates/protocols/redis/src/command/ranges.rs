//! Commands on parts of strings: byte ranges, bits, and `INCRBYFLOAT`.
//!
//! A command that writes runs again if the key has changed meanwhile. A write that would make the string
//! longer than 64 KiB returns an error and changes nothing.

use domain::limits::VALUE_BYTES_MAX;

use super::Call;
use crate::long_double::LongDouble;
use crate::plan::Plan;
use crate::read_modify_write::{Edit, Edited};
use crate::{Error, Reply};

pub(super) fn append(call: &mut Call<'_>) -> Result<Plan, Error> {
    let key = call.arguments.own_key(call.session.database)?;
    let suffix = call.arguments.take()?;
    Ok(Plan::Edit(Edit::string(call.name, key, move |current| {
        let value = [current.unwrap_or_default(), &suffix[..]].concat();
        check_length(value.len())?;
        let reply = Reply::count(value.len() as u64);
        Ok(Edited { write: Some(value), reply })
    })))
}

/// `SETRANGE key offset bytes`. A string that is too short is padded with zero bytes.
pub(super) fn setrange(call: &mut Call<'_>) -> Result<Plan, Error> {
    let key = call.arguments.own_key(call.session.database)?;
    let offset = call.arguments.integer()?;
    let offset = usize::try_from(offset).map_err(|_| Error::OffsetRange)?;
    let part = call.arguments.take()?;

    Ok(Plan::Edit(Edit::string(call.name, key, move |current| {
        let mut value = current.unwrap_or_default().to_vec();

        // As in Redis, empty bytes neither create the key nor pad it, whatever the offset.
        if part.is_empty() {
            return Ok(Edited { write: None, reply: Reply::count(value.len() as u64) });
        }

        let end = offset.saturating_add(part.len());
        check_length(end)?;
        value.resize(value.len().max(end), 0);
        value[offset..end].copy_from_slice(&part);
        let reply = Reply::count(value.len() as u64);
        Ok(Edited { write: Some(value), reply })
    })))
}

/// `GETRANGE key start end`. Both ends are included; negative ones count from the end.
pub(super) fn getrange(call: &mut Call<'_>) -> Result<Plan, Error> {
    let key = call.arguments.key(call.session.database)?;
    let start = call.arguments.integer()?;
    let end = call.arguments.integer()?;
    Ok(Plan::read(move |view| {
        let value = view.string(&key)?.unwrap_or_default();
        Ok(Reply::bulk(range(&value, start, end)))
    }))
}

fn range(value: &[u8], start: i64, end: i64) -> &[u8] {
    let length = value.len() as i64;
    let from_left = |place: i64| if place < 0 { length.saturating_add(place) } else { place };

    // As in Redis, two negative ends in the wrong order are empty before they are clamped to the value.
    if start < 0 && end < 0 && start > end {
        return &[];
    }

    // Also as in Redis, an end before the beginning of the value is clamped to its first byte.
    let start = from_left(start).max(0);
    let end = from_left(end).max(0).min(length - 1);
    if start > end || length == 0 { &[] } else { &value[start as usize..=end as usize] }
}

/// Number of bits in a value of the greatest length.
const BITS_MAX: i64 = VALUE_BYTES_MAX as i64 * 8;

/// Takes a bit offset. Returns the index of its byte, and its shift in that byte: Redis counts from the most
/// significant bit.
fn bit_position(call: &mut Call<'_>) -> Result<(usize, u8), Error> {
    let offset = call.arguments.integer().map_err(|_| Error::BitOffsetRange)?;
    if !(0..BITS_MAX).contains(&offset) {
        return Err(Error::BitOffsetRange);
    }
    Ok(((offset / 8) as usize, 7 - (offset % 8) as u8))
}

pub(super) fn getbit(call: &mut Call<'_>) -> Result<Plan, Error> {
    let key = call.arguments.key(call.session.database)?;
    let (byte, shift) = bit_position(call)?;
    Ok(Plan::read(move |view| {
        let value = view.string(&key)?.unwrap_or_default();
        // Bits beyond the end of the value are 0.
        let bits = value.get(byte).copied().unwrap_or_default();
        Ok(Reply::Integer(((bits >> shift) & 1).into()))
    }))
}

pub(super) fn setbit(call: &mut Call<'_>) -> Result<Plan, Error> {
    let key = call.arguments.own_key(call.session.database)?;
    let (byte, shift) = bit_position(call)?;
    let is_set = match call.arguments.integer() {
        Ok(0) => false,
        Ok(1) => true,
        _ => return Err(Error::BitRange),
    };

    Ok(Plan::Edit(Edit::string(call.name, key, move |current| {
        let current = current.unwrap_or_default();
        let mut value = current.to_vec();
        value.resize(value.len().max(byte + 1), 0);

        let mask: u8 = 1 << shift;
        let was_set = value[byte] & mask != 0;
        if is_set {
            value[byte] |= mask;
        } else {
            value[byte] &= !mask;
        }

        // A value that stays the same needs no log entry.
        let write = (value != current).then_some(value);
        Ok(Edited { write, reply: Reply::flag(was_set) })
    })))
}

/// `INCRBYFLOAT key increment`. Both numbers are parsed after the key was read, as in Redis.
pub(super) fn incrbyfloat(call: &mut Call<'_>) -> Result<Plan, Error> {
    let key = call.arguments.own_key(call.session.database)?;
    let by = call.arguments.take()?;
    Ok(Plan::Edit(Edit::string(call.name, key, move |current| {
        let read = |text: &[u8]| LongDouble::read(text).ok_or(Error::NotAFloat);
        let current = current.map_or(Ok(LongDouble::ZERO), read)?;
        let sum = current.plus(read(&by)?).ok_or(Error::FloatOverflow)?.text();
        let reply = Reply::bulk(sum.as_bytes());
        Ok(Edited { write: Some(sum.into_bytes()), reply })
    })))
}

fn check_length(bytes: usize) -> Result<(), Error> {
    if bytes > VALUE_BYTES_MAX { Err(Error::StringTooLong) } else { Ok(()) }
}
