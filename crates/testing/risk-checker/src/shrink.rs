//! Shrinks a failing run by delta debugging: removes steps as long as a violation of the same kind remains.

use domain::FeatureLevel;

use crate::step::Step;
use crate::violation::{Kind, Tally, Violation};

/// Run of one desk. Any selection of its steps is a run too.
pub(crate) trait Replayable {
    type Event: Copy;

    /// Market of the desk, as `--market` names it.
    const MARKET: &str;

    /// Lets the actors of a seed take their steps.
    fn from_seed(seed: u64, steps: usize, level: FeatureLevel) -> Self;

    /// Repeats steps with all probes, up to the first violation of a kind.
    fn replay(steps: &[Step<Self::Event>], level: FeatureLevel, until: Kind) -> Self;

    /// Returns the steps that were applied. Those that had become impossible are left out.
    fn steps(&self) -> &[Step<Self::Event>];

    fn tally(&self) -> &Tally<Self::Event>;

    /// Returns the golden script that leads to a violation.
    fn script(&self, violation: &Violation<Self::Event>, level: FeatureLevel) -> String;
}

/// Returns a run with a violation of this kind, from which no single step can be removed. It removes chunks
/// of steps, and halves their size after each pass.
pub(crate) fn shrink<R: Replayable>(mut run: R, level: FeatureLevel, kind: Kind) -> R {
    let mut chunk = run.steps().len().div_ceil(2);

    loop {
        let length_before = run.steps().len();

        // From the end, because late steps depend on early ones and not the reverse.
        let mut end = run.steps().len();
        while end > 0 {
            let start = end.saturating_sub(chunk);
            let without_chunk = [&run.steps()[..start], &run.steps()[end..]].concat();
            let shorter = R::replay(&without_chunk, level, kind);
            if shorter.tally().find(kind).is_some() {
                run = shorter;
            }

            // A replay stops at the violation and skips impossible steps, so it can lose more than the chunk.
            end = start.min(run.steps().len());
        }

        if chunk == 1 && run.steps().len() == length_before {
            return run;
        }
        chunk = chunk.div_ceil(2);
    }
}
