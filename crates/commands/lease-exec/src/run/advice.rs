//! The advice that `tenure run` prints: the lines that a bot's configuration lacks, and other notes.

use serde_json::Value;
use tenure_client::v1;

use super::desk::Strategy;
use crate::Bot;
use crate::freqtrade::{Configuration, Database};

/// Returns each line that Freqtrade's configuration needs and lacks, with the reason as a comment.
pub(super) fn lacking_lines(configuration: &Configuration, account: &v1::Account) -> Vec<String> {
    let settings = &configuration.settings;
    let mut lines = Vec::new();
    let mut need = |is_lacking: bool, line: &str, why: &str| {
        if is_lacking {
            lines.push(format!("{line},  // {why}"));
        }
    };

    need(
        settings["initial_state"] != "running",
        r#""initial_state": "running""#,
        "or the bot waits for /start after each take-over",
    );
    need(
        settings["cancel_open_orders_on_exit"] == true,
        r#""cancel_open_orders_on_exit": false"#,
        "or each hand-over cancels its orders",
    );

    let as_account = format!("as the account {}", account.id);
    let market = if account.futures.is_some() { "futures" } else { "spot" };
    let trading_mode = settings["trading_mode"].as_str().unwrap_or("spot");
    need(trading_mode != market, &format!(r#""trading_mode": "{market}""#), &as_account);

    if let Some(margin) = account.futures.as_ref().and_then(margin_mode) {
        need(settings["margin_mode"] != margin, &format!(r#""margin_mode": "{margin}""#), &as_account);
    }
    lines
}

fn margin_mode(futures: &v1::FuturesSettings) -> Option<&'static str> {
    match futures.margin_type() {
        v1::MarginType::Isolated => Some("isolated"),
        v1::MarginType::Cross => Some("cross"),
        v1::MarginType::Unspecified => None,
    }
}

pub(super) fn notes(
    strategy: &Strategy,
    bot: Option<Bot>,
    configuration: Option<&Configuration>,
) -> Vec<String> {
    let of_bot = match (bot, configuration) {
        (Some(Bot::Freqtrade), Some(configuration)) => {
            return on_freqtrade(strategy, configuration);
        }
        (Some(Bot::Freqtrade), None) => {
            "its configuration cannot be read, so neither that nor its open trades are checked"
        }
        (Some(Bot::Nautilus), _) => {
            "its clients must take their URLs from TENURE_EXCHANGE_URL, TENURE_EXCHANGE_STREAM_URL and TENURE_EXCHANGE_WS_API_URL"
        }
        (None, _) => {
            "it must take its URL from TENURE_EXCHANGE_URL, and its key from BINANCE_API_KEY and BINANCE_API_SECRET"
        }
    };
    let mut notes = vec![of_bot.to_owned()];

    if bot != Some(Bot::Freqtrade) {
        notes.push(
            "no watchdog and no state file is chosen for it; --watchdog and --state-file add them".into(),
        );
    }
    notes
}

fn on_freqtrade(strategy: &Strategy, configuration: &Configuration) -> Vec<String> {
    let exchange = &configuration.settings["exchange"];
    let mut notes =
        Vec::from_iter(configuration.fault.iter().map(|why| format!("its strategy does not load: {why}")));

    // A pattern such as `.*/USDT` names no single pair.
    let pairs = exchange["pair_whitelist"].as_array().into_iter().flatten().filter_map(Value::as_str);
    let missing =
        Vec::from_iter(pairs.filter(|pair| !pair.contains('*') && strategy.symbol_of(pair).is_none()));
    if !missing.is_empty() {
        let missing = missing.join(", ");
        notes.push(format!("the strategy may not trade {missing}; add these symbols to the desk file"));
    }

    let is_set = |name: &str| exchange[name].as_str().is_some_and(|text| !text.is_empty());
    if ["key", "api_key", "apiKey", "secret"].into_iter().any(is_set) {
        notes.push("remove key and secret from its configuration: the exchange port gives it its own".into());
    }

    if configuration.database() == Database::Server {
        notes.push(
            "its database is on a server, which the standby must share; its trades are not checked".into(),
        );
    }
    notes
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn keys(settings: Value, account: &v1::Account) -> Vec<String> {
        let lines = lacking_lines(&serde_json::from_value(json!({"settings": settings})).unwrap(), account);
        lines.iter().map(|line| line.split(",  //").next().unwrap().replace('"', "")).collect()
    }

    #[test]
    fn only_lacking_lines_are_listed() {
        let sound = json!({"initial_state": "running"});
        assert!(keys(sound.clone(), &v1::Account::default()).is_empty());

        let futures =
            v1::FuturesSettings { margin_type: v1::MarginType::Isolated.into(), ..Default::default() };
        let account = v1::Account { futures: Some(futures), ..Default::default() };
        assert_eq!(keys(sound, &account), ["trading_mode: futures", "margin_mode: isolated"]);

        let careless = json!({"cancel_open_orders_on_exit": true});
        assert_eq!(
            keys(careless, &v1::Account::default()),
            ["initial_state: running", "cancel_open_orders_on_exit: false"]
        );
    }
}
