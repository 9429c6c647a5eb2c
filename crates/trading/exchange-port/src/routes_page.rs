//! Generates `docs/exchange-port-routes.md` from the tables of routes, and tests that the page is current.
//!
//! With `UPDATE_GOLDENFILES=1` the test writes the page.

use std::path::Path;

use crate::routes::{Handling, Route};
use crate::{spot, usdm};

const HEAD: &str = "\
# Routes of the exchange port

*This page is generated from the tables of routes in `crates/trading/exchange-port`.*

The [exchange port](exchange-port.md) serves these routes and parameters, and refuses any other with -1020. A *forwarded* request goes to
the exchange without a key, and can have any parameter.
";

#[test]
fn routes_page_is_current() {
    let mut page = HEAD.to_owned();
    for (heading, dialect) in [("Spot", &spot::DIALECT), ("USD-M futures", &usdm::DIALECT)] {
        page += &format!("\n## {heading}\n\n| REST | WebSocket API | parameters |\n|---|---|---|\n");
        page.extend(dialect.routes.iter().map(row));
    }

    let file = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../docs/exchange-port-routes.md");
    if std::env::var_os("UPDATE_GOLDENFILES").is_some() {
        std::fs::write(&file, &page).unwrap();
    }
    let is_current = std::fs::read_to_string(&file).is_ok_and(|written| written == page);
    assert!(is_current, "docs/exchange-port-routes.md is outdated; run this test with UPDATE_GOLDENFILES=1");
}

fn row(Route(method, path, socket_method, handling, parameters): &Route) -> String {
    let code = |text: &str| if text.is_empty() { String::new() } else { format!("`{text}`") };
    let parameters = match handling {
        Handling::Public => "forwarded".into(),
        Handling::Rules => "forwarded; the answer has the desk's symbols and stricter rules".into(),
        _ => {
            let names = parameters.iter().copied().flatten().filter(|name| !name.is_empty());
            Vec::from_iter(names.map(|name| code(name))).join(", ")
        }
    };
    format!("| {} | {} | {parameters} |\n", code(format!("{method} {path}").trim()), code(socket_method))
}
