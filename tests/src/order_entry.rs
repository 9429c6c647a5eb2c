//! Client for tests of order entry, by command line and HTTP, on a desk whose exchange does not answer new
//! orders.

use anyhow::{Context, Result};
use serde_json::{Value, json};
use wire::v1;

use crate::cli::{Cli, CommandResult};
use crate::desk::{Desk, Setup};
use crate::{grpc, http};

/// The window of `main` is longer than any test, so that an order without an answer stays SUBMITTING.
const DESK_FILE: &str = r#"
day_offset_minutes = 0
accounts.bots = { venue = "sim", mode = "direct", window_ms = 2000, limits = { quantity_max = "10" } }
accounts.main = { venue = "sim", mode = "gateway", window_ms = 60000, limits = { quantity_max = "10" } }
strategies.mm = { accounts = ["bots", "main"], lease = "mm" }

[venues.sim]
kind = "simulated"

[venues.sim.symbols.BTCUSDT]
base = "BTC"
quote = "USDT"
tick = "0.01"
step = "0.001"
quantity_min = "0.001"
quantity_max = "1000"
notional_min = "1"
order_types = ["LIMIT", "MARKET", "STOP_LOSS_LIMIT"]
reference_price = "100"
"#;

pub struct OrderEntry {
    pub desk: Desk,
    /// Keeps the endpoints of nodes that the test kills.
    cli: Cli,
}

impl OrderEntry {
    /// Starts the desk, and makes its exchange hang on every POST without executing it.
    pub async fn open() -> Result<Self> {
        let desk =
            Desk::start(Setup { desk_file: Some(DESK_FILE.into()), lease: "mm", ..Setup::example() }).await?;

        let hang = json!({"hang": {"ms": 600_000, "executed": false}});
        let silence = json!({"on": "request", "match": {"method": "POST"}, "count": null, "do": hang});
        desk.exchange.control().arm(&[silence]).await?;
        Ok(Self { cli: desk.cli(), desk })
    }

    pub fn cli(&self) -> Cli {
        self.cli.clone()
    }

    /// Runs `tenure order VERB` for one BTCUSDT at 100 on an account. `other` replaces or adds options; an
    /// empty value removes one.
    pub async fn ask(
        &self,
        verb: &str,
        account: &str,
        key: &str,
        other: &[(&str, &str)],
    ) -> Result<CommandResult> {
        let token = self.desk.token.to_string();
        let mut options = vec![
            ("--account", account),
            ("--strategy", "mm"),
            ("--symbol", "BTCUSDT"),
            ("--side", "buy"),
            ("--type", "limit"),
            ("--quantity", "1"),
            ("--price", "100"),
            ("--lease", "mm"),
            ("--token", &token),
            ("--trader", "ann"),
            ("--key", key),
        ];

        for (option, value) in other {
            match options.iter_mut().find(|(name, _)| name == option) {
                Some((_, present)) => *present = *value,
                None => options.push((option, value)),
            }
        }

        let options = options.iter().filter(|(_, value)| !value.is_empty());
        let words: Vec<&str> = options.flat_map(|(name, value)| [*name, *value]).collect();
        self.cli().run_json(&[&["order", verb][..], &words].concat()).await
    }

    /// Authorises an order of the account `bots`.
    pub async fn authorized(&self, key: &str) -> Result<Value> {
        self.ask("authorize", "bots", key, &[]).await?.expect(0, "")?.json()
    }

    /// Engages or releases the kill switch with the scope `all`.
    pub async fn kill_switch(&self, engaged: bool) -> Result<()> {
        let subject = Some(v1::Subject { scope: v1::Scope::All.into(), name: String::new() });
        let reason = Some(v1::Reason { actor: "ann".into(), text: "a test".into() });
        let request =
            v1::SetKillSwitchRequest { subject, engaged, reason, ..v1::SetKillSwitchRequest::default() };
        grpc::config(self.desk.api_ports()[0])?.set_kill_switch(request).await?;
        Ok(())
    }

    /// Sends the same order for `bots` over HTTP and returns the status and the body, whatever they are.
    /// `other` replaces or adds fields; null removes one.
    pub async fn post(&self, path: &str, key: &str, other: Value) -> Result<(u16, Value)> {
        let mut body = json!({
            "account": "bots", "strategy": "mm", "algorithm": "maker", "trader": "ann", "symbol": "BTCUSDT", "side": "BUY",
            "type": "LIMIT", "quantity": "1", "price": "100", "lease": "mm", "token": self.desk.token, "key": key,
        });

        let fields = body.as_object_mut().context("it is an object")?;
        for (name, value) in other.as_object().context("what differs is an object")? {
            if value.is_null() {
                fields.remove(name);
            } else {
                fields.insert(name.clone(), value.clone());
            }
        }

        let answer = http::post(self.desk.http_ports()[1], path, &body).await?;
        let answered = serde_json::from_str(&answer.body).with_context(|| answer.body.clone())?;
        Ok((answer.code, answered))
    }
}
