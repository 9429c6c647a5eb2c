//! Metrics of the elections.

use domain::Elections;
use domain::elections::history::History;

use super::ScrapeData;
use super::instrument::{Instrument, Samples, counter, gauge, labelled};

/// Every node reads these from its state, so take the `max` and not the `sum`.
pub(super) const ELECTIONS: &[Instrument] = &[
    gauge("tenure_election_held", "1 if this election has a holder.", |seen| {
        by_election(seen, |history| history.present().is_some().into())
    }),
    counter("tenure_election_grants_total", "Grants of this election to a holder.", |seen| {
        by_election(seen, |history| history.grant_count)
    }),
];

fn by_election(seen: &ScrapeData<'_>, value: fn(&History) -> u64) -> Samples {
    let elections = seen.sources.replica.local().elections().clone();
    let Elections { declared, histories } = &*elections;
    labelled("election", declared.keys().filter_map(|name| Some((name, value(histories.get(name)?)))))
}
