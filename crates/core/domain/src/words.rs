//! Macro for enums with fixed names in the API, the command line and the configuration.
//!
//! Files of `orders` and `trading` use it at compile time. A variant without a name does not compile.

/// Generates `ALL`, `as_str` and `Display` of an enum from a table of its names.
macro_rules! words {
    ($($type:ident { $($variant:ident => $word:literal,)+ })+) => {
        $(impl $type {
            pub const ALL: [Self; [$($word),+].len()] = [$(Self::$variant),+];

            /// Returns the name in the API and on the command line.
            pub fn as_str(self) -> &'static str {
                match self {
                    $(Self::$variant => $word,)+
                }
            }
        }

        impl std::fmt::Display for $type {
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                f.write_str(self.as_str())
            }
        })+
    };
}

pub(crate) use words;
