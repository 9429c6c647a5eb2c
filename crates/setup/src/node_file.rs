//! The config file of a node in the set-up folder: its first text, and the edits that keep the operator's own.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use toml::{Table, Value};

/// The data directory that the package's unit provides.
pub(crate) const DATA: &str = "/var/lib/tenure";

/// Returns the files that a config file names by a relative path. They belong to the node's folder.
pub(crate) fn relative_files(settings: &Table) -> BTreeSet<PathBuf> {
    let mut files = BTreeSet::new();
    for (key, value) in settings {
        let names_file =
            matches!(key.as_str(), "file" | "password_file" | "certificate" | "key" | "authority");
        match value {
            // A first admin can have any name.
            Value::Table(_) if key == "first_admins" => {}
            Value::Table(table) => files.extend(relative_files(table)),
            Value::String(path) if names_file && Path::new(path).is_relative() => {
                files.insert(Path::new(path).components().filter(|part| part.as_os_str() != ".").collect());
            }
            _ => {}
        }
    }
    files
}
