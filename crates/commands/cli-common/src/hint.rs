//! Makes the commands in hints address the same cluster as the command that prints them.
//!
//! Nodes and commands write hints such as `tenure status`. After `tenure --context desk …` that would ask
//! another cluster.

use std::sync::OnceLock;

const PROGRAM: &str = "tenure ";

static OF_PROCESS: OnceLock<Hints> = OnceLock::new();

/// The flags that the hints of this process need.
pub struct Hints {
    /// As a shell reads them, such as `--context desk`.
    pub flags: String,
    /// The commands that get the flags. After other words `tenure` is not the program, as in
    /// `restart tenure on node1`.
    pub commands: Vec<String>,
}

impl Hints {
    /// Applies the flags to all later hints. Only the first call counts.
    pub fn install(self) {
        OF_PROCESS.get_or_init(|| self);
    }

    /// Inserts the flags after each `tenure` that begins a command: `tenure status` becomes
    /// `tenure --context desk status`.
    fn rewrite(&self, text: &str) -> String {
        let mut rewritten = String::new();
        let mut rest = text;
        while let Some((before, after)) = rest.split_once(PROGRAM) {
            rewritten += before;
            rewritten += PROGRAM;
            if self.needs_flags(after) {
                rewritten += &self.flags;
                rewritten += " ";
            }
            rest = after;
        }
        rewritten + rest
    }

    /// Whether the text after the name of the program is a command that names no cluster itself.
    fn needs_flags(&self, text: &str) -> bool {
        // The flags of a later command in the same hint must not count.
        let line = text.split(['`', ';', '\n']).next().unwrap_or_default();

        let first_word = line.split(|letter: char| !letter.is_ascii_lowercase() && letter != '-').next();
        let is_command = self.commands.iter().any(|command| Some(command.as_str()) == first_word);
        is_command && !line.contains("--endpoints") && !line.contains("--context")
    }
}

/// Returns a hint whose commands address the cluster of this process.
pub fn for_target(text: &str) -> String {
    OF_PROCESS.get().map_or_else(|| text.to_owned(), |hints| hints.rewrite(text))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_commands_get_the_flags() {
        let hints =
            Hints { flags: "--context a".into(), commands: vec!["status".into(), "kill-switch".into()] };
        assert_eq!(
            hints.rewrite("see `tenure status`; tenure kill-switch show, or tenure status"),
            "see `tenure --context a status`; tenure --context a kill-switch show, or tenure --context a status"
        );
        for text in
            ["restart tenure on node1", "tenure --help", "tenure status --endpoints unix:a", "tenure "]
        {
            assert_eq!(hints.rewrite(text), text);
        }
    }
}
