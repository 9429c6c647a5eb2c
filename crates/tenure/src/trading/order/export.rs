//! `tenure order export`: writes orders or their fills as JSON lines or CSV (RFC 4180).
//!
//! Columns are never moved or renamed; new ones are added at the end. Decimals keep all their digits. Unknown
//! values are empty in CSV and null in JSON. In CSV an apostrophe precedes text that would be a formula. Only
//! one page is in memory at a time.
//!
//! If a page cannot be fetched, the command fails, and the output ends after the page before.

use std::io::{self, BufWriter, Write};

use anyhow::Result;
use serde::Serialize;
use tenure_client::Client;
use tenure_json::order::{Fill, View};

use super::args::Export;
use super::columns::{order_column_names, order_columns};
use super::read::{Pages, request};
use crate::trading::rows::{Rows, cells_of};

/// The columns of fills.
const FILL_COLUMNS: [&str; 20] = [
    "order_id",
    "key",
    "client_order_id",
    "venue",
    "account",
    "strategy",
    "symbol",
    "side",
    "trade_id",
    "venue_order_id",
    "quantity",
    "price",
    "commission",
    "commission_asset",
    "maker",
    "bust",
    "at",
    "quote_quantity",
    "position_side",
    "realized_profit",
];

/// A fill as a row of [`FILL_COLUMNS`], with the fields that identify its order.
#[derive(Serialize)]
struct FillRow<'a> {
    order_id: u64,
    key: &'a Option<String>,
    client_order_id: &'a Option<String>,
    venue: &'a Option<String>,
    account: &'a Option<String>,
    strategy: &'a Option<String>,
    symbol: &'a Option<String>,
    side: Option<&'static str>,
    trade_id: &'a str,
    venue_order_id: &'a str,
    quantity: &'a str,
    price: &'a str,
    commission: &'a Option<String>,
    commission_asset: &'a Option<String>,
    maker: Option<bool>,
    bust: bool,
    at: &'a Option<String>,
    quote_quantity: &'a Option<String>,
    position_side: Option<&'static str>,
    realized_profit: &'a Option<String>,
}

impl<'a> FillRow<'a> {
    fn new(order: &'a View, fill: &'a Fill) -> Self {
        Self {
            order_id: order.order_id,
            key: &order.key,
            client_order_id: &order.client_order_id,
            venue: &order.venue,
            account: &order.account,
            strategy: &order.strategy,
            symbol: &order.symbol,
            side: order.side,
            trade_id: &fill.trade_id,
            venue_order_id: &fill.venue_order_id,
            quantity: &fill.quantity,
            price: &fill.price,
            commission: &fill.commission,
            commission_asset: &fill.commission_asset,
            maker: fill.maker,
            bust: fill.bust,
            at: &fill.at,
            quote_quantity: &fill.quote_quantity,
            position_side: order.position_side,
            realized_profit: &fill.realized_profit,
        }
    }
}

pub(super) async fn run(client: &Client, arguments: Export) -> Result<()> {
    let Export { filter, from, to, format, fills } = arguments;
    let mut pages = Pages::new(client, request(filter, from, to), None);
    let columns = if fills { FILL_COLUMNS.to_vec() } else { order_column_names() };
    let mut rows = Rows::new(format, &columns, BufWriter::new(io::stdout()))?;
    while let Some(page) = pages.next().await? {
        for order in page.into_iter().map(View::from) {
            write(&mut rows, &order, fills)?;
        }
        rows.flush()?;
    }
    Ok(rows.flush()?)
}

/// Writes one row for the order, or with `fills` one for each of its fills.
fn write<W: Write>(rows: &mut Rows<W>, order: &View, fills: bool) -> io::Result<()> {
    if !fills {
        // An order as JSON always includes its fills.
        return rows.row(order, || order_columns(order).into_iter().map(|(_, value)| value).collect());
    }
    for fill in &order.fills {
        let row = FillRow::new(order, fill);
        rows.row(&row, || cells_of(&row, &FILL_COLUMNS))?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use serde_json::Value;
    use wire::v1;

    use super::*;
    use crate::trading::order::args::ExportFormat;

    fn order() -> View {
        let fill = |trade_id: &str, bust| v1::Fill {
            trade_id: trade_id.into(),
            venue_order_id: "v1".into(),
            quantity: "0.10".into(),
            price: "64000.000000000000000001".into(),
            commission: Some("0.00001".into()),
            commission_asset: Some("BNB".into()),
            maker: Some(true),
            time_ms: Some(1_790_000_000_123),
            bust,
            quote_quantity: Some("6400".into()),
            realized_profit: Some("-1.5".into()),
        };
        let order = v1::Order {
            order_id: 7,
            key: "k1".into(),
            client_order_id: "q1ab00000000000z".into(),
            account: "bots".into(),
            symbol: "BTCUSDT".into(),
            side: v1::Side::Buy.into(),
            quantity: "0.20".into(),
            status: v1::OrderStatus::PartiallyFilled.into(),
            flags: vec!["fills_pending".into(), "quarantined".into()],
            reason: Some("-2010: said \"no\", then\nyes".into()),
            filled_quantity: "0.10".into(),
            fills: vec![fill("t1", false), fill("t2", true)],
            ..v1::Order::default()
        };
        order.into()
    }

    fn exported(format: ExportFormat, fills: bool, orders: &[View]) -> String {
        let columns = if fills { FILL_COLUMNS.to_vec() } else { order_column_names() };
        let mut to = Vec::new();
        let mut rows = Rows::new(format, &columns, &mut to).unwrap();
        for order in orders {
            write(&mut rows, order, fills).unwrap();
        }
        rows.flush().unwrap();
        drop(rows);
        String::from_utf8(to).unwrap()
    }

    /// Returns the columns of a row in the order in which they are written.
    fn columns(row: &impl Serialize) -> Vec<String> {
        let mut csv = csv::Writer::from_writer(Vec::new());
        csv.serialize(row).unwrap();
        let text = String::from_utf8(csv.into_inner().unwrap()).unwrap();
        text.lines().next().unwrap().split(',').map(str::to_owned).collect()
    }

    #[test]
    fn rows_match_documented_columns() {
        let order = order();
        let mut fields: Vec<String> =
            serde_json::to_value(&order).unwrap().as_object().unwrap().keys().cloned().collect();
        fields.retain(|field| field != "fills");
        let mut names = order_column_names();
        names.sort_unstable();
        assert_eq!(names, fields);
        assert_eq!(columns(&FillRow::new(&order, &order.fills[0])), FILL_COLUMNS);
    }

    /// Scripts read columns by their place.
    #[test]
    fn order_columns_keep_their_places() {
        let released = "order_id,key,client_order_id,venue,account,strategy,algorithm,trader,symbol,side,type,time_in_force,\
                        quantity,price,stop_price,reduce_only,status,flags,reason,filled_quantity,venue_order_id,lease,token,\
                        authorized_serial,serial,updated_at,timestamp_ms,window_ms,submitted_at,average_price,fees";
        assert!(order_column_names().join(",").starts_with(released));
    }

    #[test]
    fn order_with_line_break_is_one_row() {
        let csv = exported(ExportFormat::Csv, false, &[order()]);
        let mut lines = csv.split_inclusive("\r\n");
        assert_eq!(lines.next().unwrap().trim_end(), order_column_names().join(","));
        assert_eq!(
            lines.collect::<String>(),
            "7,k1,q1ab00000000000z,,bots,,,,BTCUSDT,BUY,,,0.20,,,false,PARTIALLY_FILLED,fills_pending quarantined,\
             \"'-2010: said \"\"no\"\", then\nyes\",0.10,,,,,0,1970-01-01T00:00:00.000Z,,,,,,,,,,,,,,,,,false,,false,,,,false,false,,,,\r\n"
        );
        let mut reader = csv::Reader::from_reader(csv.as_bytes());
        let row = reader.records().next().unwrap().unwrap();
        assert_eq!((row.len(), &row[18]), (order_column_names().len(), "'-2010: said \"no\", then\nyes"));
    }

    #[test]
    fn fill_rows_keep_all_digits() {
        let csv = exported(ExportFormat::Csv, true, &[order()]);
        let rows: Vec<&str> = csv.lines().skip(1).collect();
        let row = |trade, bust| {
            format!(
                "7,k1,q1ab00000000000z,,bots,,BTCUSDT,BUY,{trade},v1,0.10,64000.000000000000000001,0.00001,BNB,true,{bust},2026-09-21T14:13:20.123Z,6400,,-1.5"
            )
        };
        assert_eq!(rows, [row("t1", false), row("t2", true)]);
        let lines = exported(ExportFormat::Jsonl, true, &[order()]);
        let first: Value = serde_json::from_str(lines.lines().next().unwrap()).unwrap();
        assert_eq!((&first["price"], &first["bust"]), (&"64000.000000000000000001".into(), &false.into()));
    }

    #[test]
    fn empty_export_has_csv_header() {
        assert_eq!(exported(ExportFormat::Csv, true, &[]), FILL_COLUMNS.join(",") + "\r\n");
        assert_eq!(exported(ExportFormat::Jsonl, false, &[]), "");
    }

    #[test]
    fn jsonl_order_has_common_format() {
        let line = exported(ExportFormat::Jsonl, false, &[order()]);
        assert_eq!(line, serde_json::to_string(&order()).unwrap() + "\n");
    }
}
