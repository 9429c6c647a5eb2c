//! Values of a desk file that are parsed more strictly than serde would: maps without duplicate names, and
//! decimals in quotes.

use std::collections::BTreeMap;
use std::fmt;
use std::marker::PhantomData;

use serde::de::{Error, MapAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize};
use utoipa::ToSchema;

/// Records by name. Rejects a duplicate name, which a plain map would accept.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(transparent)]
pub(crate) struct RecordsByName<T>(BTreeMap<String, T>);

/// A decimal as a string, so that it is never parsed as binary floating point.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, ToSchema)]
#[serde(transparent)]
#[schema(as = Decimal)]
pub(crate) struct Number(pub(crate) String);

impl<T> Default for RecordsByName<T> {
    fn default() -> Self {
        Self(BTreeMap::new())
    }
}

impl<T> RecordsByName<T> {
    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (&String, &T)> {
        self.0.iter()
    }

    /// Returns a list of gRPC messages, sorted by name. `record` makes one from a name and its record.
    pub(crate) fn into_wire<W>(self, record: impl Fn(String, T) -> W) -> Vec<W> {
        self.0.into_iter().map(|(name, value)| record(name, value)).collect()
    }

    /// Collects a list of gRPC messages. `record` splits one into its name and its record.
    pub(crate) fn from_wire<W>(records: Vec<W>, record: impl Fn(W) -> (String, T)) -> Self {
        Self(records.into_iter().map(record).collect())
    }
}

impl<'de, T: Deserialize<'de>> Deserialize<'de> for RecordsByName<T> {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        struct Records<T>(PhantomData<T>);

        impl<'de, T: Deserialize<'de>> Visitor<'de> for Records<T> {
            type Value = RecordsByName<T>;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("a map of names to records")
            }

            fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<RecordsByName<T>, A::Error> {
                let mut records = BTreeMap::new();
                while let Some((name, record)) = map.next_entry::<String, T>()? {
                    if records.contains_key(&name) {
                        return Err(A::Error::custom(format!("the name {name:?} is used twice")));
                    }
                    records.insert(name, record);
                }
                Ok(RecordsByName(records))
            }
        }

        from.deserialize_map(Records(PhantomData))
    }
}

impl<'de> Deserialize<'de> for Number {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        struct Digits;

        impl Visitor<'_> for Digits {
            type Value = Number;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("a decimal in quotes, such as \"0.015\"")
            }

            fn visit_str<E: Error>(self, digits: &str) -> Result<Number, E> {
                Ok(Number(digits.to_owned()))
            }
        }

        from.deserialize_str(Digits)
    }
}
