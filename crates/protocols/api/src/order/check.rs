//! Runs the pre-trade check of an order as a read. It must never record anything.

use domain::FeatureLevel;
use domain::desk::requests;
use domain::orders::order::Sender;
use tonic::Status;
use wire::v1;

use crate::faults::RequestErrors;
use crate::order::view::View;
use crate::order::{Orders, request, sender_of};
use crate::refusal::{Reason, from_propose, from_reasons};

impl Orders {
    pub(super) async fn check_order(
        &self,
        request: v1::CheckOrderRequest,
    ) -> Result<v1::CheckOrderResponse, Status> {
        let mut faults = RequestErrors::default();
        // The sender is a placeholder: only the order's terms, its intent, are used.
        let submit = request::submit(request.order.as_ref(), Sender::Cluster, &mut faults);
        faults.into_result(Reason::InvalidOrder)?;
        let intent = submit.expect("the request has no errors").intent;
        self.replica.require_level(FeatureLevel::OLDEST_SERVED).await.map_err(from_propose)?;

        let lease = intent.lease.clone();
        let token = intent.token;
        // A check is the same call for both kinds of account, so the account decides the sender.
        let check = |View { state, present, wall_zero }: View<'_>| {
            let sender = sender_of(state, &intent.account);
            requests::reasons_against(state.desk(), intent, sender, present, wall_zero.wall_ms(present.now))
        };
        let (header, reasons) = self.read(check).await?;

        if !reasons.is_empty() {
            // A check records no order, and is never a repetition.
            let refused = from_reasons(&reasons, None, false);
            return Err(self.with_database(refused, &reasons, &lease, token).await);
        }
        Ok(v1::CheckOrderResponse { header: Some(header) })
    }
}
