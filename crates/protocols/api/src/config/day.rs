//! Sets the trading day back after the clocks of the nodes were ahead.
//!
//! The request names no day, and a day that is not ahead stays. So the command cannot reset the counters of
//! the day.

use domain::desk::status::{self, RiskProblem};
use domain::trading::command::TradingAction;
use tonic::Status;
use wire::v1;

use super::{Config, require_reason};
use crate::risk::date;
use crate::write_id::WriteId;

impl Config {
    pub(super) async fn set_day_back(
        &self,
        id: &WriteId,
        request: v1::SetDayRequest,
    ) -> Result<v1::SetDayResponse, Status> {
        let v1::SetDayRequest { reason, request_id: _ } = request;
        let reason = require_reason(reason)?;

        let wall_ms = (self.wall_ms)();
        let (header, (logged_day, ahead)) = self
            .read(|state| (state.trading().figures().day(), status::day_ahead(state.desk(), wall_ms)))
            .await?;
        // `day` is the trading day in the log, and `today` the one by this node's clock.
        let Some(RiskProblem::DayAhead { day, today }) = ahead else {
            return Ok(v1::SetDayResponse { header: Some(header), day: date(logged_day), changed: false });
        };

        let audit = self.audit("desk set-day", format!("{} → {}", date(day), date(today)), reason);
        let (header, changed) = self.switch(id, TradingAction::SetDay { day: today, audit }).await?;
        Ok(v1::SetDayResponse { header: Some(header), day: date(today), changed })
    }
}
