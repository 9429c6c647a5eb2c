//! Reads Freqtrade's configuration as Freqtrade does, where its own loader cannot be asked: its files in
//! order, then the `FREQTRADE__…` variables, then the flags.

use std::path::{Path, PathBuf};

use serde_json::{Value, json};

use super::configuration::{Configuration, DEFAULT_DATABASE};

/// Greatest depth of `add_config_files`, which is Freqtrade's own.
const NESTING_MAX: usize = 5;

/// Most lists and objects in one file. The parser needs stack for each level of them.
const BRACKETS_MAX: usize = 1000;

/// Reads the configuration of a command that runs in `directory`.
pub(super) fn read(command: &[String], directory: &Path, variables: &[(String, String)]) -> Configuration {
    let mut named = Vec::from_iter(values_of(command, &["-c", "--config"]).map(|it| directory.join(it)));
    if named.is_empty() {
        let user_data = values_of(command, &["--userdir", "--user-data-dir"]).last();
        let usual = directory.join(user_data.unwrap_or("user_data")).join("config.json");
        named.push(if usual.is_file() { usual } else { directory.join("config.json") });
    }

    let mut settings = json!({});
    let mut files = Vec::new();
    for file in &named {
        match read_file(file, 0, &mut files) {
            Ok(more) => merge(&mut settings, more),
            Err(why) => return without_files(command, variables, why),
        }
    }
    merge(&mut settings, overrides(command, variables));
    Configuration { settings, files, ..Default::default() }
}

/// Returns what is known of a configuration whose files cannot be read.
pub(super) fn without_files(
    command: &[String],
    variables: &[(String, String)],
    why: String,
) -> Configuration {
    Configuration { settings: overrides(command, variables), unread: Some(why), ..Default::default() }
}

/// Returns the settings of the variables and the flags.
fn overrides(command: &[String], variables: &[(String, String)]) -> Value {
    let mut settings = json!({});
    for setting in variables.iter().filter_map(|(name, value)| setting_of(name, value)) {
        merge(&mut settings, setting);
    }

    if let Some(url) = values_of(command, &["--db-url"]).last().filter(|url| *url != DEFAULT_DATABASE) {
        settings["db_url"] = url.into();
    }
    if command.iter().any(|word| word == "--dry-run") {
        settings["dry_run"] = true.into();
    }
    settings
}

/// Returns the values of a flag, written as `--flag VALUE`, `--flag=VALUE`, `-f VALUE` or `-fVALUE`. As
/// Python's parser allows, a long name can be cut short, and a short one can follow `-v` in one word.
fn values_of<'a>(command: &'a [String], names: &'a [&str]) -> impl Iterator<Item = &'a str> {
    command.iter().enumerate().filter_map(move |(index, word)| {
        let attached = if word.starts_with("--") {
            let (flag, attached) = word.split_once('=').unwrap_or((word, ""));
            names.iter().any(|name| flag != "--" && name.starts_with(flag)).then_some(attached)?
        } else {
            let letters = word.strip_prefix('-')?.trim_start_matches('v');
            names.iter().find_map(|name| letters.strip_prefix(&name[1..]))?.trim_start_matches('=')
        };
        if attached.is_empty() { command.get(index + 1).map(String::as_str) } else { Some(attached) }
    })
}

/// Reads a file with those that it adds. Its own settings override theirs. Adds the path of each to `files`.
/// The error names the file.
fn read_file(path: &Path, depth: usize, files: &mut Vec<PathBuf>) -> Result<Value, String> {
    let located = |problem: &dyn std::fmt::Display| format!("{}: {problem}", path.display());
    if depth > NESTING_MAX {
        return Err(located(&format!("add_config_files is nested more than {NESTING_MAX} deep")));
    }

    // A pipe could be read only once, and that is for the bot.
    if !path.metadata().map_err(|error| located(&error))?.is_file() {
        return Err(located(&"not a regular file"));
    }

    files.push(path.to_owned());
    let text = std::fs::read_to_string(path).map_err(|error| located(&error))?;
    if text.matches(['[', '{']).count() > BRACKETS_MAX {
        return Err(located(&format!("more than {BRACKETS_MAX} lists and objects")));
    }

    // Freqtrade allows comments and trailing commas.
    let own: Value = json5::from_str(&text).map_err(|error| located(&error))?;
    if !own.is_object() {
        return Err(located(&"not a JSON object"));
    }

    // The added files lie beside the target of a symbolic link.
    let target = path.canonicalize().map_err(|error| located(&error))?;
    let mut settings = json!({});
    for added in own["add_config_files"].as_array().into_iter().flatten().filter_map(Value::as_str) {
        merge(&mut settings, read_file(&target.with_file_name(added), depth + 1, files)?);
    }
    merge(&mut settings, own);
    Ok(settings)
}

/// Returns the setting of a variable such as `FREQTRADE__EXCHANGE__NAME`.
fn setting_of(name: &str, value: &str) -> Option<Value> {
    let typed = match &*value.to_lowercase() {
        "true" | "t" => true.into(),
        "false" | "f" => false.into(),
        _ => serde_json::from_str(value).unwrap_or_else(|_| value.into()),
    };

    let keys = name.strip_prefix("FREQTRADE__")?.rsplit("__");
    Some(keys.fold(typed, |inner: Value, key| Value::from_iter([(key.to_lowercase(), inner)])))
}

/// Merges objects key by key, at every depth. Any other value of `more` replaces the old one.
fn merge(into: &mut Value, more: Value) {
    match (into, more) {
        (Value::Object(into), Value::Object(more)) => {
            for (key, value) in more {
                merge(into.entry(key).or_insert(Value::Null), value);
            }
        }
        (into, more) => *into = more,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read_with(files: &[(&str, &str)], command: &str, variables: &[(&str, &str)]) -> Configuration {
        let directory = tempfile::tempdir().unwrap();
        std::fs::create_dir(directory.path().join("user_data")).unwrap();
        std::os::unix::fs::symlink("user_data/config.json", directory.path().join("link.json")).unwrap();
        for (name, text) in files {
            std::fs::write(directory.path().join(name), text).unwrap();
        }

        let command = Vec::from_iter(command.split(' ').map(String::from));
        let variables = variables.iter().map(|(name, value)| (name.to_string(), value.to_string()));
        read(&command, directory.path(), &Vec::from_iter(variables))
    }

    #[test]
    fn later_sources_override_earlier_ones() {
        let files = [
            ("config.json", r#"{"db_url": "outer"}"#),
            (
                "user_data/config.json",
                "{ // live\n \"add_config_files\": [\"more.json\"], \"x\": Infinity, }",
            ),
            ("user_data/more.json", r#"{"db_url": "more"}"#),
            ("more.json", r#"{"db_url": "beside the link"}"#),
            ("empty.json", "{}"),
        ];
        let variable = [("FREQTRADE__DB_URL", "variable")];

        for (command, variables, url) in [
            ("freqtrade trade", &[][..], Some("more")),
            ("freqtrade trade -c link.json", &[], Some("more")),
            ("freqtrade trade -c user_data/config.json --config=config.json", &[], Some("outer")),
            ("freqtrade trade -cempty.json", &[], None),
            ("freqtrade trade -vvc config.json", &[], Some("outer")),
            ("freqtrade trade --conf config.json", &[], Some("outer")),
            ("freqtrade trade", &variable, Some("variable")),
            ("freqtrade trade -c absent.json", &variable, Some("variable")),
            ("freqtrade trade --db=flag", &variable, Some("flag")),
        ] {
            assert_eq!(read_with(&files, command, variables).settings["db_url"].as_str(), url, "{command}");
        }
    }

    #[test]
    fn error_names_the_file() {
        let problem =
            |text: &str| read_with(&[("config.json", text)], "freqtrade trade", &[]).unread.unwrap();
        assert!(problem("{").contains("config.json: "));
        assert!(problem("[]").contains("not a JSON object"));
        assert!(problem(r#"{"add_config_files": ["config.json"]}"#).contains("more than 5 deep"));
        assert!(problem(&"[".repeat(BRACKETS_MAX + 1)).contains("more than 1000 lists"));
        assert!(problem(&"[".repeat(BRACKETS_MAX)).contains("config.json: "));
    }
}
