//! `tenure desk symbols`: prints the exchange's trading rules as tables for a desk file.
//!
//! The output is a part of a desk and never a whole one, which would remove all accounts if it were applied
//! by mistake.

use std::collections::BTreeMap;
use std::path::PathBuf;

use anyhow::Result;
use api::venue::LocalVenues;
use clap::Args;
use cli_common::failure::Failure;
use cli_common::output::{self, Format, Table};
use domain::{Symbol, VenueId};
use node::inspector::Inspector;
use serde::Serialize;
use tenure_client::Client;
use wire::v1;
use wire::v1::venue_service_client::VenueServiceClient;

use super::venue::with_remedy;

#[derive(Args, Debug)]
pub struct Symbols {
    /// Name of the venue in the nodes' config files.
    venue: VenueId,
    /// Symbols as the exchange spells them. Default: all that are trading.
    #[arg(value_name = "SYMBOL")]
    symbols: Vec<Symbol>,
    /// Query the exchange from this machine with a node's config file, without a cluster.
    #[arg(long, value_name = "FILE")]
    pub config: Option<PathBuf>,
}

#[derive(Serialize)]
struct Listed {
    symbol: String,
    trading: bool,
    #[serde(flatten)]
    rules: Rules,
}

/// The keys of a symbol in a desk file.
#[derive(Serialize)]
struct Rules {
    base: String,
    quote: String,
    tick: String,
    step: String,
    quantity_min: String,
    quantity_max: String,
    notional_min: String,
    order_types: Vec<&'static str>,
}

pub async fn run(client: &Client, arguments: Symbols, format: Format) -> Result<()> {
    let Symbols { venue, symbols, config } = arguments;
    let listed = match config {
        Some(file) => {
            let listed =
                Inspector::of_file(&file)?.symbols(venue.clone(), symbols.into_iter().collect()).await;
            listed.map_err(Failure::from_status)
        }
        None => {
            let symbols = symbols.iter().map(Symbol::to_string).collect();
            let request = v1::SymbolsRequest { venue: venue.to_string(), symbols };
            let call = async |channel| VenueServiceClient::new(channel).symbols(request.clone()).await;
            client.call_any(call).await.map(|answer| answer.symbols).map_err(Failure::from)
        }
    };

    let listed: Vec<Listed> = listed.map_err(with_remedy)?.into_iter().map(Listed::from).collect();
    for Listed { symbol, .. } in listed.iter().filter(|entry| !entry.trading) {
        output::warn(format_args!("{venue} takes no orders for {symbol} now"));
    }

    match format {
        Format::Table => Ok(format.one(&listed, |listed| render(&venue, listed))?),
        Format::Json | Format::Jsonl => Ok(format.many(&listed, |_| Table::default())?),
    }
}

/// Returns a table `[venues.VENUE.symbols.SYMBOL]` for each symbol.
fn render(venue: &VenueId, listed: &[Listed]) -> String {
    fn below<T>(key: &str, value: T) -> BTreeMap<&str, T> {
        BTreeMap::from([(key, value)])
    }
    let symbols: BTreeMap<_, _> = listed.iter().map(|entry| (&entry.symbol, &entry.rules)).collect();
    toml::to_string(&below("venues", below(venue.as_str(), below("symbols", symbols))))
        .expect("strings and tables of them")
}

impl From<v1::ListedSymbol> for Listed {
    fn from(listed: v1::ListedSymbol) -> Self {
        let instrument = listed.instrument.unwrap_or_default();
        let order_types = instrument
            .order_types()
            .map(|order_type| order_type.as_str_name().trim_start_matches("ORDER_TYPE_"))
            .collect();
        let v1::Instrument {
            symbol, base, quote, tick, step, quantity_min, quantity_max, notional_min, ..
        } = instrument;
        let rules = Rules { base, quote, tick, step, quantity_min, quantity_max, notional_min, order_types };
        Self { symbol, trading: listed.trading, rules }
    }
}
