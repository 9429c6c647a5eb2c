//! Reserves ports for a test.

use std::net::TcpListener;
use std::sync::atomic::{AtomicU16, Ordering};

use anyhow::{Result, bail};

/// First port, below the range that the kernel uses for outgoing connections.
const FIRST: u16 = 10_000;
/// Number of ports in a range, and number of ranges.
const STEP: u16 = 1000;
const COUNT: u16 = 22;

/// The range of the members in `fixtures/desks`. Their restore is refused while any node listens there.
const FIXTURE_BASE: u16 = 29_000;

/// Thousand ports from `base` on that no other test uses until this is dropped.
pub struct Ports {
    pub base: u16,
    /// Listener on the last port, which tells other test programs that the range is taken.
    _claim: TcpListener,
}

impl Ports {
    /// Reserves a free range. Fails if all are taken.
    pub fn claim() -> Result<Self> {
        static NEXT: AtomicU16 = AtomicU16::new(0);

        // Each program starts its search at another place.
        let offset = u16::try_from(std::process::id() % u32::from(COUNT))?;
        for _ in 0..COUNT {
            let slot = (NEXT.fetch_add(1, Ordering::Relaxed) + offset) % COUNT;
            let base = FIRST + slot * STEP;
            if base != FIXTURE_BASE
                && let Ok(claim) = TcpListener::bind(("127.0.0.1", base + STEP - 1))
                && are_free(base)
            {
                return Ok(Self { base, _claim: claim });
            }
        }
        bail!("no range of 1000 free ports between {FIRST} and {}", FIRST + STEP * COUNT)
    }
}

/// Whether nothing listens in a range at the ports of the nodes 1 to 7 (gRPC, peers, Sentinel, Redis, HTTP)
/// and of the exchange. A process can outlive the claim of the test that started it.
fn are_free(base: u16) -> bool {
    let node_offsets = (1..=7).flat_map(|id| [1, 2, 69, 79, 80].map(|listener| id * 100 + listener));
    node_offsets.chain([900, 901]).all(|offset| TcpListener::bind(("127.0.0.1", base + offset)).is_ok())
}
