//! Checks that the code can be understood in parts: it limits the [`cycles`] between files, and the number of
//! [`methods`] of a type.
//!
//! They read the [`source`] without a compiler. [`uses`] finds the imports and the calls of each file.

pub(crate) mod cycles;
pub(crate) mod methods;
mod source;
mod uses;

use anyhow::Result;

use crate::run::{crate_directories, root};

/// The checkers, the tools and the simulated exchange.
const NO_PRODUCT: [&str; 3] = ["crates/testing", "crates/tools", "crates/trading/venue-sim"];

/// Returns the directory of sources of each crate of the product, relative to the root.
fn product_sources() -> Result<Vec<String>> {
    let mut sources = Vec::new();
    for directory in crate_directories()? {
        let directory = directory.strip_prefix(root())?;
        if !NO_PRODUCT.iter().any(|other| directory.starts_with(other)) {
            sources.push(directory.join("src").display().to_string());
        }
    }
    Ok(sources)
}
