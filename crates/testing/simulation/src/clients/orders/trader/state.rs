//! Writes of a trader to the state of its lease, also under a token that it has lost.

use rand::RngExt;
use wire::v1;
use wire::v1::lease_service_client::LeaseServiceClient;

use super::Trader;
use crate::judge::orders::record::StateWrite;

impl Trader {
    pub(super) async fn write_state(&mut self, token: u64) {
        let token = self.old.filter(|_| self.random.random()).unwrap_or(token);
        let entry = v1::StateEntry { key: self.name.clone(), value: Some(token.to_string().into()) };
        let request = v1::WriteStateRequest {
            name: self.lease.clone(),
            token,
            entries: vec![entry],
            request_id: self.caller.request_id().into(),
            ..Default::default()
        };

        let write = async |channel| LeaseServiceClient::new(channel).write_state(request.clone()).await;
        let (_, got) = self.caller.call(write).await;
        if let Some(header) = got.answer().and_then(|response| response.header.as_ref()) {
            let write = StateWrite { lease: self.lease.clone(), token, serial: header.serial };
            self.load.record.lock().state_writes.push(write);
        }
    }
}
