//! Inverts one comparison of feature levels, to show that the pinned logs notice a change of its branch.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::panic::Location;
use std::sync::atomic::{AtomicBool, Ordering};

use crate::ON;

/// The file and the line of a comparison.
pub type Branch = (&'static str, u32);

#[derive(Default)]
struct Trial {
    inverted: Option<Branch>,
    reached: BTreeSet<Branch>,
}

/// Whether any thread has begun a trial. It spares all other programs the thread-local variable.
static HAS_TRIALS: AtomicBool = AtomicBool::new(false);

thread_local! {
    static TRIAL: RefCell<Trial> = RefCell::default();
}

/// Returns the result of the caller's comparison, unless a trial inverts it.
#[inline]
#[track_caller]
pub fn decide(result: bool) -> bool {
    if !ON || !HAS_TRIALS.load(Ordering::Relaxed) {
        return result;
    }

    let caller = Location::caller();
    let branch = (caller.file(), caller.line());
    TRIAL.with_borrow_mut(|trial| {
        trial.reached.insert(branch);
        result != (trial.inverted == Some(branch))
    })
}

/// Runs `work` with at most one branch inverted. Returns its result, and the branches that it has reached.
pub fn trial<T>(inverted: Option<Branch>, work: impl FnOnce() -> T) -> (T, BTreeSet<Branch>) {
    HAS_TRIALS.store(true, Ordering::Relaxed);
    TRIAL.set(Trial { inverted, reached: BTreeSet::new() });
    let result = work();
    (result, TRIAL.take().reached)
}
