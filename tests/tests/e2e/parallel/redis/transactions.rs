//! `WATCH`, `MULTI` and `EXEC` of redis-py through every node, while leaders are killed.

use tests::{self_checked, suite};

/// Few accounts, so that the transactions conflict.
const ACCOUNTS: usize = 6;
const TELLERS: usize = 6;

#[test]
fn transactions_conserve_money_despite_kills() {
    let Some(python) = suite::tool("transactions", "TENURE_PYTHON") else { return };
    suite::parallel("transactions", async {
        let arguments = [ACCOUNTS, TELLERS].map(|number| number.to_string());
        self_checked::program("transactions", python, &arguments, &["moves", "conflicts", "audits"]).await?;
        Ok(())
    });
}
