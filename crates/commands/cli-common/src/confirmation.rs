//! The question before a change. It always names the cluster, because an operator can have several.

use std::io::{IsTerminal, Write};

use crate::failure::Failure;

/// Asks the question about the cluster that `cluster` describes. Fails unless the answer is yes, and without
/// a terminal.
pub fn ask(cluster: &str, question: &str) -> Result<(), Failure> {
    let question = format!("Cluster: {}\n{question}", text::printable(cluster));
    if !std::io::stdin().is_terminal() {
        let message = format!("nothing was done: without a terminal, this command needs --yes\n{question}");
        return Err(Failure { next: "repeat the command with --yes".into(), ..Failure::usage(message) });
    }

    eprint!("{question} [y/N] ");
    let mut answer = String::new();
    // Input that cannot be read counts as a no.
    let _ = std::io::stderr().flush().and_then(|()| std::io::stdin().read_line(&mut answer).map(drop));
    if !matches!(answer.trim(), "y" | "Y" | "yes") {
        return Err(Failure::usage("canceled: nothing was changed".into()));
    }
    Ok(())
}
