//! `record!`: declares a JSON type together with its conversion from a gRPC message, so that each field is
//! named once.

/// Declares a struct, and implements `From` a message of `v1` for it.
///
/// ```text
/// record! {
///     #[derive(Serialize, ToSchema)]
///     pub struct Transfer from v1::Transfer {
///         pub amount: String,
///         pub at: Option<String> = rfc3339(at_ms),
///     }
/// }
/// ```
///
/// A plain field is a copy of the message's field with the same name. A field with `=` is the result of that
/// call, whose arguments are fields of the message. Each field of the message must be copied, or be the first
/// argument of one call. So a new field of the message does not compile until the JSON has it.
macro_rules! record {
    (
        $(#[$attribute:meta])*
        pub struct $name:ident from v1::$message:ident {
            $(
                $(#[$field_attribute:meta])*
                $visibility:vis $field:ident: $type:ty $(= $($convert:ident)::+($source:ident $(, $more:ident)*))?,
            )+
        }
    ) => {
        $(#[$attribute])*
        pub struct $name {
            $($(#[$field_attribute])* $visibility $field: $type,)+
        }

        impl $name {
            /// The names of the fields, in the order of the JSON. A keyword has its prefix `r#`.
            pub const FIELDS: &[&str] = &[$(stringify!($field)),+];
        }

        impl From<wire::v1::$message> for $name {
            fn from(message: wire::v1::$message) -> Self {
                record!(@unpack message as $message: $([$($source)? $field])+);
                Self { $($field: record!(@value $field $($($convert)::+($source $(, $more)*))?),)+ }
            }
        }
    };

    // Binds the first name in each pair of brackets: the argument of the call, or else the field itself.
    (@unpack $value:ident as $message:ident: $([$source:ident $($field:ident)?])+) => {
        let wire::v1::$message { $($source),+ } = $value;
    };

    (@value $field:ident) => { $field };
    (@value $field:ident $($call:tt)+) => { $($call)+ };
}

pub(crate) use record;
