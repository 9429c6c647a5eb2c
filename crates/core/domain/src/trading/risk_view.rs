//! View of the trading records together with the open orders, on which every check and every figure is
//! computed.

use crate::FeatureLevel;
use crate::trading::exposure::Exposures;
use crate::trading::records::Trading;

/// Records that an order is checked against.
#[derive(Clone, Copy, Debug)]
pub struct RiskView<'a> {
    pub trading: &'a Trading,
    pub exposures: &'a Exposures,
    /// Feature level of the group, which selects the rules.
    pub level: FeatureLevel,
}
