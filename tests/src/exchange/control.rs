//! Client of the simulated exchange's control API, which injects faults and shows the ledger.

use anyhow::{Result, ensure};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use super::ledger::Ledger;
use crate::http;

#[derive(Clone, Copy, Debug)]
pub struct Control {
    port: u16,
}

impl Control {
    /// Returns the client for the exchange in the range of ports that begins at `base_port`.
    pub fn at(base_port: u16) -> Self {
        Self { port: base_port + 901 }
    }

    pub fn address(self) -> String {
        format!("127.0.0.1:{}", self.port)
    }

    pub async fn get<T: DeserializeOwned>(self, path: &str) -> Result<T> {
        Ok(serde_json::from_str(&http::get(self.port, path).await?.body)?)
    }

    /// Sends a request that must succeed, and returns the body of the answer.
    pub async fn post(self, path: &str, body: &Value) -> Result<String> {
        let answer = http::post(self.port, path, body).await?;
        ensure!(answer.code == 200, "{path} {body}: {}", answer.body);
        Ok(answer.body)
    }

    pub async fn ledger(self) -> Result<Ledger> {
        self.get("/ledger").await
    }

    /// Makes the exchange apply these faults to the requests that match them.
    pub async fn arm(self, faults: &[Value]) -> Result<()> {
        self.post("/faults", &json!({ "faults": faults })).await.map(drop)
    }

    /// Ends all faults.
    pub async fn disarm(self) -> Result<()> {
        let answer = http::request(self.port, "DELETE", "/faults").await?;
        ensure!(answer.code == 200, "the faults stay armed: {}", answer.body);
        Ok(())
    }
}
