//! The diagnosis of a cluster: the view of all nodes, the failure tolerance, and the problems with their next
//! steps.
//!
//! [`diagnose`] is a pure function of the nodes' answers. A node collects them from its peers, and serves the
//! result over gRPC and HTTP. The command line collects them from its endpoints.
//!
//! In reading order: `survey` (the answers), `view` (the nodes and the quorum), `problem` (the codes), and
//! the problems of the `cluster`, of its members' `addresses`, of `trading`, of [`repetition`], of
//! [`security`], of lost `safeguards`, of access `tokens` and of the nodes' `self_checks`. [`decisions`]
//! shows the operators' silences and accepted absences, [`verdict`] says whether an account can trade,
//! [`disk`] forecasts when a disk is full, and [`limits`] has the thresholds.

mod addresses;
mod cluster;
pub mod decisions;
pub mod disk;
pub mod limits;
mod problem;
pub mod repetition;
pub mod runbook;
mod safeguards;
pub mod security;
mod self_checks;
mod survey;
mod tokens;
mod trading;
pub mod verdict;
mod view;

pub use problem::Code;
pub use survey::Survey;
use wire::v1;

/// Returns the diagnosis at a wall-clock time, in milliseconds since 1970.
pub fn diagnose(mut survey: Survey, now_ms: i64) -> v1::Diagnosis {
    // A node outside the cluster is a problem, and its answer must not count towards the view.
    let outsiders = survey.remove_outsiders();
    let view = view::of(&survey, now_ms);

    let mut problems = Vec::new();
    if view.cluster_id.is_empty() {
        problems.push(cluster::without_id(&survey, &view));
    } else {
        problems.extend(cluster::problems(&view));
        problems.extend(repetition::crash_loops(&survey, &view));
        problems.extend(addresses::problems(&survey, &view));
        problems.extend(trading::problems(&view));
        problems.extend(repetition::flapping_exchanges(&survey));
        problems.extend(safeguards::problems(&survey, &view));
        problems.extend(tokens::problems(&survey));
        problems.extend(cluster::upgrade(&view));
    }
    problems.extend(security::problems(&view));
    problems.extend(self_checks::problems(&view));
    problems.extend(outsiders.iter().map(|answer| cluster::outsider(answer, &view)));

    let mut diagnosis = v1::Diagnosis { problems, ..view };
    verdict::add_cluster_obstacle(&mut diagnosis);
    diagnosis
}
