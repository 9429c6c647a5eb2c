//! JSON body of a request that gives external orders to a strategy. Missing fields are accepted here, because
//! the service reports them together with all other errors.

use serde::Deserialize;
use utoipa::ToSchema;
use wire::v1;

use crate::request::{ChangeReason, InvalidRequest};

#[derive(Default, Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
#[schema(as = AdoptOrders)]
pub struct Adopt {
    #[schema(required, examples("main"))]
    account: String,
    #[schema(required, examples("manual"))]
    strategy: String,
    /// For a dry run without `order_ids`: only the orders of this symbol.
    symbol: String,
    /// At most 200, and required without `dry_run`. A dry run without any selects the open external orders.
    order_ids: Vec<u64>,
    dry_run: bool,
    actor: String,
    /// Required without `dry_run`.
    reason: String,
    request_id: Option<String>,
}

impl Adopt {
    pub fn into_wire(self) -> Result<v1::AdoptRequest, InvalidRequest> {
        let Self { account, strategy, symbol, order_ids, dry_run, actor, reason, request_id } = self;
        let (reason, request_id) = ChangeReason { actor, reason, request_id }.into_wire()?;
        Ok(v1::AdoptRequest { account, strategy, symbol, order_ids, dry_run, reason, request_id })
    }
}
