//! `cargo xtask …`: checks, tests, benchmarks and other maintenance commands of this repository.
//!
//! Each group of commands is a module. A new command needs a line in [`dispatch`] and one in [`USAGE`]. The exit code
//! is 0 only if the command succeeded and found nothing wrong.

mod bench;
mod cases;
mod check;
mod circles;
mod compatibility;
mod demo;
mod dist;
mod documents;
mod libraries;
mod on_request;
mod planted;
mod profile;
mod rules;
mod run;
mod sim;
mod suites;
mod test;
mod tidy;
mod timing;
mod tools;
mod wording;

use std::process::ExitCode;

use anyhow::Result;

use profile::Profile;
use test::Extent;

const USAGE: &str = "\
cargo xtask check                       read-only checks: format, lints, docs, dependency rules, tidiness, compatibility page
cargo xtask fix                         write what a machine can fix: format, lints, compatibility page
cargo xtask test [--quick|--whole]      all kinds of tests, with the real binary and foreign clients; of the slow tests only a
                                        third, which changes with the commit; --whole runs all of them with the release build, --quick
                                        shortens them
cargo xtask test FILTER                 tests whose name contains FILTER
cargo xtask clients                     test the locks of every Redis library at every node while leaders are killed; writes
                                        docs/redis-compatibility.md; 5 minutes
cargo xtask compatibility               write docs/redis-compatibility.md from the command table and the last run of `clients`
cargo xtask suites [redis-py|tcl]       run the lock tests of redis-py and the test suite of Redis against three nodes
cargo xtask suites resp-compatibility PATH
                                        run the cases of a resp-compatibility clone at PATH, by command group; fails if a case
                                        fails that uses only served commands
cargo xtask soak [--minutes M] [--seed S]
                                        full load while nodes lag, freeze, are killed and stopped, and lack processor time; 30
                                        minutes
cargo xtask soak stalls [--minutes M]   full load while the leader's disk stalls; 30 minutes, needs strace
cargo xtask sim --seeds N [--from S]    run N simulated clusters; without --from the commit determines the first seed
cargo xtask sim --seed S                run one simulated cluster and show its output
cargo xtask sim --planted [NAME]        run seeds until each planted bug, or the named one, is found
cargo xtask differential --steps N [--seed S]
                                        send the same requests to a cluster and to redis-server, and compare each reply
cargo xtask power --cuts N [--seed S]   cut the power of nodes and log, and flip bits; needs root
cargo xtask orders [COUNT]              follow COUNT orders from authorisation to history, and measure their memory and how
                                        soon they are found; 100000 orders, 15 minutes
cargo xtask gateway [KILLS]             let the cluster send 40 orders for each crash of the sending node, and compare them
                                        with the exchange's ledger; 50 crashes, 15 minutes
cargo xtask bench etcd                  compare Tenure with etcd; writes docs/benchmarks; 14 minutes
cargo xtask bench etcd --trial [NAME]   the same briefly, or one scenario of it; writes to the build directory
cargo xtask bench take-over [SCENARIO…] [--kills N] [--trial]
                                        failovers of a desk with hundreds of symbols; prints each figure with its goal; 8 minutes
cargo xtask demo partition              Redis with Sentinel and Tenure under the same partition; writes docs/partition.svg; 2
                                        minutes, needs namespaces
cargo xtask upgrade [RELEASED]          upgrade nodes of the last release one by one under load, and back, and finish the
                                        upgrade; builds the release unless RELEASED is its binary; 10 minutes
cargo xtask dist                        build the Debian package, the archive, the debug information and the SBOM, into target/dist;
                                        15 minutes
cargo xtask dist --binary PATH          the same with a program that is built already
cargo xtask dist --test                 install, upgrade, remove and purge the package on simulated machines with systemd; set up three
                                        with TLS by the commands of the documents; run the tests of scripts with the packaged
                                        program; needs root
cargo xtask installed                   install the program with `cargo install --git` outside the checkout, and flood its
                                        nodes with scripts that loop and allocate; 15 minutes
cargo xtask fixture N                   write a data directory of format N, which later builds must open
cargo xtask replies VERSION [RELEASED]  record the HTTP and Redis replies of a release, which later builds must give, too; RELEASED
                                        is its binary if it is not this build";

const SOAK_MINUTES: &str = "30";

const ORDERS: u64 = 100_000;

/// Ten crashes at each step of an order on its way to the exchange.
const GATEWAY_KILLS: u64 = 50;

fn main() -> ExitCode {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let arguments: Vec<&str> = arguments.iter().map(String::as_str).collect();
    match dispatch(&arguments) {
        Ok(true) => ExitCode::SUCCESS,
        Ok(false) => ExitCode::FAILURE,
        Err(error) => {
            eprintln!("xtask: {error:#}");
            ExitCode::FAILURE
        }
    }
}

/// Runs a command. Returns false if it found something wrong.
fn dispatch(arguments: &[&str]) -> Result<bool> {
    match arguments {
        ["check"] => check::check(),
        ["fix"] => check::fix(),
        ["test"] => test::test(Extent::Share, None),
        ["test", "--quick"] => test::test(Extent::Quick, None),
        ["test", "--whole"] => test::test(Extent::Whole, None),
        ["test", "--quick", filter] | ["test", filter, "--quick"] => test::test(Extent::Quick, Some(filter)),
        ["test", filter] if !filter.starts_with('-') => test::test(Extent::Whole, Some(filter)),
        ["clients"] => on_request::clients(),
        ["compatibility"] => compatibility::fix(),
        ["suites"] => suites::all(),
        ["suites", name] => suites::one(name),
        ["suites", "resp-compatibility", clone] => suites::resp_compatibility(clone),
        ["soak"] => on_request::soak(SOAK_MINUTES, None),
        ["soak", "--minutes", minutes] => on_request::soak(minutes, None),
        ["soak", "--seed", seed] => on_request::soak(SOAK_MINUTES, Some(seed.parse()?)),
        ["soak", "--minutes", minutes, "--seed", seed] => on_request::soak(minutes, Some(seed.parse()?)),
        ["soak", "stalls"] => on_request::soak_stalls(SOAK_MINUTES),
        ["soak", "stalls", "--minutes", minutes] => on_request::soak_stalls(minutes),
        ["sim", "--seed", seed] => sim::one(seed.parse()?),
        ["sim", "--seeds", count] => sim::sim(count.parse()?, None),
        ["sim", "--seeds", count, "--from", first] => sim::sim(count.parse()?, Some(first.parse()?)),
        ["sim", "--planted"] => planted::search(None),
        ["sim", "--planted", name] => planted::search(Some(name)),
        ["differential", "--steps", steps] => on_request::differential(steps.parse()?, None),
        ["differential", "--steps", steps, "--seed", seed] => {
            on_request::differential(steps.parse()?, Some(seed.parse()?))
        }
        ["power", "--cuts", cuts] => on_request::power(Profile::Release, cuts.parse()?, None),
        ["power", "--cuts", cuts, "--seed", seed] => {
            on_request::power(Profile::Release, cuts.parse()?, Some(seed.parse()?))
        }
        ["orders"] => on_request::orders(ORDERS),
        ["orders", count] => on_request::orders(count.parse()?),
        ["gateway"] => on_request::gateway(GATEWAY_KILLS),
        ["gateway", kills] => on_request::gateway(kills.parse()?),
        ["bench", "etcd"] => bench::etcd(),
        ["bench", "etcd", "--trial"] => bench::etcd_trial(None),
        ["bench", "etcd", "--trial", name] => bench::etcd_trial(Some(name)),
        ["bench", "take-over", arguments @ ..] => bench::take_over(arguments),
        ["demo", "partition"] => demo::partition(),
        ["demo", "partition", demo::INSIDE] => demo::inside(),
        ["upgrade"] => on_request::upgrade(None),
        ["upgrade", released] => on_request::upgrade(Some(released)),
        ["dist"] => dist::dist(None),
        ["dist", "--binary", binary] => dist::dist(Some(binary)),
        ["dist", "--test"] => dist::test(),
        ["installed"] => on_request::installed(),
        ["fixture", number] => on_request::fixture(number),
        ["replies", version] => on_request::replies(version, None),
        ["replies", version, released] => on_request::replies(version, Some(released)),
        ["help" | "--help" | "-h"] => {
            println!("{USAGE}");
            Ok(true)
        }
        _ => {
            eprintln!("{USAGE}");
            Ok(false)
        }
    }
}
