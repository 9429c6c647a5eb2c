//! The preset for Freqtrade: what the keeper must know of that bot, so that a standby continues its trades.
//!
//! In reading order:
//! * `configuration`: its settings, and what follows from them;
//! * `loader`: asks Freqtrade for them; `imitation`: reads them where its interpreter is not found;
//! * `inspection`: follows changes of its files;
//! * `pause`: carries its owner's `/pause` or `/stop` to the next holder;
//! * `trades`: reads its database; `view`: tells the cluster of its open trades and their stop prices.

mod configuration;
mod imitation;
mod inspection;
mod loader;
mod pause;
pub(crate) mod trades;
mod view;

pub(crate) use self::configuration::{Configuration, Database};
pub(crate) use self::inspection::{Condition, Inspection};
pub(crate) use self::pause::Pause;
pub(crate) use self::view::ViewReporter;
