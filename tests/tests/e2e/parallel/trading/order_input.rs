//! Invalid orders: each is refused with all its reasons, which are the same over the command line and HTTP,
//! and nothing is recorded.

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use tests::order_entry::OrderEntry;
use tests::suite;

/// An invalid order, as options of the command line and as fields of JSON. It has the expected exit code and
/// HTTP status, and all reasons in order, each with a part of its message.
struct InvalidOrder {
    options: &'static [(&'static str, &'static str)],
    fields: Value,
    exit: i32,
    status: u16,
    reasons: &'static [(&'static str, &'static str)],
}

fn invalid_orders() -> Vec<InvalidOrder> {
    let wrong =
        |options, fields, (exit, status), reasons| InvalidOrder { options, fields, exit, status, reasons };
    let invalid = (2, 400);
    vec![
        wrong(
            &[("--quantity", "-1")],
            json!({"quantity": "-1"}),
            invalid,
            &[
                ("INVALID_ORDER", "quantity must be above zero"),
                ("INVALID_ORDER", "quantity must be at least 0.001"),
                ("INVALID_ORDER", "notional must be at least 1"),
            ],
        ),
        wrong(
            &[("--quantity", "0"), ("--price", "-5")],
            json!({"quantity": "0", "price": "-5"}),
            invalid,
            &[
                ("INVALID_ORDER", "quantity must be above zero"),
                ("INVALID_ORDER", "price must be above zero"),
                ("INVALID_ORDER", "quantity must be at least 0.001"),
                ("INVALID_ORDER", "notional must be at least 1"),
            ],
        ),
        // This quantity exceeds the limits of the venue and of the desk.
        wrong(
            &[("--quantity", "99999999")],
            json!({"quantity": "99999999"}),
            invalid,
            &[("INVALID_ORDER", "quantity must be at most 1000"), ("LIMIT", "quantity_max of account")],
        ),
        wrong(
            &[("--quantity", "1000000000000000000000000")],
            json!({"quantity": "1000000000000000000000000"}),
            invalid,
            &[("INVALID_ORDER", "quantity: ")],
        ),
        wrong(
            &[("--quantity", "1e3"), ("--price", "many")],
            json!({"quantity": "1e3", "price": "many"}),
            invalid,
            &[("INVALID_ORDER", "quantity: "), ("INVALID_ORDER", "price: ")],
        ),
        // These decimals are finer than the step and the tick of the symbol.
        wrong(
            &[("--quantity", "0.0005"), ("--price", "100.001")],
            json!({"quantity": "0.0005", "price": "100.001"}),
            invalid,
            &[
                ("INVALID_ORDER", "quantity must be a multiple of 0.001"),
                ("INVALID_ORDER", "price must be a multiple of 0.01"),
                ("INVALID_ORDER", "quantity must be at least 0.001"),
                ("INVALID_ORDER", "notional must be at least 1"),
            ],
        ),
        wrong(&[("--price", "")], json!({"price": null}), invalid, &[("INVALID_ORDER", "price is missing")]),
        wrong(
            &[("--type", "market")],
            json!({"type": "MARKET"}),
            invalid,
            &[("INVALID_ORDER", "price is not allowed for this order type")],
        ),
        wrong(
            &[("--symbol", "XRPUSDT")],
            json!({"symbol": "XRPUSDT"}),
            (3, 404),
            &[("UNKNOWN_NAME", "symbol")],
        ),
        wrong(
            &[("--account", "none"), ("--strategy", "none")],
            json!({"account": "none", "strategy": "none"}),
            (3, 404),
            &[("UNKNOWN_NAME", "account"), ("UNKNOWN_NAME", "strategy")],
        ),
        wrong(
            &[("--lease", "other")],
            json!({"lease": "other"}),
            (6, 409),
            &[("WRONG_LEASE", "under the lease mm")],
        ),
        wrong(&[("--token", "1")], json!({"token": 1}), (6, 409), &[("FENCED", "stop trading")]),
        wrong(
            &[("--token", "1"), ("--quantity", "11")],
            json!({"token": 1, "quantity": "11"}),
            (6, 409),
            &[("FENCED", "stop trading"), ("LIMIT", "quantity_max of account exceeded: 11, limit 10")],
        ),
        wrong(
            &[("--quantity", "11")],
            json!({"quantity": "11"}),
            (8, 422),
            &[("LIMIT", "quantity_max of account exceeded: 11, limit 10")],
        ),
        wrong(
            &[("--key", "k1"), ("--quantity", "2")],
            json!({"key": "k1", "quantity": "2"}),
            (6, 409),
            &[("DUPLICATE_KEY", "has other content")],
        ),
        wrong(
            &[("--key", "a key")],
            json!({"key": "a key"}),
            invalid,
            &[("INVALID_ORDER", "key: invalid name")],
        ),
    ]
}

#[test]
fn invalid_order_gets_every_reason() {
    suite::parallel(async {
        let entry = OrderEntry::open().await?;
        entry.authorized("k1").await?;
        let mut failures = Vec::new();
        for (at, wrong) in invalid_orders().iter().enumerate() {
            failures.extend(judge(&entry, &format!("wrong-{at}"), wrong).await.err());
        }
        ensure!(failures.is_empty(), "{failures:#?}");
        let cli = entry.cli();
        let token = entry.desk.token.to_string();

        // The command names the missing option, and the service the missing field.
        let missing = entry.ask("authorize", "bots", "k2", &[("--lease", "")]).await?.expect(2, "USAGE")?;
        ensure!(missing.stderr.contains("--lease"), "{missing:?}");
        // An order needs a trader, and here the environment does not name one.
        let nobody = entry.ask("authorize", "bots", "k2", &[("--trader", "")]).await?;
        let nobody = nobody.expect(2, "INVALID_ORDER")?;
        ensure!(nobody.stderr.contains("trader: missing"), "{nobody:?}");
        let nothing = json!({"lease": null, "token": null, "trader": null});
        let (code, refused) = entry.post("/api/v1/orders/authorize", "k2", nothing).await?;
        let expected =
            [("INVALID_ORDER", "trader: missing"), ("INVALID_ORDER", "lease"), ("INVALID_ORDER", "token")];
        ensure!(code == 400, "{code} {refused}");
        ensure_reasons(&refused, &expected)?;

        // Words that no field accepts.
        let word = entry.ask("authorize", "bots", "k2", &[("--side", "long")]).await?.expect(2, "USAGE")?;
        ensure!(word.stderr.contains("buy") && word.stderr.contains("sell"), "{word:?}");
        let (code, refused) = entry.post("/api/v1/orders/authorize", "k2", json!({"side": "LONG"})).await?;
        ensure!(code == 400 && refused["reason"] == "INVALID", "{code} {refused}");
        let (code, refused) = entry.post("/api/v1/orders/authorize", "k2", json!({"quantity": 1.5})).await?;
        ensure!(
            code == 400 && refused["reason"] == "INVALID",
            "a JSON number must be refused as a decimal: {code} {refused}"
        );

        // Orders that do not exist here: a number, an id of another cluster, and an invalid id.
        let path = |name: &str| format!("/api/v1/orders/{name}/cancel");
        for (name, exit, status, reason) in [
            ("99999", 3, 404, "UNKNOWN_ORDER"),
            ("qzzzz0000000000z", 3, 404, "UNKNOWN_ORDER"),
            ("x-their-order", 2, 400, "INVALID"),
        ] {
            let cancel = ["order", "cancel", name, "--lease", "mm", "--token", &token];
            cli.run_json(&cancel).await?.expect(exit, reason)?;
            let body = json!({"lease": "mm", "token": entry.desk.token});
            let answer = tests::http::post(entry.desk.http_ports()[2], &path(name), &body).await?;
            let refused: Value = serde_json::from_str(&answer.body)?;
            ensure!(
                answer.code == status && refused["reason"] == reason,
                "{name}: {} {refused}",
                answer.code
            );
        }
        cli.run_json(&["order", "get", "99999999999999999999"]).await?.expect(2, "USAGE")?;

        let list = cli.json(&["order", "list"]).await?;
        let mut authorized =
            list.as_array().into_iter().flatten().filter(|order| order["status"] != "DENIED");
        let first = authorized.next().is_some_and(|order| order["key"] == "k1");
        ensure!(first && authorized.next().is_none(), "only k1 was authorised: {list}");
        Ok(())
    });
}

/// Sends an invalid order over the command line and HTTP. Fails unless both refuse it as expected.
async fn judge(entry: &OrderEntry, key: &str, wrong: &InvalidOrder) -> Result<()> {
    let InvalidOrder { options, fields, exit, status, reasons } = wrong;
    let (reason, _) = reasons.first().context("the case has no reason")?;
    let ran = entry.ask("authorize", "bots", key, options).await?.expect(*exit, reason)?;
    ensure_reasons(&ran.error()?, reasons)?;
    ensure!(ran.stdout.is_empty(), "{options:?}: {ran:?}");
    let (code, refused) = entry.post("/api/v1/orders/authorize", key, fields.clone()).await?;
    ensure!(code == *status && refused["reason"] == *reason, "{fields}: {code} {refused}");
    ensure_reasons(&refused, reasons)
}

/// Fails unless the error has exactly these reasons, in this order.
fn ensure_reasons(error: &Value, expected: &[(&str, &str)]) -> Result<()> {
    let reasons = error["reasons"].as_array().context("the error has no reasons")?;
    ensure!(reasons.len() == expected.len(), "{error}, expected {expected:?}");
    for (reason, (name, words)) in reasons.iter().zip(expected) {
        let message = reason["message"].as_str().unwrap_or_default();
        ensure!(reason["reason"] == *name && message.contains(words), "{reason}, expected {name}: {words}");
        ensure!(error["message"].as_str().is_some_and(|summary| summary.contains(message)), "{error}");
    }
    Ok(())
}
