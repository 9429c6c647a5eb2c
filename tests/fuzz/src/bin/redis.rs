//! Fuzz target for the decoder of Redis requests, multibulk and inline.
//!
//! The result must not depend on how the bytes are split, and a decoded request must decode to itself when it
//! is sent again. Input: one byte of flags, [`CUTS`] lengths of pieces, then the bytes of the client.

#![cfg_attr(feature = "libfuzzer", no_main)]

// The decoder is private, and its crate links openraft and Luau. So its source files are compiled into this
// program.
#[allow(dead_code)]
#[path = "../../../../crates/protocols/redis/src/codec/decode.rs"]
mod decode;
#[path = "../../../../crates/protocols/redis/src/codec/inline.rs"]
mod inline;
#[allow(dead_code)]
#[path = "../../../../crates/protocols/redis/src/limits.rs"]
mod limits;

use bytes::Bytes;
use decode::{Allowance, Decoder, ProtocolError};

/// Number of piece lengths in an input. They are used in a cycle.
const CUTS: usize = 4;

/// Flag: the client has authenticated.
const AUTHENTICATED: u8 = 1;

/// Flag: the first `~` is repeated up to the limit of a line, which short inputs cannot reach.
const LONG_LINE: u8 = 0xf0;

fuzz::target!(seeds, run);

/// Returns whether the bytes follow the protocol.
fn run(input: &[u8]) -> bool {
    let Some((&[flags, ref cuts @ ..], bytes)) = input.split_first_chunk::<{ 1 + CUTS }>() else {
        return false;
    };
    let allowance = Allowance::new(flags & AUTHENTICATED != 0);
    let mut bytes = bytes.to_vec();
    if flags & LONG_LINE == LONG_LINE
        && let Some(at) = bytes.iter().position(|byte| *byte == b'~')
    {
        bytes.splice(at..at, vec![b'~'; limits::INLINE_BYTES_MAX - 16]);
    }

    let whole = decode([&bytes[..]], allowance);
    assert_eq!(decode(pieces(&bytes, cuts), allowance), whole, "the result depends on the pieces");
    for request in whole.0.into_iter().filter(|request| request.len() <= limits::ARGUMENTS_MAX) {
        assert!(!request.is_empty(), "empty requests are skipped");
        assert_eq!(decode([&multibulk(&request)[..]], Allowance::new(true)), (vec![request], None));
    }
    whole.1.is_none()
}

/// Returns the requests, and the error that closes the connection.
fn decode<'a>(
    pieces: impl IntoIterator<Item = &'a [u8]>,
    allowance: Allowance,
) -> (Vec<Vec<Bytes>>, Option<ProtocolError>) {
    let mut decoder = Decoder::default();
    let mut requests = Vec::new();
    for piece in pieces {
        decoder.take(piece);
        loop {
            match decoder.next(allowance) {
                Ok(Some(request)) => requests.push(request),
                Ok(None) => break,
                Err(error) => return (requests, Some(error)),
            }
        }
        assert_eq!(decoder.consumed() + decoder.waiting() as u64, decoder.received());
    }
    (requests, None)
}

fn pieces<'a>(mut rest: &'a [u8], cuts: &[u8]) -> impl Iterator<Item = &'a [u8]> {
    cuts.iter().cycle().map_while(move |cut| {
        let length = (usize::from(*cut) + 1).min(rest.len());
        rest.split_off(..length).filter(|piece| !piece.is_empty())
    })
}

fn multibulk(request: &[Bytes]) -> Vec<u8> {
    let mut bytes = format!("*{}\r\n", request.len()).into_bytes();
    for argument in request {
        bytes.extend_from_slice(format!("${}\r\n", argument.len()).as_bytes());
        bytes.extend_from_slice(argument);
        bytes.extend_from_slice(b"\r\n");
    }
    bytes
}

fn seeds() -> Vec<Vec<u8>> {
    let requests: [&[u8]; 4] = [
        b"*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$4\r\na\r\nb\r\n*1\r\n$4\r\nPING\r\n",
        b"*0\r\n*-1\r\n*1\r\n$0\r\n\r\n",
        b"SET \"a b\\x41\\n\" 'c\\'d'\r\nPING ~\n\r\n",
        b"*10\r\n$16384\r\n",
    ];
    let seed = |flags| requests.map(|request| [&[flags, 0, 2, 6, 200], request].concat());
    [0, AUTHENTICATED, AUTHENTICATED | LONG_LINE].into_iter().flat_map(seed).collect()
}
