//! JSON format of positions, balances, findings, transfers and reconciliation reports. `tenure … -o json` prints the same. The
//! fields are described in `proto/tenure/v1/account.proto`.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use wire::v1;

use crate::convert::{list, rfc3339, sorted};
use crate::record::record;

record! {
    #[derive(Debug, Serialize, ToSchema)]
    pub struct Position from v1::Position {
        pub account: String,
        /// Null in the row of the whole account.
        pub strategy: Option<String>,
        pub symbol: String,
        /// Bought less sold, after fees in the base asset, with the adjustments of operators.
        pub quantity: String,
        pub by_hand: String,
        pub restored: String,
        pub open_buy: String,
        pub open_sell: String,
        pub cost: Option<String>,
        pub price: Option<String>,
        /// Realised and unrealised profit in the quote asset. Null until the symbol has a price.
        pub profit: Option<String>,
        pub fees: BTreeMap<String, String> = sorted(fees),
        pub limits: Vec<LimitUsage> = list(limits),
    }
}

record! {
    #[derive(Debug, Serialize, ToSchema)]
    pub struct LimitUsage from v1::LimitUsage {
        pub limit: String,
        pub scope: String,
        pub used: String,
        pub allowed: String,
        pub share: f64,
    }
}

record! {
    #[derive(Debug, Serialize, ToSchema)]
    pub struct Balance from v1::Balance {
        pub account: String,
        pub asset: String,
        /// The sum of `opening`, `fills`, `transfers` and `adjustments`, less `fees`.
        pub expected: String,
        /// The balance that the exchange has last reported.
        pub actual: String,
        /// `agrees`, `finding`, `pending` or `provisional`.
        pub state: String,
        pub opening: String,
        pub fills: String,
        pub fees: String,
        pub transfers: String,
        pub adjustments: String,
    }
}

record! {
    #[derive(Debug, Serialize, ToSchema)]
    pub struct Finding from v1::Finding {
        pub id: u64,
        pub account: String,
        pub asset: String,
        pub expected: String,
        pub actual: String,
        pub since: Option<String> = rfc3339(since_ms),
        pub effect: String,
    }
}

#[derive(Debug, Serialize, ToSchema)]
pub struct Accepted {
    pub id: u64,
    pub accepted: bool,
}

record! {
    #[derive(Debug, Serialize, ToSchema)]
    pub struct Transfer from v1::Transfer {
        pub account: String,
        pub asset: String,
        pub amount: String,
        pub at: Option<String> = rfc3339(at_ms),
    }
}

#[derive(Debug, Serialize, ToSchema)]
#[schema(as = Reconciliation)]
pub struct Report {
    pub account: String,
    pub agrees: bool,
    pub discrepancies: Vec<Discrepancy>,
}

record! {
    #[derive(Debug, Serialize, ToSchema)]
    pub struct Discrepancy from v1::Discrepancy {
        pub code: String,
        pub what: String,
        pub next: String,
    }
}

impl From<v1::AccountReport> for Report {
    fn from(v1::AccountReport { account, discrepancies }: v1::AccountReport) -> Self {
        Self { account, agrees: discrepancies.is_empty(), discrepancies: list(discrepancies) }
    }
}

#[derive(Default, Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
#[schema(as = AdjustPosition)]
pub struct Adjust {
    #[schema(required, examples("main"))]
    pub account: String,
    /// Required unless `from` is set.
    #[schema(examples("manual"))]
    pub strategy: String,
    #[schema(required, examples("BTCUSDT"))]
    pub symbol: String,
    /// A decimal that is added to the position. Negative to subtract.
    #[schema(required, examples("0.5"))]
    pub by: String,
    pub from: Option<Source>,
    /// The cost of one unit. Default: the market price.
    pub price: Option<String>,
    pub actor: String,
    #[schema(required, examples("opening stock"))]
    pub reason: String,
    pub request_id: Option<String>,
}

/// The origin of a quantity: trades by hand, or orders found after a restore.
#[derive(Serialize, Deserialize, ToSchema)]
#[serde(remote = "Self", rename_all = "kebab-case")]
#[schema(as = PositionSource)]
pub enum Source {
    ByHand,
    Restored,
}

text::any_case!(Source and Serialize);
