//! Generates Rust code from the .proto files without protoc: protox parses them, tonic-prost-build writes the
//! code.
//!
//! It also lists all methods of the API for clients, from which the crate makes an enumeration, and the
//! requests and responses between nodes, for the crate's codec.

use std::collections::BTreeSet;
use std::error::Error;
use std::path::{Path, PathBuf};
use std::{env, fs};

use protox::prost::Message;
use protox::prost_reflect::prost_types::FileDescriptorSet;

const ROOT: &str = "../../../proto";

/// Packages, each a directory below [`ROOT`].
const PACKAGES: [&str; 3] = ["tenure/v1", "tenure/log/v1", "tenure/peer/v1"];

/// Package of the API for clients and operators.
const API: &str = "tenure.v1";

/// Package of the storage format.
const LOG: &str = "tenure.log.v1";

/// Package of the protocol between nodes.
const PEER: &str = "tenure.peer.v1";

fn main() -> Result<(), Box<dyn Error>> {
    println!("cargo::rerun-if-changed={ROOT}");
    let mut descriptors = protox::compile(files()?, [ROOT])?;
    // `tenure-proto` has the code of the API.
    let file = descriptors.file.iter().filter(|file| file.package() != API).cloned().collect();
    let generator = tonic_prost_build::configure().bytes(".").codec_path("crate::codec::PeerCodec");
    generator.compile_fds(FileDescriptorSet { file })?;

    // The code of the storage format is then replaced by one whose texts are `LeanString`s.
    let file = descriptors.file.iter().filter(|file| file.package() == LOG).cloned().collect();
    let mut generator = tonic_prost_build::Config::new();
    generator.bytes(["."]).prost_path("crate::lean_prost").compile_fds(FileDescriptorSet { file })?;

    let out_dir = env::var_os("OUT_DIR").ok_or("cargo sets OUT_DIR")?;
    let out_dir = Path::new(&out_dir);
    fs::write(out_dir.join("peer_messages.rs"), peer_messages(&descriptors))?;

    // For server reflection, which needs only the types of the API. The comments are already in the generated
    // code.
    descriptors.file.retain(|file| file.package() == API);
    for file in &mut descriptors.file {
        file.source_code_info = None;
    }
    fs::write(out_dir.join("descriptors.bin"), descriptors.encode_to_vec())?;
    fs::write(out_dir.join("methods.rs"), methods(&descriptors))?;
    Ok(())
}

/// Returns a call of the macro `peer_messages!` with each request and response of [`PEER`]: `VoteRequest,`.
fn peer_messages(descriptors: &FileDescriptorSet) -> String {
    let files = descriptors.file.iter().filter(|file| file.package() == PEER);

    // A set, because methods can share a message.
    let mut messages = BTreeSet::new();
    for service in files.flat_map(|file| &file.service) {
        for method in &service.method {
            messages.extend([method.input_type(), method.output_type()]);
        }
    }

    let prefix = format!(".{PEER}.");
    let mut rows = String::new();
    for message in messages {
        rows += &format!("    {},\n", message.trim_start_matches(prefix.as_str()));
    }
    format!("peer_messages! {{\n{rows}}}\n")
}

/// Returns a call of the macro `methods!` with a row for each method of [`API`]:
/// `LeaseRenew = "/tenure.v1.LeaseService/Renew",`.
fn methods(descriptors: &FileDescriptorSet) -> String {
    let mut rows = String::new();
    for file in &descriptors.file {
        for service in &file.service {
            let prefix = service.name().trim_end_matches("Service");
            for method in &service.method {
                let (service, method) = (service.name(), method.name());
                rows += &format!("    {prefix}{method} = \"/{API}.{service}/{method}\",\n");
            }
        }
    }
    format!("methods! {{\n{rows}}}\n")
}

/// Returns every file of every package, in a fixed order.
fn files() -> Result<Vec<PathBuf>, Box<dyn Error>> {
    let mut files = Vec::new();
    for package in PACKAGES {
        for file in fs::read_dir(Path::new(ROOT).join(package))? {
            let file = file?.path();
            if file.extension().is_some_and(|extension| extension == "proto") {
                files.push(file);
            }
        }
    }
    files.sort();
    Ok(files)
}
