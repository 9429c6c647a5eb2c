//! Compares a present answer with a recorded one: later builds may add fields, and nothing else.

use serde_json::Value;

/// How a field of a recorded answer is compared.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Rule {
    /// The value must be equal, with the same rule for everything in it.
    Equal,
    /// The value must have the same JSON type: ids, times and texts for people differ in each run or build.
    Type,
    /// The key must be there, with any value.
    Present,
    /// The code in front of a text must be equal: `LIMIT` of `LIMIT: quantity_max of account exceeded`.
    Code,
}

impl Rule {
    /// Returns the rule for the `reason` of an order or a refusal. Later builds may reword why an order was denied, and may explain
    /// one that was denied without a reason or is quarantined.
    pub fn of_reason(object: &Value) -> Self {
        let is_quarantined =
            object["flags"].as_array().is_some_and(|flags| flags.contains(&"quarantined".into()));
        match object["status"].as_str() {
            _ if is_quarantined => Self::Present,
            Some("DENIED") if object["reason"].is_null() => Self::Present,
            Some("DENIED") => Self::Code,
            _ => Self::Equal,
        }
    }
}

/// Returns where a present answer breaks the promise of a recorded one, or `None`. `rule` gets an object and the key of its field.
pub fn difference(present: &Value, recorded: &Value, rule: &dyn Fn(&Value, &str) -> Rule) -> Option<String> {
    match (present, recorded) {
        (Value::Array(present), Value::Array(then)) if present.len() == then.len() => {
            let mut items = present.iter().zip(then).enumerate();
            items
                .find_map(|(at, (present, then))| Some(format!("[{at}]{}", difference(present, then, rule)?)))
        }
        (Value::Object(present), Value::Object(then)) => then.iter().find_map(|(key, then)| {
            let Some(present) = present.get(key) else { return Some(format!(".{key} is missing")) };
            let is_same = match rule(recorded, key) {
                Rule::Equal => return Some(format!(".{key}{}", difference(present, then, rule)?)),
                Rule::Type => std::mem::discriminant(present) == std::mem::discriminant(then),
                Rule::Present => true,
                Rule::Code => code(present) == code(then),
            };
            (!is_same).then(|| format!(".{key} is {present} instead of {then}"))
        }),
        _ => (present != recorded).then(|| format!(" is {present} instead of {recorded}")),
    }
}

/// Returns the code word in front of a text, or an empty one for a text without it.
fn code(text: &Value) -> Option<&str> {
    let first = text.as_str()?.split(": ").next()?;
    let is_code = first.chars().all(|character| character.is_ascii_uppercase() || character == '_');
    Some(if is_code { first } else { "" })
}
