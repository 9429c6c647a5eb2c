//! prost as the generated code of [`log`](crate::log) sees it: with `LeanString` in the place of `String`.
//!
//! Nearly all texts of the storage format are names and decimals. A `LeanString` holds 16 bytes inline, so an
//! order is encoded and decoded without an allocation for each of its fields. prost has no option for the
//! type of texts, but it has one for its own path, which `build.rs` sets to this module.
//!
//! The bytes and the errors must be those of prost.

pub(crate) use prost::{DecodeError, Enumeration, Message, Oneof, UnknownEnumValue, bytes};

pub(crate) mod alloc {
    pub(crate) use prost::alloc::*;

    pub(crate) mod string {
        pub(crate) use lean_string::LeanString as String;
    }
}

pub(crate) mod encoding {
    pub(crate) use prost::encoding::*;

    /// Encoding of text fields, with the signatures that the generated code calls.
    pub(crate) mod string {
        use lean_string::LeanString;
        use prost::DecodeError;
        use prost::bytes::{Buf, BufMut};
        use prost::encoding::{
            DecodeContext, WireType, decode_varint, encode_key, encode_varint, encoded_len_varint, key_len,
        };

        pub(crate) fn encode(tag: u32, text: &LeanString, buffer: &mut impl BufMut) {
            encode_key(tag, WireType::LengthDelimited, buffer);
            encode_varint(text.len() as u64, buffer);
            buffer.put_slice(text.as_bytes());
        }

        pub(crate) fn encode_repeated(tag: u32, texts: &[LeanString], buffer: &mut impl BufMut) {
            for text in texts {
                encode(tag, text, buffer);
            }
        }

        pub(crate) fn encoded_len(tag: u32, text: &LeanString) -> usize {
            key_len(tag) + encoded_len_varint(text.len() as u64) + text.len()
        }

        pub(crate) fn encoded_len_repeated(tag: u32, texts: &[LeanString]) -> usize {
            texts.iter().map(|text| encoded_len(tag, text)).sum()
        }

        pub(crate) fn merge(
            wire_type: WireType,
            text: &mut LeanString,
            buffer: &mut impl Buf,
            ctx: DecodeContext,
        ) -> Result<(), DecodeError> {
            if wire_type == WireType::LengthDelimited
                && let Some((found, encoded_bytes)) = leading_text(buffer.chunk())
            {
                *text = found.into();
                buffer.advance(encoded_bytes);
                return Ok(());
            }

            // The text is invalid, or continues in the next chunk of the buffer. prost handles both.
            let mut found = String::new();
            prost::encoding::string::merge(wire_type, &mut found, buffer, ctx)?;
            *text = found.into();
            Ok(())
        }

        pub(crate) fn merge_repeated(
            wire_type: WireType,
            texts: &mut Vec<LeanString>,
            buffer: &mut impl Buf,
            ctx: DecodeContext,
        ) -> Result<(), DecodeError> {
            let mut text = LeanString::new();
            merge(wire_type, &mut text, buffer, ctx)?;
            texts.push(text);
            Ok(())
        }

        /// Returns the text at the start of a chunk, and the size of its encoding; `None` unless it is whole
        /// and valid.
        fn leading_text(chunk: &[u8]) -> Option<(&str, usize)> {
            let mut rest = chunk;
            let length = usize::try_from(decode_varint(&mut rest).ok()?).ok()?;
            let text = std::str::from_utf8(rest.get(..length)?).ok()?;
            Some((text, chunk.len() - rest.len() + length))
        }
    }
}

#[cfg(test)]
mod tests {
    use lean_string::LeanString;
    use proptest::prelude::*;
    use proptest::sample::Index;
    use prost::bytes::Buf;
    use prost::encoding::{DecodeContext, WireType, encode_varint, string as plain};

    use super::encoding::string as lean;

    proptest! {
        #[test]
        fn texts_are_encoded_like_strings(tag in 1_u32..5000, texts in prop::collection::vec(".{0,60}", 0..4)) {
            let lean_texts: Vec<LeanString> = texts.iter().map(LeanString::from).collect();
            let mut expected = Vec::<u8>::new();
            let mut found = Vec::<u8>::new();
            plain::encode_repeated(tag, &texts, &mut expected);
            lean::encode_repeated(tag, &lean_texts, &mut found);

            prop_assert_eq!(lean::encoded_len_repeated(tag, &lean_texts), expected.len());
            prop_assert_eq!(found, expected);
        }

        /// The length can end within a character or beyond the buffer, which has two chunks.
        #[test]
        fn texts_are_decoded_like_strings(
            length in 0_u64..40,
            content in "[a-zé]{0,40}",
            split in any::<Index>(),
            is_delimited in prop::bool::weighted(0.9),
        ) {
            let mut encoded = Vec::<u8>::new();
            encode_varint(length, &mut encoded);
            encoded.extend_from_slice(content.as_bytes());
            let (first, second) = encoded.split_at(split.index(encoded.len() + 1));
            let wire_type = if is_delimited { WireType::LengthDelimited } else { WireType::Varint };

            let mut buffer = Buf::chain(first, second);
            let mut text = String::from("replaced");
            let result = plain::merge(wire_type, &mut text, &mut buffer, DecodeContext::default());
            let expected = result.map(|()| (text, buffer.remaining()));

            let mut buffer = Buf::chain(first, second);
            let mut text = LeanString::from("replaced");
            let result = lean::merge(wire_type, &mut text, &mut buffer, DecodeContext::default());
            let found = result.map(|()| (String::from(text), buffer.remaining()));

            prop_assert_eq!(found, expected);
        }
    }
}
