//! The programs that a user names. Each is run once for its version, so that a wrong one fails before any
//! measurement.

use std::path::Path;
use std::process::Command;

use anyhow::{Context, Result, ensure};

/// Returns the version of a program that must call itself `name`. `source` is the flag or the variable that
/// has its path.
pub(crate) fn version(program: &Path, name: &str, source: &str) -> Result<String> {
    let wrong = || format!("{} is not an executable of {name}; correct {source}", program.display());
    let output = Command::new(program).arg("--version").output().with_context(wrong)?;
    let output = String::from_utf8_lossy(&output.stdout);
    ensure!(output.to_lowercase().starts_with(&name.to_lowercase()), wrong());

    let version =
        output.split_whitespace().find(|word| word.starts_with(|first: char| first.is_ascii_digit()));
    Ok(version.with_context(wrong)?.into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn error_names_program_and_source() {
        for program in ["/nowhere", "true"] {
            let error = version(program.as_ref(), "Tenure", "--other").unwrap_err();
            assert_eq!(
                error.to_string(),
                format!("{program} is not an executable of Tenure; correct --other")
            );
        }
        assert!(version(env!("CARGO").as_ref(), "Cargo", "CARGO").unwrap().starts_with("1."));
    }
}
