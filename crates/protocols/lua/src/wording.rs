//! Translates error messages of Luau to those of Lua 5.1, because people read them and search logs for them.
//! Luau does not report which variable was wrong, so its name is missing. No client decides anything by these
//! messages. Example: `attempt to index nil with 'x'` becomes `attempt to index a nil value`.

/// Messages that are replaced as a whole: that of Luau, and that of Lua 5.1.
const WHOLE_MESSAGES: [(&str, &str); 2] = [
    ("attempt to modify a readonly table", "Attempt to modify a readonly table"),
    (
        "missing argument #1 to 'insert' (table expected)",
        "bad argument #1 to 'insert' (table expected, got no value)",
    ),
];

/// Translates a runtime error. It can begin with its position, such as `user_script:1: `.
pub(crate) fn translate_runtime_error(text: &str) -> String {
    let (position, message) = split_position(text);
    format!("{position}{}", translate_runtime_message(message))
}

/// Translates a runtime error without its position. Any other text, such as a script's own error, stays as it
/// is.
fn translate_runtime_message(message: &str) -> String {
    if let Some((_, lua_5_1)) = WHOLE_MESSAGES.iter().find(|(luau, _)| *luau == message) {
        return (*lua_5_1).to_owned();
    }

    // Wrong arguments of a library function.
    if let Some(rest) = message.strip_prefix("invalid argument #") {
        return format!("bad argument #{rest}");
    }
    if let Some(rest) = message.strip_prefix("missing argument #") {
        return match rest.strip_suffix(" expected)") {
            Some(rest) => format!("bad argument #{rest} expected, got no value)"),
            None if rest == "1" => "bad argument #1 (value expected)".to_owned(),
            // Only `string.format` reports it without the type.
            None => format!("bad argument #{rest} to 'format' (no value)"),
        };
    }

    // Operations on a value of the wrong type. Luau adds the key or the operator, which Lua 5.1 does not
    // show.
    if let Some(rest) = message.strip_prefix("attempt to index ") {
        let type_name = rest.split_once(" with ").map_or(rest, |(type_name, _)| type_name);
        return format!("attempt to index a {type_name} value");
    }
    if let Some(rest) = message.strip_prefix("attempt to perform arithmetic (") {
        let types = rest.split_once(") on ").map_or(rest, |(_, types)| types);
        return format!("attempt to perform arithmetic on a {} value", blamed_type(types));
    }
    if let Some(rest) = message.strip_prefix("attempt to call missing method '") {
        let name = rest.split('\'').next().unwrap_or(rest);
        return format!("attempt to call method '{name}' (a nil value)");
    }
    if let Some(rest) = message.strip_prefix("attempt to compare ") {
        return comparison_message(rest);
    }

    if message.starts_with("invalid capture index %") {
        return "invalid capture index".to_owned();
    }
    message.to_owned()
}

/// Returns the type of the operand that Lua 5.1 blames: the first that is not a number. A string counts as a
/// number if the other operand is neither a string nor a number.
fn blamed_type(types: &str) -> &str {
    match types.split_once(" and ") {
        Some(("number", second)) => second,
        Some(("string", second)) if !matches!(second, "string" | "number") => second,
        Some((first, _)) => first,
        None => types,
    }
}

/// Returns the message of Lua 5.1 for a failed comparison. `types` is the end of that of Luau: `number <
/// string`.
fn comparison_message(types: &str) -> String {
    match types.split(' ').collect::<Vec<_>>()[..] {
        [first, _, second] if first == second => format!("attempt to compare two {first} values"),
        [first, _, second] => format!("attempt to compare {first} with {second}"),
        _ => format!("attempt to compare {types}"),
    }
}

/// Translates a compiler error. Covers the most common ones: an unexpected token and an unfinished string.
pub(crate) fn translate_compiler_error(text: &str) -> String {
    let (position, message) = split_position(text.lines().next().unwrap_or_default());
    format!("{position}{}", translate_compiler_message(message))
}

/// Translates the first line of a compiler error, without its position. An unknown one stays as it is.
fn translate_compiler_message(message: &str) -> String {
    if message.starts_with("Malformed string") || message.starts_with("Unfinished string") {
        return "unfinished string near '<eof>'".to_owned();
    }
    if message.starts_with("Malformed number") {
        return "malformed number".to_owned();
    }

    // Luau writes `Expected ')' …, got 'x'` where Lua 5.1 writes `')' expected near 'x'`.
    let Some((expected, got)) = message.strip_prefix("Expected ").and_then(|rest| rest.rsplit_once(", got "))
    else {
        return match message {
            "Incomplete statement: expected assignment or a function call" => "'=' expected".to_owned(),
            _ => message.to_owned(),
        };
    };

    let near = format!("'{}'", got.trim_matches('\''));
    match expected.split(' ').next().unwrap_or_default() {
        "identifier" if expected.contains("expression") => format!("unexpected symbol near {near}"),
        "identifier" => format!("<name> expected near {near}"),
        token => format!("'{}' expected near {near}", token.trim_matches('\'')),
    }
}

/// Splits a message after its position, `name:line: `. The first part is empty if there is none.
fn split_position(text: &str) -> (&str, &str) {
    let mut searched = 0;
    while let Some(at) = text[searched..].find(": ") {
        let end = searched + at;

        // The name can contain `: ` too. The position ends at the first `: ` that follows a colon and a line
        // number.
        let digits = text[..end].rsplit(':').next().unwrap_or_default();
        if !digits.is_empty() && digits.len() < end && digits.bytes().all(|byte| byte.is_ascii_digit()) {
            return text.split_at(end + 2);
        }
        searched = end + 2;
    }
    ("", text)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn runtime_errors_match_lua_5_1() {
        let cases = [
            (
                "user_script:1: attempt to modify a readonly table",
                "user_script:1: Attempt to modify a readonly table",
            ),
            ("user_script:2: attempt to index nil with 'x'", "user_script:2: attempt to index a nil value"),
            (
                "user_script:1: attempt to perform arithmetic (add) on nil and number",
                "user_script:1: attempt to perform arithmetic on a nil value",
            ),
            (
                "attempt to perform arithmetic (add) on string and table",
                "attempt to perform arithmetic on a table value",
            ),
            (
                "attempt to perform arithmetic (unm) on table",
                "attempt to perform arithmetic on a table value",
            ),
            ("attempt to compare number < string", "attempt to compare number with string"),
            ("attempt to compare table < table", "attempt to compare two table values"),
            (
                "invalid argument #2 to 'format' (number expected, got nil)",
                "bad argument #2 to 'format' (number expected, got nil)",
            ),
            (
                "missing argument #1 to 'rep' (string expected)",
                "bad argument #1 to 'rep' (string expected, got no value)",
            ),
            ("my own words: attempt to index nil with 'x'", "my own words: attempt to index nil with 'x'"),
        ];
        for (luau, expected) in cases {
            assert_eq!(translate_runtime_error(luau), expected);
        }
    }

    #[test]
    fn split_finds_position_after_any_name() {
        assert_eq!(
            split_position("[string \"a: b\"]:12: words: more"),
            ("[string \"a: b\"]:12: ", "words: more")
        );
        assert_eq!(split_position("a:b: c"), ("", "a:b: c"));
        assert_eq!(split_position("12: c"), ("", "12: c"));
    }
}
