//! Conversions of the records about bots: their grants, their unsaved orders, and hand-overs.

use domain::orders::OrderId;
use domain::trading::bots::{Grants, UnsavedOrder};
use domain::{LeaseName, StrategyId, Token};

use crate::log;
use crate::stored::stored_map;

stored_map! {
    StrategyId => Grants as log::GrantsRow {
        strategy => { present, ended_at: ended_at_ns, failures: failures_ns, looping_until: looping_until_ns }
    }
    OrderId => UnsavedOrder as log::UnsavedOrderRow { order => { position: key, token } }
    LeaseName => Token as log::HandOverRow { lease => token }
}
