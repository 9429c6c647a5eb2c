//! Messages for `tenure upgrade plan`: what the feature levels that the cluster lacks will change for its
//! desk.

use domain::{FeatureLevel, State};

mod safe_defaults;

/// Returns the effects of the newest level if the cluster lacks it; nothing for an empty desk.
pub fn upgrade_effects(state: &State) -> Vec<String> {
    if state.level() == FeatureLevel::NEWEST || state.trading().configuration.accounts().next().is_none() {
        return Vec::new();
    }

    let skipped = (!state.level().is_served())
        .then(|| "the rules of the skipped versions begin too; CHANGELOG.md lists them".to_owned());
    skipped.into_iter().chain(safe_defaults::effects(state)).collect()
}
