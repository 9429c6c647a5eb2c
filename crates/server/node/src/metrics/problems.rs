//! The problems of `tenure status`, counted by their code.
//!
//! A diagnosis asks the other nodes, and a scrape must not wait for them. So each scrape reports the last
//! diagnosis, and starts the next one in the background. A node that nobody scrapes makes none.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use api::cluster::Cluster;
use controller::NoteKind;
use diagnosis::Code;
use tokio::runtime::Handle;
use wire::v1::DiagnoseRequest;
use wire::v1::cluster_service_server::ClusterService;

/// Shortest time between two diagnoses.
const DIAGNOSIS_INTERVAL: Duration = Duration::from_secs(5);

/// Age beyond which a diagnosis is no longer reported. Prometheus, too, forgets a sample after this time.
const DIAGNOSIS_AGE_MAX: Duration = Duration::from_secs(300);

pub(crate) struct Problems {
    cluster: Cluster,
    runtime: Handle,
    last: Mutex<LastDiagnosis>,
}

#[derive(Default)]
struct LastDiagnosis {
    began: Option<Instant>,
    counts: BTreeMap<String, u64>,
}

impl Problems {
    pub(crate) fn new(cluster: Cluster, runtime: Handle) -> Arc<Self> {
        Arc::new(Self { cluster, runtime, last: Mutex::default() })
    }

    /// Returns the number of problems for every code; nothing without a recent diagnosis.
    pub(super) fn counts(self: &Arc<Self>) -> BTreeMap<String, u64> {
        let mut last = self.last();
        let age = last.began.map_or(Duration::MAX, |began| began.elapsed());
        if age > DIAGNOSIS_AGE_MAX {
            last.counts.clear();
        }
        if age >= DIAGNOSIS_INTERVAL {
            last.began = Some(Instant::now());
            self.runtime.spawn(self.clone().diagnose());
        }
        last.counts.clone()
    }

    /// Makes a diagnosis, and stores the number of its problems by code. After a failure the old ones stay.
    async fn diagnose(self: Arc<Self>) {
        let Ok(answer) = self.cluster.diagnose(tonic::Request::new(DiagnoseRequest::default())).await else {
            return;
        };

        // Every code starts at zero, so that its series exists without a problem too. `RulesDiffer` is only a
        // note, and so is no `Code`.
        let codes = Code::ALL.iter().map(|code| code.as_str()).chain([NoteKind::RulesDiffer.code()]);
        let mut counts: BTreeMap<String, u64> = codes.map(|code| (code.to_owned(), 0)).collect();
        for problem in answer.into_inner().diagnosis.unwrap_or_default().problems {
            *counts.entry(problem.code).or_default() += 1;
        }
        self.last().counts = counts;
    }

    fn last(&self) -> MutexGuard<'_, LastDiagnosis> {
        self.last.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use api::risk::RiskCode;

    use super::*;

    #[test]
    fn every_warning_has_a_code() {
        let of_leader = NoteKind::ALL.into_iter().filter(|kind| kind.is_warning()).map(NoteKind::code);
        for name in of_leader.chain(RiskCode::PROBLEMS.map(RiskCode::as_str)) {
            assert!(Code::from_name(name).is_some(), "{name}");
        }
    }
}
