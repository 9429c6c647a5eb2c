//! Table of the foreign tools that tests need, and the choice of those that a run installs.
//!
//! A test reads the path of a tool from an environment variable. If the table does not list the test, a run
//! that selects only that test leaves the variable unset, and the test counts as skipped. It never counts as
//! passed.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};

use crate::libraries;
use crate::run::{root, target};
use crate::runner::Environment;
use crate::tools;

pub(crate) struct Tool {
    /// Environment variable that gives the tests its path.
    pub(crate) variable: &'static str,
    /// Description of the part that is installed below `target/tools`.
    local: Option<&'static str>,
    /// Debian packages that root installs with apt if the tool does not work without them.
    packages: &'static [&'static str],
    /// Receives `target/tools`, installs the tool unless it is present, and returns its path.
    install: fn(&Path) -> Result<PathBuf>,
    /// Name prefixes of the tests that need it. The commands of the long tests name their tools themselves,
    /// by [`require`].
    tests: &'static [&'static str],
}

/// The only tests of the crates that need a tool.
const CCXT_TEST: &str = "divergences::ccxt_agrees_after_seeded_divergences";
const UNITS_TEST: &str = "dist::debian::tests::units_expose_little";

/// Test of the locks of all Redis libraries, in five languages.
const LOCKS_TEST: &str = "parallel::redis::libraries::";

/// Directory with the sources of the end-to-end tests.
const END_TO_END_SOURCES: &str = "tests/tests/e2e";

static TOOLS: [Tool; 14] = [
    Tool {
        variable: tools::FAKETIME,
        local: None,
        packages: &tools::FAKETIME_PACKAGES,
        install: tools::faketime,
        tests: &[
            "parallel::cluster::backup::daily_runs",
            "parallel::interfaces::formats::day_counters",
            "parallel::leases::clocks::",
            "parallel::node::node_check::peer_check_names",
            "parallel::security::released_setup::",
            "parallel::security::safeguards::",
        ],
    },
    Tool {
        variable: tools::REDIS_CLI,
        local: None,
        packages: &tools::REDIS_PACKAGES,
        install: tools::redis_cli,
        tests: &[
            LOCKS_TEST,
            "parallel::redis::clients::redis_cli",
            "parallel::redis::differential::",
            "parallel::redis::doctor::doctor_judges",
            "parallel::redis::doctor::doctor_passes",
            "parallel::redis::doctor::doctor_reports",
            "parallel::redis::doctor::doctor_uses",
            "parallel::redis::leaving::",
            "parallel::security::access_redis::connection_string",
            "parallel::security::tls::every_client",
        ],
    },
    Tool {
        variable: tools::PYTHON,
        local: Some("Redis and gRPC libraries for Python, with pip"),
        packages: &libraries::PYTHON_PACKAGES,
        install: libraries::python,
        tests: &[
            LOCKS_TEST,
            "parallel::clients::faults::",
            "parallel::clients::first_bot::",
            "parallel::interfaces::python::",
            "parallel::node::traces::order_has",
            "parallel::redis::clients::redis_py",
            "parallel::redis::election::",
            "parallel::redis::leaving::",
            "parallel::redis::messages::messages_arrive",
            "parallel::redis::sentinel::redis_py",
            "parallel::redis::three_masters::",
            "parallel::redis::transactions::",
            "parallel::security::tls::every_client",
            "parallel::trading::bot::",
            "parallel::trading::experiments::added_coins",
            "parallel::trading::experiments::bot_that_ignores",
            "parallel::trading::experiments::manual_bot",
            "parallel::trading::run::",
        ],
    },
    Tool {
        variable: tools::VENUE_PYTHON,
        local: Some("ccxt and other exchange clients, with pip"),
        packages: &libraries::PYTHON_PACKAGES,
        install: libraries::venue_python,
        tests: &[
            CCXT_TEST,
            "exclusive::port::",
            "parallel::trading::exchange::binance_clients",
            "parallel::trading::gateway_clients::",
            "parallel::trading::port::",
        ],
    },
    Tool {
        variable: tools::NODE_MODULES,
        local: Some("Redis libraries for Node.js, with npm"),
        packages: &libraries::NODE_PACKAGES,
        install: libraries::node_modules,
        tests: &[
            LOCKS_TEST,
            "parallel::redis::clients::ioredis",
            "parallel::redis::clients::node_redis",
            "parallel::redis::sentinel::ioredis",
            "parallel::redis::sentinel::node_redis",
        ],
    },
    Tool {
        variable: tools::CHROMIUM,
        local: None,
        packages: &tools::CHROMIUM_PACKAGES,
        install: |_| tools::chromium(),
        tests: &["exclusive::console::"],
    },
    Tool {
        variable: tools::CONSOLE_MODULES,
        local: Some("Playwright and axe-core, with npm"),
        packages: &libraries::NODE_PACKAGES,
        install: libraries::console_modules,
        tests: &["exclusive::console::"],
    },
    Tool {
        variable: tools::PHP,
        local: None,
        packages: &libraries::PHP_PACKAGES,
        install: |_| libraries::php(),
        tests: &[LOCKS_TEST],
    },
    Tool {
        variable: tools::RUBY,
        local: None,
        packages: &libraries::RUBY_PACKAGES,
        install: |_| libraries::ruby(),
        tests: &[LOCKS_TEST],
    },
    Tool {
        variable: tools::HIREDIS,
        local: Some("a Redis client in C, compiled here"),
        packages: &libraries::HIREDIS_PACKAGES,
        install: libraries::hiredis,
        tests: &[LOCKS_TEST],
    },
    Tool {
        variable: tools::PROMETHEUS,
        local: Some("Prometheus, unpacked from Debian's package"),
        packages: &[],
        install: tools::prometheus,
        tests: &[
            "parallel::interfaces::monitoring::panel_queries",
            "parallel::interfaces::monitoring::rules_pass",
        ],
    },
    Tool {
        variable: tools::ALERTMANAGER,
        local: Some("Alertmanager, unpacked from Debian's package"),
        packages: &[],
        install: tools::alertmanager,
        tests: &[
            "parallel::interfaces::monitoring::causes_inhibit",
            "parallel::interfaces::monitoring::routes_follow",
        ],
    },
    Tool {
        variable: tools::STRACE,
        local: None,
        packages: &tools::STRACE_PACKAGES,
        install: |_| tools::strace(),
        tests: &["parallel::cluster::faults::"],
    },
    Tool {
        variable: tools::SYSTEMD_ANALYZE,
        local: None,
        packages: &tools::SYSTEMD_PACKAGES,
        install: |_| tools::systemd_analyze(),
        tests: &[UNITS_TEST],
    },
];

/// Returns the tools that the selected tests need. `is_selected` receives the full name of a test.
pub(crate) fn needed_by(is_selected: impl Fn(&str) -> bool) -> Result<Vec<&'static Tool>> {
    let mut selected = test_names()?;
    selected.retain(|name| is_selected(name));

    let is_selected_prefix = |prefix: &str| selected.iter().any(|name| name.starts_with(prefix));
    Ok(TOOLS.iter().filter(|tool| tool.tests.iter().copied().any(is_selected_prefix)).collect())
}

/// Returns the message that announces what [`install`] can install, and where. `checks` adds the linters of
/// `cargo xtask check`.
pub(crate) fn announcement(needed: &[&Tool], checks: bool, is_root: bool) -> String {
    let mut local: Vec<&str> = needed.iter().filter_map(|tool| tool.local).collect();
    let mut packages: BTreeSet<&str> = needed.iter().flat_map(|tool| tool.packages).copied().collect();
    if checks {
        local.push("linters and the generator of the Python stubs, with pip and npm");
        packages.extend(libraries::PYTHON_PACKAGES);
        packages.extend(libraries::NODE_PACKAGES);
        packages.extend(tools::SHELLCHECK_PACKAGES);
    }
    if local.is_empty() && packages.is_empty() {
        return "It installs nothing.".to_owned();
    }

    let directory = tools_directory().display().to_string();
    let mut lines = Vec::new();
    if !local.is_empty() {
        lines.push(format!("It installs below {directory}, unless they are present:"));
        lines.extend(local.iter().map(|description| format!("    {description}")));
    }
    if !packages.is_empty() {
        lines.push(if is_root {
            "It installs on this system with apt, unless their programs are present:".to_owned()
        } else {
            format!(
                "Only root can install these Debian packages. If one is missing, and does not work when unpacked \
                 below {directory}, its tests are skipped:"
            )
        });
        lines.push(format!("    {}", Vec::from_iter(packages).join(" ")));
    }
    lines.join("\n")
}

/// Result of [`install`].
pub(crate) struct Installed {
    /// Variables with the paths of the tools that are present.
    pub(crate) environment: Environment,
    /// For each tool that is missing, a message with the cause and the remedy.
    pub(crate) warnings: Vec<String>,
}

/// Installs the tools that are not present. A tool that cannot be installed skips its tests, except in CI,
/// where it is an error.
pub(crate) fn install(needed: &[&Tool]) -> Result<Installed> {
    let mut environment = Environment::new();
    let mut warnings = Vec::new();
    for tool in needed {
        let variable = tool.variable;
        match tool.path() {
            Ok(path) => environment.push((variable, path.into())),
            Err(error) if tools::is_ci() => return Err(error.context(format!("CI requires {variable}"))),
            Err(error) => {
                warnings.push(format!("WARNING: the tests that need {variable} are skipped: {error:#}"))
            }
        }
    }

    environment.extend(tools::unpacked_libraries(&tools_directory())?);
    Ok(Installed { environment, warnings })
}

/// Installs the tools with these variables unless they are present, and returns the environment that names
/// them. Fails if one cannot be installed.
pub(crate) fn require(variables: &[&'static str]) -> Result<Environment> {
    let mut environment = Environment::new();
    for &variable in variables {
        let tool = TOOLS.iter().find(|tool| tool.variable == variable);
        let tool = tool.with_context(|| format!("the table in {} lacks {variable}", file!()))?;
        environment.push((variable, tool.path()?.into()));
    }

    environment.extend(tools::unpacked_libraries(&tools_directory())?);
    Ok(environment)
}

impl Tool {
    /// Returns the path of the tool, which is installed unless it is present.
    fn path(&self) -> Result<PathBuf> {
        let directory = tools_directory();
        std::fs::create_dir_all(&directory)?;
        (self.install)(&directory)
    }
}

fn tools_directory() -> PathBuf {
    target().join("tools")
}

/// Returns the full name of each test that can need a tool.
///
/// The names are read from the sources. The test programs could list them only after the build, which is too
/// late to announce the tools, and to install them beside it.
fn test_names() -> Result<Vec<String>> {
    let mut names = vec![CCXT_TEST.to_owned(), UNITS_TEST.to_owned()];
    for module in modules(&root().join(END_TO_END_SOURCES), "")? {
        for after_attribute in module.source.split("#[test]").skip(1) {
            let Some((_, signature)) = after_attribute.split_once("fn ") else { continue };
            let Some((function, _)) = signature.split_once('(') else { continue };
            names.push(format!("{}{function}", module.prefix));
        }
    }
    Ok(names)
}

/// Source file of the end-to-end tests.
struct Module {
    /// Start of the names of its tests, such as `parallel::redis::clients::`.
    prefix: String,
    source: String,
}

/// Returns the Rust files below a directory, whose own module has this prefix.
fn modules(directory: &Path, directory_prefix: &str) -> Result<Vec<Module>> {
    let mut found = Vec::new();
    for entry in std::fs::read_dir(directory).with_context(|| directory.display().to_string())? {
        let path = entry?.path();
        let prefix = match path.file_stem().and_then(|stem| stem.to_str()) {
            Some("mod") | None => directory_prefix.to_owned(),
            Some(name) => format!("{directory_prefix}{name}::"),
        };

        if path.is_dir() {
            found.extend(modules(&path, &prefix)?);
        } else if path.extension().is_some_and(|extension| extension == "rs") {
            found.push(Module { prefix, source: std::fs::read_to_string(&path)? });
        }
    }
    Ok(found)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_prefix_matches_a_test() {
        let names = test_names().unwrap();
        for prefix in TOOLS.iter().flat_map(|tool| tool.tests).copied() {
            assert!(names.iter().any(|name| name.starts_with(prefix)), "no test begins with {prefix}");
        }
    }

    /// A full run installs every tool, so it cannot show that the table lacks a module.
    #[test]
    fn table_lists_each_module_that_names_a_tool() {
        let mut modules = modules(&root().join(END_TO_END_SOURCES), "").unwrap();
        modules.retain(|module| !module.prefix.starts_with("long::"));

        for Module { prefix, source } in &modules {
            let overlaps = |listed: &str| listed.starts_with(prefix.as_str()) || prefix.starts_with(listed);
            for tool in TOOLS.iter().filter(|tool| source.contains(&format!("\"{}\"", tool.variable))) {
                assert!(tool.tests.iter().copied().any(overlaps), "{} must list {prefix}", tool.variable);
            }
        }
    }

    #[test]
    fn announcement_names_packages_and_directory() {
        let needed = needed_by(|name| name.starts_with("exclusive::console::")).unwrap();

        let as_root = announcement(&needed, false, true);
        assert!(as_root.contains(&tools_directory().display().to_string()), "{as_root}");
        assert!(as_root.contains("with apt"), "{as_root}");
        assert!(as_root.ends_with("  chromium fonts-dejavu-core nodejs npm"), "{as_root}");

        let as_user = announcement(&needed, false, false);
        assert!(as_user.contains("skipped") && !as_user.contains("with apt"), "{as_user}");
    }

    #[test]
    fn linters_are_announced_only_with_checks() {
        assert_eq!(announcement(&[], false, true), "It installs nothing.");
        assert!(announcement(&[], true, true).contains("shellcheck"));
    }
}
