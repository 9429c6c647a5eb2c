//! `cargo xtask site`: builds the manual as a site with search, by mdBook. The packages contain it.

use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::Result;

use crate::run::{cargo, quietly, root, target};

const MDBOOK_VERSION: &str = "0.5.2";

/// The folder of the site, in the packages and below `target`.
pub(crate) const FOLDER: &str = "manual";

pub(crate) fn site() -> Result<bool> {
    build(&target())?;
    println!("open {}", target().join(FOLDER).join("index.html").display());
    Ok(true)
}

/// Writes the site into its folder below `parent`.
pub(crate) fn build(parent: &Path) -> Result<()> {
    let mut mdbook = Command::new(mdbook()?);
    quietly(mdbook.arg("build").arg(root().join("docs")).arg("--dest-dir").arg(parent.join(FOLDER)))
}

/// Returns the program, which is built on its first use.
fn mdbook() -> Result<PathBuf> {
    let directory = target().join("tools").join(format!("mdbook-{MDBOOK_VERSION}"));
    let program = directory.join("bin/mdbook");
    if !program.exists() {
        eprintln!("building mdBook …");

        // The other features serve a preview, which nothing here uses.
        let install = ["install", "--quiet", "--locked", "--debug", "mdbook", "--version", MDBOOK_VERSION];
        let features = ["--no-default-features", "--features", "search"];
        quietly(cargo().args(install).args(features).arg("--root").arg(&directory))?;
    }
    Ok(program)
}
