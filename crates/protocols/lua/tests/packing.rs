//! Tests that `struct` and `cmsgpack` unpack the values that they packed. The corpus tests the exact bytes.

use lua::{Error, Limits, Value};
use proptest::collection::vec;
use proptest::prelude::*;

use crate::{WAIT_TIMEOUT, engine, run};

/// Lua source of `same(a, b)`, which compares two values, tables by their fields. A script that returns its
/// `true` replies 1.
const DEEP_EQUAL: &str = "local function same(a, b)
  if type(a) ~= 'table' or type(b) ~= 'table' then return a == b end
  for key, value in pairs(a) do if not same(value, b[key]) then return false end end
  for key in pairs(b) do if a[key] == nil then return false end end
  return true
end ";

/// Runs a script in a new engine, with a time limit that a busy machine does not reach.
fn evaluate(source: &str) -> Result<Value, Error> {
    run(&mut engine(Limits { time: WAIT_TIMEOUT, ..Limits::default() }), source)
}

/// Returns the source of a string with these bytes.
fn lua_string(bytes: &[u8]) -> String {
    let escaped: String = bytes.iter().map(|byte| format!("\\{byte:03}")).collect();
    format!("'{escaped}'")
}

/// Generates the source of a value that MessagePack can encode.
fn value() -> impl Strategy<Value = String> {
    let leaf = prop_oneof![
        any::<bool>().prop_map(|flag| flag.to_string()),
        (-(1_i64 << 53)..=1 << 53).prop_map(|integer| integer.to_string()),
        (-70_000_i64..70_000).prop_map(|integer| integer.to_string()),
        any::<f64>().prop_map(|number| format!("{number:e}")),
        any::<f32>().prop_map(|number| format!("{:e}", f64::from(number))),
        vec(any::<u8>(), 0..300).prop_map(|bytes| lua_string(&bytes)),
    ];
    leaf.prop_recursive(6, 64, 20, |inner| {
        prop_oneof![
            vec(inner.clone(), 0..20).prop_map(|items| format!("{{{}}}", items.join(","))),
            vec((-9_i32..99, inner), 0..20).prop_map(|pairs| {
                let fields = pairs.iter().map(|(key, value)| format!("[{key}]={value},['k{key}']={value},"));
                format!("{{{}}}", fields.collect::<String>())
            }),
        ]
    })
}

/// Generates an option of `struct` and the source of a value in its range.
fn field() -> impl Strategy<Value = (String, String)> {
    let integer = |option: &'static str, min: i64, max: i64| {
        (min..=max).prop_map(move |integer| (option.to_owned(), integer.to_string())).boxed()
    };
    prop_oneof![
        integer("b", -128, 127),
        integer("B", 0, 255),
        integer("h", -0x8000, 0x7fff),
        integer("H", 0, 0xffff),
        integer("i3", -0x80_0000, 0x7f_ffff),
        integer("i", -0x8000_0000, 0x7fff_ffff),
        integer("I", 0, 0xffff_ffff),
        integer("l", -(1 << 53), 1 << 53),
        integer("T", 0, 1 << 53),
        integer("i16", 0, 1 << 53),
        any::<f32>().prop_map(|number| ("f".to_owned(), format!("{:e}", f64::from(number)))),
        any::<f64>().prop_map(|number| ("d".to_owned(), format!("{number:e}"))),
        vec(1_u8.., 0..40).prop_map(|bytes| ("s".to_owned(), lua_string(&bytes))),
        vec(any::<u8>(), 1..40).prop_map(|bytes| (format!("c{}", bytes.len()), lua_string(&bytes))),
    ]
}

proptest! {
    #[test]
    fn cmsgpack_unpacks_what_it_packed(value in value()) {
        let source = format!("{DEEP_EQUAL} local value = {value} return same(value, cmsgpack.unpack(cmsgpack.pack(value)))");
        prop_assert_eq!(evaluate(&source), Ok(Value::Integer(1)), "{}", source);
    }

    /// A random format, whose fields follow random options of byte order and padding, must unpack to the
    /// packed values and the position after the last byte.
    #[test]
    fn struct_unpacks_what_it_packed(
        fields in vec((prop::sample::select(vec!["", "<", ">", "!4", "!", "x", " "]), field()), 0..12),
    ) {
        let format: String = fields.iter().map(|(control, (option, _))| format!("{control}{option}")).collect();
        let values: String = fields.iter().map(|(_, (_, value))| format!("{value},")).collect();
        let source = format!(
            "{DEEP_EQUAL} local values = {{{values}}} local packed = struct.pack('{format}', unpack(values)) \
             values[#values + 1] = #packed + 1 return same(values, {{struct.unpack('{format}', packed)}})"
        );
        prop_assert_eq!(evaluate(&source), Ok(Value::Integer(1)), "{}", source);
    }

    /// Random bytes give values or an error that `pcall` catches, never an internal error or an exceeded
    /// limit.
    #[test]
    fn unpack_accepts_any_bytes(bytes in vec(any::<u8>(), 0..60)) {
        let source = format!("return type(pcall(cmsgpack.unpack, {}))", lua_string(&bytes));
        prop_assert_eq!(evaluate(&source), Ok(Value::bulk("boolean")));
    }
}

/// The byte 145 (0x91) begins an array of one item, so each repetition nests one level deeper. The limit is
/// 128.
#[test]
fn unpack_rejects_deeply_nested_tables() {
    for depth in [129, 10_000_000] {
        let source = format!("return cmsgpack.unpack(string.rep('\\145', {depth}))");
        let Err(Error::Raised(line)) = evaluate(&source) else { panic!("{depth} levels") };
        assert!(line.contains("stack overflow (too many return values at once"), "{line}");
    }

    let source = "return #cmsgpack.unpack(string.rep('\\145', 128) .. '\\1')";
    assert_eq!(evaluate(source), Ok(Value::Integer(1)));
}
