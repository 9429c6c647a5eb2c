//! Inputs that consist of parts: records, rows, files or answers. The first byte of a part is its kind.
//!
//! A separator divides them, so a mutation can insert or remove bytes without breaking a length.

use bytes::Buf;

const SEPARATOR: &[u8] = b"\n~~\n";

/// Kind of bytes that are copied as they are.
pub const RAW: u8 = b'r';

/// Kind of a protobuf message that gets its length as a varint, like a row of a snapshot.
pub const ROW: u8 = b'v';

/// Kind of a protobuf message that gets its length as a `u32`, like an archived entry or a history record.
pub const RECORD: u8 = b'u';

pub type Part = (u8, Vec<u8>);

/// Returns the kind and the bytes of each part that is not empty.
pub fn split(mut input: &[u8]) -> Vec<(u8, &[u8])> {
    let mut parts = Vec::new();
    while !input.is_empty() {
        // Without `memchr`, each byte would be a traced comparison.
        let end = memchr::memmem::find(input, SEPARATOR).unwrap_or(input.len());
        parts.extend(input[..end].split_first().map(|(kind, bytes)| (*kind, bytes)));
        input = input.get(end + SEPARATOR.len()..).unwrap_or_default();
    }
    parts
}

pub fn join(parts: &[(u8, impl AsRef<[u8]>)]) -> Vec<u8> {
    let parts: Vec<_> = parts.iter().map(|(kind, bytes)| [&[*kind], bytes.as_ref()].concat()).collect();
    parts.join(SEPARATOR)
}

/// Concatenates the parts, each with the length that its kind requires.
pub fn assemble(parts: &[(u8, &[u8])]) -> Vec<u8> {
    let mut out = Vec::new();
    for (kind, bytes) in parts {
        match *kind {
            ROW => prost::encoding::encode_varint(bytes.len() as u64, &mut out),
            RECORD => out.extend((bytes.len() as u32).to_le_bytes()),
            _ => {}
        }
        out.extend_from_slice(bytes);
    }
    out
}

/// Returns the rows of a valid snapshot block.
pub fn rows(mut block: &[u8]) -> Vec<Part> {
    let mut rows = Vec::new();
    while !block.is_empty() {
        let length = prost::decode_length_delimiter(&mut block).expect("a valid block");
        rows.push((ROW, block.copy_to_bytes(length).to_vec()));
    }
    rows
}

/// Takes a little-endian number from the front. Missing bytes are zero.
pub fn take_u64(bytes: &mut &[u8]) -> u64 {
    let mut number = [0; 8];
    let length = bytes.len().min(8);
    bytes.copy_to_slice(&mut number[..length]);
    u64::from_le_bytes(number)
}
