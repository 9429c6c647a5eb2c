//! Building blocks of JSON answers, for all dialects.

use serde_json::Value;
use venue::RawAnswer;

/// Removes the fields of a JSON object that are `null`. Binance omits a field that does not apply.
pub(crate) fn present(mut object: Value) -> Value {
    if let Value::Object(fields) = &mut object {
        fields.retain(|_, value| !value.is_null());
    }
    object
}

/// Adds the fields of `more` to a JSON object. They replace fields of the same name.
pub(crate) fn merged(mut object: Value, more: Value) -> Value {
    if let (Value::Object(object), Value::Object(more)) = (&mut object, more) {
        object.extend(more);
    }
    object
}

/// Parses the body of an exchange's answer that is no error.
pub(crate) fn parsed(answer: &RawAnswer) -> Option<Value> {
    serde_json::from_slice(&answer.body).ok().filter(|_| answer.status == 200)
}
