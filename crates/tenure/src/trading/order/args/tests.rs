//! Tests of the command line of `tenure order`.

use clap::{CommandFactory, Parser};
use domain::orders::OrderType;
use domain::orders::report::UnknownCause;
use domain::orders::status::Status;

use super::*;
use crate::args::{Args, Command};

fn parse(line: &str) -> Result<Order, clap::Error> {
    let words = ["tenure", "order"].into_iter().chain(line.split_ascii_whitespace());
    Args::try_parse_from(words).map(|args| match args.command {
        Command::Order(order) => *order,
        other => panic!("{other:?}"),
    })
}

#[test]
fn arguments_are_consistent() {
    Args::command().debug_assert();
}

#[test]
fn enum_words_parse_in_either_case() {
    for status in Status::ALL {
        let upper = format!("list --status {status}");
        let lower = format!("list --status {}", status.as_str().to_ascii_lowercase());
        assert!(parse(&upper).is_ok() && parse(&lower).is_ok(), "{status}");
    }
    for order_type in OrderType::ALL.map(OrderType::as_str) {
        let line = format!(
            "submit --account a --strategy s --symbol x --side BUY --type {order_type} --quantity -1 --key k --lease l --token 1"
        );
        let Ok(Order::Submit { order, .. }) = parse(&line) else { panic!("{line}") };
        assert_eq!(order.r#type.as_str_name(), format!("ORDER_TYPE_{order_type}"));
        assert_eq!((order.side, order.quantity.as_deref()), (v1::Side::Buy, Some("-1")));
    }
    for cause in UnknownCause::ALL {
        assert!(parse(&format!("report 1 --unknown {cause}")).is_ok(), "{cause}");
    }
    for outcome in ["done", "refused", "unknown"] {
        assert!(parse(&format!("report 1 --cancel {outcome}")).is_ok(), "{outcome}");
    }
}

#[test]
fn list_and_replacement_can_wait() {
    let list = "submit-oco --account a --strategy s --symbol x --side sell --type stop_loss --quantity 1 --target-key t";
    for command in [list, "replace 7"] {
        let parsed = parse(&format!("{command} --key k --lease l --token 1 --wait acknowledged"));
        let Ok(Order::SubmitOco { waiting, .. } | Order::Replace { waiting, .. }) = parsed else {
            panic!("{parsed:?}")
        };
        assert!(matches!(waiting.wait, Wait::Acknowledged));
    }
}

#[test]
fn order_is_named_by_either_id() {
    assert_eq!("17".parse(), Ok(OrderName::Id(17)));
    assert_eq!("q1ab00000000000z".parse(), Ok(OrderName::Client("q1ab00000000000z".into())));
    assert!("99999999999999999999".parse::<OrderName>().is_err());
}

#[test]
fn get_needs_id_or_strategy_key() {
    assert!(parse("get").is_err() && parse("get --key k").is_err() && parse("get 1 --key k").is_err());
    assert!(parse("get --key k --strategy s").is_ok());
}

#[test]
fn cancel_needs_order_or_strategy() {
    let parse = |line: &str| parse(&format!("cancel --lease l --token 1 {line}")).is_ok();
    assert!(parse("17") && parse("--all --strategy s") && parse("--all --strategy s --symbol x --account a"));
    for wrong in ["", "--all", "--strategy s", "17 --all --strategy s", "17 --symbol x"] {
        assert!(!parse(wrong), "{wrong}");
    }
}

#[test]
fn fill_parses_without_commission() {
    let Fill(fill) = "t1,0.5,100".parse().unwrap();
    assert_eq!((fill.trade_id.as_str(), fill.price.as_str(), fill.commission), ("t1", "100", None));
    let Fill(fill) = "t1, 0.5, 100, 0.1, BNB".parse().unwrap();
    assert_eq!(fill.commission_asset.as_deref(), Some("BNB"));
    let Fill(fill) = "t1,0.5,100,0.1,USDT,-2".parse().unwrap();
    assert_eq!(fill.realized_profit.as_deref(), Some("-2"));
    assert!("t1,0.5".parse::<Fill>().is_err() && "t1,0.5,100,1".parse::<Fill>().is_err());
}

#[test]
fn list_and_export_take_both_periods() {
    for command in ["list", "export"] {
        for [start, end] in [["--since", "--until"], ["--from", "--to"]] {
            let words = ["tenure", "order", command, start, "2h", end, "1h"];
            assert!(Args::try_parse_from(words).is_ok(), "{words:?}");
        }
    }
}

#[test]
fn instant_parses_date_time_or_age() {
    assert_eq!(instant("1970-01-02"), Ok(86_400_000));
    assert_eq!(instant("1970-01-02T00:00:00Z"), Ok(86_400_000));
    assert_eq!(instant("1970-01-01 00:00:01"), Ok(1000));
    let (hour, now) = (instant("1h").unwrap(), instant("0s").unwrap());
    assert!((3_599_000..=3_601_000).contains(&(now - hour)), "{now} {hour}");
    for wrong in ["", "yesterday", "1969-12-31", "2026-13-01", "999999999999y"] {
        assert!(instant(wrong).is_err(), "{wrong}");
    }
}

#[test]
fn closing_stop_needs_no_quantity() {
    let stop = "submit --account a --strategy s --symbol x --side sell --type stop_loss --stop-price 9 --key k --lease l --token 1";
    let parsed = parse(&format!("{stop} --position-side long --working-type mark --close-position"));
    let Ok(Order::Submit { order, .. }) = parsed else { panic!("{parsed:?}") };
    assert_eq!(
        (order.position_side, order.working_type),
        (Some(v1::PositionSide::Long), Some(v1::WorkingType::MarkPrice))
    );

    assert!(parse(stop).is_err() && parse(&format!("{stop} --close-position --quantity 1")).is_err());
}

#[test]
fn order_has_one_absolute_expiry() {
    let replace = |flags: &str| parse(&format!("replace 7 --key k --lease l --token 1 {flags}"));
    let parsed = replace("--expires-at 1970-01-02T00:00:00Z");
    let Ok(Order::Replace { new, .. }) = parsed else { panic!("{parsed:?}") };
    assert_eq!(new.conditions.expires_at, Some(86_400_000));

    assert!(replace("--expires-at 24h").is_err());
    assert!(replace("--expires-at 1970-01-02T00:00:00Z --expires-with-position").is_err());
}

#[test]
fn amendment_needs_quantity_or_price() {
    let parse = |line: &str| parse(&format!("amend 7 --lease l --token 1 {line}")).is_ok();
    assert!(parse("--quantity 2") && parse("--price 3") && parse("--quantity 2 --price 3"));
    assert!(!parse(""));
}
