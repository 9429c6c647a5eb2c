//! Lets serde read the words of a closed list, the variants of an enum, in upper or lower case.

use std::marker::PhantomData;

use serde::de::{Deserializer, Error, IntoDeserializer, Visitor};

/// Implements `Deserialize` for enums without fields, ignoring case. With `and Serialize` it implements that,
/// too. Each enum derives these traits with `#[serde(remote = "Self")]`, which turns them into plain
/// functions.
#[macro_export]
macro_rules! any_case {
    ($($list:ident),+) => {$(
        impl<'de> serde::Deserialize<'de> for $list {
            fn deserialize<D: serde::Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
                let word = <String as serde::Deserialize>::deserialize(from)?;
                $list::deserialize($crate::closed_list::Word::from(&*word))
            }
        }
    )+};
    ($($list:ident),+ and Serialize) => {$(
        $crate::any_case!($list);

        impl serde::Serialize for $list {
            fn serialize<S: serde::Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
                $list::serialize(self, to)
            }
        }
    )+};
}

/// A deserializer of one word. It selects the variant of an enum whose name equals the word, ignoring case.
pub struct Word<'a, E>(&'a str, PhantomData<E>);

impl<'a, E> From<&'a str> for Word<'a, E> {
    fn from(word: &'a str) -> Self {
        Self(word, PhantomData)
    }
}

impl<'de, E: Error> Deserializer<'de> for Word<'_, E> {
    type Error = E;

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, E> {
        visitor.visit_str(self.0)
    }

    fn deserialize_enum<V: Visitor<'de>>(
        self,
        _: &'static str,
        variants: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, E> {
        let variant = variants.iter().copied().find(|variant| variant.eq_ignore_ascii_case(self.0));

        // An unknown word is passed on as it is, so that serde's error quotes it and lists the variants.
        visitor.visit_enum(variant.unwrap_or(self.0).into_deserializer())
    }

    serde::forward_to_deserialize_any! {
        bool i8 i16 i32 i64 u8 u16 u32 u64 f32 f64 char str string bytes byte_buf option unit unit_struct newtype_struct seq tuple
        tuple_struct map struct identifier ignored_any
    }
}

#[cfg(test)]
mod tests {
    #[derive(Debug, PartialEq, serde::Serialize, serde::Deserialize)]
    #[serde(remote = "Self", rename_all = "kebab-case")]
    enum Mode {
        ReduceOnly,
    }

    any_case!(Mode and Serialize);

    #[test]
    fn word_is_read_in_any_case() {
        assert_eq!(serde_json::from_str::<Mode>(r#""Reduce-ONLY""#).unwrap(), Mode::ReduceOnly);
        assert_eq!(serde_json::to_string(&Mode::ReduceOnly).unwrap(), r#""reduce-only""#);
        let unknown = serde_json::from_str::<Mode>(r#""Halted""#).unwrap_err().to_string();
        assert!(unknown.contains("`Halted`") && unknown.contains("`reduce-only`"), "{unknown}");
    }
}
