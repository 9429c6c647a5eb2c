//! Lists the libraries in the program: an SBOM (CycloneDX) for machines, and all their licences for people,
//! as most of them demand.
//!
//! cargo-cyclonedx knows which crates are linked. C and C++ libraries come with the crates that build them.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result, ensure};
use serde_json::Value;

use super::{Release, program, results};
use crate::run::{cargo, output, quietly, repository_files, root, target};
use crate::tools;

/// File with the licences in the package and in the archive.
pub(super) const LICENCES_FILE: &str = "THIRD-PARTY-LICENSES.txt";

/// Crate with the sources of Luau. A build script compiles them.
const COMPILED_IN: &str = "luau0-src";

/// Names of files with licences. `find` ignores their case.
const LICENCES: [&str; 4] = ["licen[cs]e*", "copying*", "notice*", "copyright*"];

/// Depth at which C and C++ libraries have their licences in a crate.
const DEPTH: &str = "3";

/// Writes the SBOM to the results, and returns the file with the licences.
pub(super) fn list(release: &Release) -> Result<PathBuf> {
    let name = format!("tenure-{}.cdx", release.version);
    let mut cyclonedx = tools::cargo_plugin(tools::CYCLONEDX)?;
    cyclonedx.args(["--format", "json", "--spec-version", "1.5"]);
    cyclonedx.args(["--target", program::TARGET, "--override-filename", &name]);
    cyclonedx.arg("--manifest-path").arg(root().join("crates/tenure/Cargo.toml"));
    // Also leaves out the serial number, which is drawn at random.
    cyclonedx.env("SOURCE_DATE_EPOCH", &release.committed_at);
    quietly(&mut cyclonedx)?;

    let name = format!("{name}.json");
    let sbom = take_sbom_of_program(&name)?;

    // Crates of the workspace are named by their path, which must not be that of this machine.
    let mut sbom = serde_json::from_str(&sbom.replace(&root().display().to_string(), program::SOURCES))?;
    remove_build_tools(&mut sbom)?;
    std::fs::write(results().join(&name), serde_json::to_string_pretty(&sbom)?)?;

    let file = target().join("dist-program").join(LICENCES_FILE);
    std::fs::write(&file, licences(&sbom)?)?;
    Ok(file)
}

/// Removes the file of this name that cargo-cyclonedx has written beside each manifest of the workspace.
/// Returns the text of the program's.
fn take_sbom_of_program(name: &str) -> Result<String> {
    let mut sbom = None;
    for (written, text) in repository_files()?.into_iter().filter(|(path, _)| path.ends_with(name)) {
        if Path::new(&written).starts_with("crates/tenure") {
            sbom = Some(text);
        }
        std::fs::remove_file(root().join(written))?;
    }
    sbom.context("cargo cyclonedx wrote no SBOM for crates/tenure")
}

/// Removes the crates that only build scripts use, but for the sources that one of them compiles into the
/// program.
fn remove_build_tools(sbom: &mut Value) -> Result<()> {
    let components = sbom["components"].as_array_mut().context("the SBOM has no components")?;
    let mut removed = BTreeSet::new();
    components.retain_mut(|component| {
        let is_tool = component["scope"] == "excluded" && component["name"] != COMPILED_IN;
        component["scope"] = "required".into();
        if is_tool {
            removed.insert(component["bom-ref"].to_string());
        }
        !is_tool
    });

    // The graph of dependencies must not name a removed component.
    let dependencies = sbom["dependencies"].as_array_mut().context("the SBOM has no dependencies")?;
    dependencies.retain(|dependency| !removed.contains(&dependency["ref"].to_string()));
    for dependency in dependencies {
        if let Some(used) = dependency["dependsOn"].as_array_mut() {
            used.retain(|used| !removed.contains(&used.to_string()));
        }
    }
    Ok(())
}

/// Returns the licences of all components of an SBOM. The same text is there once, with the names of its
/// libraries.
fn licences(sbom: &Value) -> Result<String> {
    let field = |item: &Value, name: &str| item[name].as_str().unwrap_or_default().to_owned();
    let components = sbom["components"].as_array().context("the SBOM has no components")?;
    let linked: BTreeSet<_> =
        components.iter().map(|component| (field(component, "name"), field(component, "version"))).collect();

    // The SBOM lacks the directories of the crates, in which the texts are.
    let metadata = output(cargo().args(["metadata", "--format-version", "1", "--locked"]))?;
    let metadata: Value = serde_json::from_str(&metadata)?;
    let packages = metadata["packages"].as_array().context("cargo metadata lists no packages")?;

    // The names of the libraries, by the text of their licence.
    let mut texts: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
    for package in packages {
        let (name, version) = (field(package, "name"), field(package, "version"));
        // Crates of this workspace have no source.
        if package["source"].is_null() || !linked.contains(&(name.clone(), version.clone())) {
            continue;
        }
        let manifest = PathBuf::from(field(package, "manifest_path"));
        for text in licence_texts(manifest.parent().context("a manifest has a directory")?)? {
            texts.entry(text).or_default().insert(format!("{name} {version}"));
        }
    }
    ensure!(!texts.is_empty(), "no library has a licence: has cargo cyclonedx changed its format?");

    let line = "=".repeat(80);
    let section = |(text, names): (&String, &BTreeSet<String>)| {
        let names: Vec<&str> = names.iter().map(String::as_str).collect();
        format!("{line}\n{}\n{line}\n\n{}\n\n", names.join("\n"), text.trim_end())
    };
    let all: String = texts.iter().map(section).collect();
    Ok(format!("Tenure contains the following libraries under their own licences.\n\n{all}"))
}

/// Returns the texts of the licence files in a crate's directory.
fn licence_texts(directory: &Path) -> Result<Vec<String>> {
    let mut find = Command::new("find");
    find.arg(directory).args(["-maxdepth", DEPTH, "-type", "f", "-size", "-100k", "("]);
    // `find` gets `( -iname A -o -iname B … )`.
    for (index, name) in LICENCES.iter().enumerate() {
        find.args(if index == 0 { &[][..] } else { &["-o"] }).args(["-iname", name]);
    }
    let found = output(find.arg(")"))?;

    // A name such as `license.rs` matches too.
    let is_source = |file: &&str| [".rs", ".c", ".h", ".py"].iter().any(|end| file.ends_with(end));
    let files = found.lines().filter(|file| !is_source(file));
    // A text in another encoding than UTF-8 must not be lost.
    files.map(|file| Ok(String::from_utf8_lossy(&std::fs::read(file)?).into_owned())).collect()
}
