//! The fault `rewrite`: changes or removes fields of an answer or an event.
//!
//! It shows a client rows that it may not be able to parse. The engine and the ledger keep the true values.

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

/// A change of every object that has the fields of `where`, at any depth.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Rewrite {
    /// The fields and values that an object must have. Empty for all objects.
    #[serde(rename = "where")]
    pub wanted: Map<String, Value>,
    /// New values of fields. A field that the object lacks is not added.
    pub set: Map<String, Value>,
    pub remove: Vec<String>,
}

impl Rewrite {
    /// Changes every matching object in a JSON value, nested ones first.
    pub(crate) fn apply(&self, value: &mut Value) {
        match value {
            Value::Array(rows) => {
                for row in rows {
                    self.apply(row);
                }
            }
            Value::Object(object) => {
                for nested in object.values_mut() {
                    self.apply(nested);
                }
                self.change(object);
            }
            _ => {}
        }
    }

    /// Sets and removes fields of one object, if it has all the wanted values.
    fn change(&self, object: &mut Map<String, Value>) {
        if self.wanted.iter().any(|(name, wanted)| object.get(name) != Some(wanted)) {
            return;
        }
        for (name, new) in &self.set {
            if let Some(old) = object.get_mut(name) {
                old.clone_from(new);
            }
        }
        for name in &self.remove {
            object.remove(name);
        }
    }
}
