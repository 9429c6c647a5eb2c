//! Shrinks a failing run by delta debugging: removes steps as long as a violation of the same kind remains.

use domain::FeatureLevel;

use crate::run::Run;
use crate::violation::Kind;

/// Returns a run with a violation of this kind, from which no single step can be removed.
pub(crate) fn shrink(mut run: Run, level: FeatureLevel, kind: Kind) -> Run {
    let mut chunk = run.steps.len().div_ceil(2);

    loop {
        let length_before = run.steps.len();

        // From the end, because late steps depend on early ones and not the reverse.
        let mut end = run.steps.len();
        while end > 0 {
            let start = end.saturating_sub(chunk);
            let shorter = Run::replay(&[&run.steps[..start], &run.steps[end..]].concat(), level, kind);
            if shorter.tally.find(kind).is_some() {
                run = shorter;
            }
            end = start.min(run.steps.len());
        }

        if chunk == 1 && run.steps.len() == length_before {
            return run;
        }
        chunk = chunk.div_ceil(2);
    }
}
