//! Generates the Rust code of `tenure.v1` without protoc: protox parses the files, tonic-prost-build writes
//! the code.
//!
//! `proto/tenure/v1` is a link to the directory at the top of the repository. `cargo package` copies the
//! files behind it.

use std::error::Error;
use std::fs;

const ROOT: &str = "proto";
const PACKAGE: &str = "proto/tenure/v1";

fn main() -> Result<(), Box<dyn Error>> {
    println!("cargo::rerun-if-changed={PACKAGE}");

    let mut files =
        fs::read_dir(PACKAGE)?.map(|file| Ok(file?.path())).collect::<std::io::Result<Vec<_>>>()?;
    files.retain(|file| file.extension().is_some_and(|extension| extension == "proto"));
    files.sort();

    // Fields of the type `bytes` become `Bytes` in all packages, and the stubs use the codec of this crate.
    let generator = tonic_prost_build::configure().bytes(".").codec_path("crate::codec::SmallBuffers");
    generator.compile_fds(protox::compile(files, [ROOT])?)?;
    Ok(())
}
