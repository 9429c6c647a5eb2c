//! Mutator that changes one field of a nested protobuf message, or one number in a text.
//!
//! libFuzzer alone rarely changes the length of a nested field without breaking the message, and rarely
//! writes 19 digits.

use libfuzzer_sys::fuzzer_mutate;
use prost::encoding::{WireType, decode_key, decode_varint, encode_key, encode_varint};

use crate::parts::{self, RECORD, ROW};

/// Bytes by which one mutation can lengthen a field.
const GROWTH_BYTES_MAX: usize = 32;

/// Numbers at which arithmetic overflows.
const EXTREMES: [u64; 6] = [0, 1, u32::MAX as u64, i64::MAX as u64, 1 << 63, u64::MAX];

/// The same as texts, with the limits of a decimal.
const EXTREME_TEXTS: [&str; 10] = [
    "0",
    "-1",
    "65535",
    "4294967295",
    "9223372036854775807",
    "-9223372036854775808",
    "18446744073709551615",
    "999999999999999999.999999999",
    "79228162514264337593543950335",
    "0.0000000000000000000000000001",
];

#[derive(Clone)]
struct Field {
    tag: u32,
    kind: WireType,
    /// Encoded value, without a length.
    value: Vec<u8>,
}

/// Mutates the first `size` bytes of `data`, and returns the new size. One in three mutations is that of
/// libFuzzer.
pub fn mutate(data: &mut [u8], size: usize, size_max: usize, seed: u32) -> usize {
    let mut random = Random(seed.into());
    let mut parts = parts::split(&data[..size]);
    if parts.is_empty() || random.below(3) == 0 {
        return fuzzer_mutate(data, size, size_max);
    }
    let at = random.below(parts.len());
    let part = match parts[at] {
        (ROW | RECORD, message) => mutate_message(message, &mut random),
        (_, text) => mutate_text(text, &mut random),
    };
    parts[at].1 = &part;
    let mutated = parts::join(&parts);
    let size = mutated.len().min(size_max);
    data[..size].copy_from_slice(&mutated[..size]);
    size
}

/// Replaces a decimal number by an extreme one, or leaves the choice to libFuzzer.
fn mutate_text(text: &[u8], random: &mut Random) -> Vec<u8> {
    let is_numeric = |byte: &u8| byte.is_ascii_digit() || *byte == b'.';
    let mut words: Vec<&[u8]> = text.chunk_by(|left, right| is_numeric(left) == is_numeric(right)).collect();
    let numbers: Vec<usize> = (0..words.len()).filter(|at| words[*at][0].is_ascii_digit()).collect();
    if numbers.is_empty() || random.below(2) == 0 {
        return mutate_bytes(text);
    }
    words[numbers[random.below(numbers.len())]] = EXTREME_TEXTS[random.below(EXTREME_TEXTS.len())].as_bytes();
    words.concat()
}

fn mutate_message(message: &[u8], random: &mut Random) -> Vec<u8> {
    let Some(mut fields) = decode(message).filter(|fields| !fields.is_empty()) else {
        return mutate_text(message, random);
    };
    let at = random.below(fields.len());
    let Field { kind, value, .. } = &mut fields[at];
    match (random.below(16), *kind) {
        (0, _) => drop(fields.remove(at)),
        (1, _) => fields.insert(at, fields[at].clone()),
        (2, _) | (_, WireType::ThirtyTwoBit) => *value = mutate_bytes(value),
        (_, WireType::LengthDelimited) => *value = mutate_message(value, random),
        (choice, kind) => {
            let number =
                if choice < 9 { EXTREMES[random.below(EXTREMES.len())] } else { random.below(40) as u64 };
            value.clear();
            match kind {
                WireType::Varint => encode_varint(number, value),
                _ => value.extend(number.to_le_bytes()),
            }
        }
    }
    encode(&fields)
}

fn mutate_bytes(bytes: &[u8]) -> Vec<u8> {
    let size_max = bytes.len() + GROWTH_BYTES_MAX;
    let mut mutated = bytes.to_vec();
    mutated.resize(size_max, 0);
    let size = fuzzer_mutate(&mut mutated, bytes.len(), size_max);
    mutated.truncate(size);
    mutated
}

/// Returns `None` if the bytes are not a message.
fn decode(mut rest: &[u8]) -> Option<Vec<Field>> {
    let mut fields = Vec::new();
    while !rest.is_empty() {
        let (tag, kind) = decode_key(&mut rest).ok()?;
        let length = match kind {
            WireType::Varint => rest.iter().position(|byte| *byte < 0x80)? + 1,
            WireType::LengthDelimited => decode_varint(&mut rest).ok()? as usize,
            WireType::SixtyFourBit => 8,
            WireType::ThirtyTwoBit => 4,
            WireType::StartGroup | WireType::EndGroup => return None,
        };
        fields.push(Field { tag, kind, value: rest.split_off(..length)?.to_vec() });
    }
    Some(fields)
}

fn encode(fields: &[Field]) -> Vec<u8> {
    let mut out = Vec::new();
    for Field { tag, kind, value } in fields {
        encode_key(*tag, *kind, &mut out);
        if *kind == WireType::LengthDelimited {
            encode_varint(value.len() as u64, &mut out);
        }
        out.extend_from_slice(value);
    }
    out
}

struct Random(u64);

impl Random {
    fn below(&mut self, end: usize) -> usize {
        self.0 = xxhash_rust::xxh3::xxh3_64(&self.0.to_le_bytes());
        (self.0 % end as u64) as usize
    }
}
