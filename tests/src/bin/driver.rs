//! The driver of the Rust client as a process of its own, which a test can freeze.

fn main() -> anyhow::Result<()> {
    tests::drivers::rust::main()
}
