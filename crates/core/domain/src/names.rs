//! Names of venues, accounts, strategies, orders and so on: one type for each, so that they cannot be
//! confused. A name is checked when it is parsed.
//!
//! The API parses them from requests, and refuses an invalid one with the name of its field. An invalid name
//! in a log entry ends the process, because the entry cannot be applied.
//!
//! A name of up to 16 bytes is kept inline, so it is built, copied and compared without the heap. Copies of a
//! longer one share their bytes.

use std::fmt;
use std::ops::RangeInclusive;
use std::str::FromStr;

use lean_string::LeanStr;

use crate::Key;
use crate::limits::{KEY_BYTES_MAX, NAME_BYTES_MAX};

/// Error for a text that is not a valid name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct InvalidName(Alphabet);

impl fmt::Display for InvalidName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "invalid name: use 1 to {NAME_BYTES_MAX} letters, digits and the characters . _ : / -")?;
        match self.0 {
            Alphabet::Ascii => Ok(()),
            Alphabet::Unicode => {
                write!(f, ", or up to {NAME_BYTES_MAX} bytes with visible characters beyond ASCII")
            }
        }
    }
}

impl std::error::Error for InvalidName {}

macro_rules! names {
    ($alphabet:expr; $($(#[$doc:meta])+ $name:ident;)+) => {
        $($(#[$doc])+
        #[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
        pub struct $name(LeanStr);

        impl $name {
            pub fn as_str(&self) -> &str {
                &self.0
            }
        }

        impl FromStr for $name {
            type Err = InvalidName;

            fn from_str(text: &str) -> Result<Self, InvalidName> {
                if $alphabet.spells(text) { Ok(Self(text.into())) } else { Err(InvalidName($alphabet)) }
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str(&self.0)
            }
        }

        impl fmt::Debug for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str(&self.0)
            }
        })+
    };
}

names! {
    Alphabet::Ascii;
    /// Name of an exchange, chosen by the desk.
    VenueId;
    /// Name of an account at one venue, chosen by the desk.
    AccountId;
    /// Account number assigned by the venue.
    AccountNumber;
    /// Name of a trading strategy, to which order keys, limits and positions belong.
    StrategyId;
    /// Name of the algorithm that decided on an order. Regulation requires it.
    AlgorithmId;
    /// Name of the person responsible for an order. Regulation requires it.
    TraderId;
    /// Kind of adapter that connects to a venue.
    VenueKind;
    /// Name of something that an exchange keeps a list of, such as `withdrawals`.
    ListName;
    /// Order id assigned by the venue.
    VenueOrderId;
    /// Client order id that another program has given its order at the venue.
    ExternalClientId;
    /// Trade id assigned by the venue.
    TradeId;
    /// Place in a venue's list of trades, in the words of its adapter.
    TradeCursor;
    /// Id of a row in the income history of a futures account, unique in that account.
    IncomeId;
    /// Idempotency key of an order, chosen by the bot and unique in its strategy. Submitting the same key
    /// again refers to the same order. An adjustment of a position can have such a key too.
    OrderKey;
    /// Name with which a person or a program logs in.
    UserName;
}

names! {
    Alphabet::Unicode;
    /// Trading symbol, as the venue spells it.
    Symbol;
    /// Currency, coin or contract that a symbol consists of.
    Asset;
}

/// Characters of a name, which has 1 to [`NAME_BYTES_MAX`] bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Alphabet {
    /// Letters, digits and any of `.`, `_`, `:`, `/`, `-`.
    Ascii,
    /// Those, and all characters beyond ASCII that are not [`INVISIBLE`].
    Unicode,
}

/// Control, space, bidirectional and zero-width characters beyond ASCII, with which a name could pass for
/// another or garble a line of output. The list is part of the format of the log. The tables of `char` are
/// not used: they change with the compiler.
const INVISIBLE: [RangeInclusive<char>; 19] = [
    '\u{80}'..='\u{a0}',       // controls, no-break space
    '\u{ad}'..='\u{ad}',       // soft hyphen
    '\u{34f}'..='\u{34f}',     // grapheme joiner
    '\u{61c}'..='\u{61c}',     // Arabic letter mark
    '\u{115f}'..='\u{1160}',   // Hangul fillers
    '\u{1680}'..='\u{1680}',   // Ogham space
    '\u{17b4}'..='\u{17b5}',   // Khmer inherent vowels
    '\u{180b}'..='\u{180f}',   // Mongolian selectors and separator
    '\u{2000}'..='\u{200f}',   // spaces, joiners, direction marks
    '\u{2028}'..='\u{202f}',   // line separators, direction overrides, narrow space
    '\u{205f}'..='\u{206f}',   // mathematical space, invisible operators, direction isolates
    '\u{2800}'..='\u{2800}',   // blank Braille pattern
    '\u{3000}'..='\u{3000}',   // ideographic space
    '\u{3164}'..='\u{3164}',   // Hangul filler
    '\u{fe00}'..='\u{fe0f}',   // variation selectors
    '\u{feff}'..='\u{feff}',   // byte order mark
    '\u{ffa0}'..='\u{ffa0}',   // half-width Hangul filler
    '\u{fff0}'..='\u{ffff}',   // annotations, replacement characters
    '\u{e0000}'..='\u{e0fff}', // tags, variation selectors
];

impl Alphabet {
    /// Returns whether a text is a valid name in this alphabet.
    fn spells(self, text: &str) -> bool {
        (1..=NAME_BYTES_MAX).contains(&text.len()) && text.chars().all(|character| self.has(character))
    }

    fn has(self, character: char) -> bool {
        if character.is_ascii() {
            return character.is_ascii_alphanumeric() || "._:/-".contains(character);
        }
        self == Self::Unicode && !INVISIBLE.iter().any(|range| range.contains(&character))
    }
}

impl Symbol {
    pub fn is_ascii(&self) -> bool {
        self.0.is_ascii()
    }
}

impl Asset {
    pub fn is_ascii(&self) -> bool {
        self.0.is_ascii()
    }
}

impl VenueOrderId {
    /// Marks the ids of stops. A futures exchange numbers them apart from its orders, so the same number can
    /// occur in both series.
    const STOP_PREFIX: &str = "stop:";

    /// Returns the id of a stop that has this id in the venue's series of stops; `None` if that is no valid
    /// name.
    pub fn of_stop(id: &str) -> Option<Self> {
        format!("{}{id}", Self::STOP_PREFIX).parse().ok().filter(|_| !id.is_empty())
    }

    /// Returns the id in the venue's series of stops; `None` for the id of an ordinary order.
    pub fn as_stop(&self) -> Option<&str> {
        self.0.strip_prefix(Self::STOP_PREFIX)
    }
}

impl OrderKey {
    /// Returns the timestamp in the key, in milliseconds since 1970. Only two forms have one: a UUID of
    /// version 7, and a key that begins with thirteen digits and a `-`, such as `1764534000123-7`.
    pub fn made_ms(&self) -> Option<i64> {
        let bytes = self.0.as_bytes();
        let is_digits = |part: &[u8]| part.iter().all(u8::is_ascii_digit);

        if bytes.get(13) == Some(&b'-') && is_digits(&bytes[..13]) {
            return self.0[..13].parse().ok();
        }

        // A UUID has hyphens at these four offsets, and its version after the second.
        let is_uuid = bytes.len() == 36
            && bytes.iter().enumerate().all(|(at, byte)| match at {
                8 | 13 | 18 | 23 => *byte == b'-',
                14 => *byte == b'7',
                _ => byte.is_ascii_hexdigit(),
            });
        if !is_uuid {
            return None;
        }

        // The first 48 bits, which are the first two groups, are the timestamp (RFC 9562).
        i64::from_str_radix(&format!("{}{}", &self.0[..8], &self.0[9..13]), 16).ok()
    }

    /// Returns the key without the timestamp and the hyphen that it begins with, if it does.
    pub(crate) fn without_timestamp(&self) -> &str {
        let parts =
            self.as_str().split_once('-').filter(|(time, _)| time.len() == 13 && self.made_ms().is_some());
        parts.map_or(self.as_str(), |(_, name)| name)
    }
}

/// Name of a lease, which is a text key in database 0.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct LeaseName(LeanStr);

impl LeaseName {
    /// Returns `None` if the text is empty or exceeds [`KEY_BYTES_MAX`].
    pub fn new(text: &str) -> Option<Self> {
        (1..=KEY_BYTES_MAX).contains(&text.len()).then(|| Self(text.into()))
    }

    pub fn as_str(&self) -> &str {
        &self.0
    }

    pub fn key(&self) -> Key {
        Key::new(0, self.0.as_bytes())
    }
}

impl fmt::Display for LeaseName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl fmt::Debug for LeaseName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parse_accepts_only_valid_names() {
        for name in ["BTCUSDT", "BTC-PERP", "BTC/USDT", "desk:1.a_b", &"x".repeat(NAME_BYTES_MAX)] {
            assert_eq!(name.parse::<Symbol>().unwrap().as_str(), name);
        }
        for text in ["", " ", "a b", "a\n", &"x".repeat(NAME_BYTES_MAX + 1)] {
            assert!(text.parse::<Symbol>().is_err(), "{text:?}");
        }
    }

    /// The order of names is that of stored rows.
    #[test]
    fn short_and_long_names_sort_alike() {
        let texts =
            ["a".repeat(16), "a".repeat(17), "b".to_owned(), "b".repeat(NAME_BYTES_MAX), "c".to_owned()];
        let names: Vec<Symbol> = texts.iter().map(|text| text.parse().unwrap()).collect();
        assert!(names.is_sorted());
        assert!(names.iter().map(Symbol::as_str).eq(texts.iter().map(String::as_str)));
    }

    #[test]
    fn only_symbols_and_assets_exceed_ascii() {
        let longest = "é".repeat(NAME_BYTES_MAX / 2);
        for name in ["币安人生USDT", "１２３４５６", &longest] {
            assert!(name.parse::<Symbol>().is_ok() && name.parse::<Asset>().is_ok(), "{name}");
            assert!(name.parse::<AccountId>().is_err() && name.parse::<OrderKey>().is_err(), "{name}");
        }
        assert!(format!("{longest}x").parse::<Symbol>().is_err());
    }

    #[test]
    fn invisible_characters_are_refused() {
        let blank =
            (char::MIN..=char::MAX).filter(|character| character.is_control() || character.is_whitespace());
        let directions = ('\u{202a}'..='\u{202e}').chain('\u{2066}'..='\u{2069}');
        for character in blank.chain(directions).chain(['\u{61c}', '\u{200b}', '\u{200e}', '\u{200f}']) {
            assert!(format!("A{character}B").parse::<Symbol>().is_err(), "{character:?}");
        }
    }

    #[test]
    fn made_ms_reads_timestamp_of_key() {
        let timestamp_of = |key: &str| key.parse::<OrderKey>().unwrap().made_ms();
        assert_eq!(timestamp_of("1764534000123-7"), Some(1_764_534_000_123));
        // The example of RFC 9562.
        assert_eq!(timestamp_of("017F22E2-79B0-7CC3-98C4-DC0C0C07398F"), Some(1_645_557_742_000));
        for key in ["k1", "1764534000123", "176453400012-77", "017F22E2-79B0-4CC3-98C4-DC0C0C07398F"] {
            assert_eq!(timestamp_of(key), None, "{key}");
        }
    }
}
