//! Capacity of the key store in a simulation. No run could fill the million tombstones of the product.
//!
//! A *tombstone* is the idempotency key of an order that has left the memory. It keeps that order from being
//! placed again.

#[cfg(feature = "on")]
static TOMBSTONES_MAX: std::sync::OnceLock<usize> = std::sync::OnceLock::new();

/// Lowers the limit of tombstones for all nodes of this process. Does nothing without the feature `on`.
pub fn limit_tombstones(_capacity: usize) {
    #[cfg(feature = "on")]
    TOMBSTONES_MAX.get_or_init(|| _capacity);
}

/// Returns the lowered limit of tombstones, if there is one.
#[cfg(not(feature = "on"))]
#[inline(always)]
pub const fn tombstones_max() -> Option<usize> {
    None
}

/// Returns the lowered limit of tombstones, if there is one.
#[cfg(feature = "on")]
pub fn tombstones_max() -> Option<usize> {
    TOMBSTONES_MAX.get().copied()
}
