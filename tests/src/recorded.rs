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
    /// Returns the rule for the `reason` of an order or a refusal. Later builds may reword why an order was
    /// denied, and may explain one that was denied without a reason or is quarantined.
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

/// Returns the first place at which a present answer differs from a recorded one, such as
/// `.orders[0].status is missing`, or `None`. `rule` gets a recorded object and the key of one of its fields,
/// and returns how that field is compared.
pub fn difference(present: &Value, recorded: &Value, rule: &dyn Fn(&Value, &str) -> Rule) -> Option<String> {
    match (present, recorded) {
        (Value::Array(present_items), Value::Array(recorded_items))
            if present_items.len() == recorded_items.len() =>
        {
            for (index, (present_item, recorded_item)) in present_items.iter().zip(recorded_items).enumerate()
            {
                if let Some(found) = difference(present_item, recorded_item, rule) {
                    return Some(format!("[{index}]{found}"));
                }
            }
            None
        }
        // Only the recorded fields are compared, because a later build may add others.
        (Value::Object(present_fields), Value::Object(recorded_fields)) => {
            recorded_fields.iter().find_map(|(key, recorded_field)| {
                let Some(present_field) = present_fields.get(key) else {
                    return Some(format!(".{key} is missing"));
                };

                let is_same = match rule(recorded, key) {
                    Rule::Equal => {
                        let found = difference(present_field, recorded_field, rule)?;
                        return Some(format!(".{key}{found}"));
                    }
                    Rule::Type => {
                        std::mem::discriminant(present_field) == std::mem::discriminant(recorded_field)
                    }
                    Rule::Present => true,
                    Rule::Code => code(present_field) == code(recorded_field),
                };
                (!is_same).then(|| format!(".{key} is {present_field} instead of {recorded_field}"))
            })
        }
        _ => (present != recorded).then(|| format!(" is {present} instead of {recorded}")),
    }
}

/// Returns the code word in front of a text, or an empty one for a text without it. Returns `None` for a
/// value that is no text.
fn code(text: &Value) -> Option<&str> {
    let first = text.as_str()?.split(": ").next()?;
    let is_code = first.chars().all(|character| character.is_ascii_uppercase() || character == '_');
    Some(if is_code { first } else { "" })
}
