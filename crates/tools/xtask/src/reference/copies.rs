//! The pages whose text stands in a source as it is: the annotated desk files, and the documentation of the
//! simulated exchange.

use anyhow::Result;

use super::markdown::{Block, without_item_links};
use crate::documents::read;

const SIMULATED_EXCHANGE: &str = "crates/trading/venue-sim/src/lib.rs";

pub(super) fn desk_files() -> Result<Vec<Block>> {
    let block = |name: &str| {
        let text = format!("```toml\n{}```", read(&format!("cluster/{name}.toml"))?);
        Ok(Block { name: name.into(), text })
    };
    ["desk", "desk-futures", "desk-bridge"].into_iter().map(block).collect()
}

/// Returns the sections of the crate's documentation. The text before them is about its modules.
pub(super) fn simulated_exchange() -> Result<Vec<Block>> {
    let source = read(SIMULATED_EXCHANGE)?;
    let comment = source.lines().map_while(|line| line.strip_prefix("//!"));
    let sections =
        comment.map(|line| line.strip_prefix(' ').unwrap_or(line)).skip_while(|line| !line.starts_with("# "));

    let lines = sections
        .map(|line| if line.starts_with("# ") { format!("#{line}\n\n") } else { format!("{line}\n") });
    Ok(vec![Block { name: "behaviour".into(), text: without_item_links(&lines.collect::<String>()) }])
}
