//! Compiles Luau with `longjmp` for its errors, and tells cargo how to link it.

use std::env;

/// The libraries that mlua calls. GNU ld reads each once, so a library must come before those that it uses.
const LIBRARIES: [&str; 9] = [
    "luaurequire",
    "luauconfig",
    "luaucustom",
    "luauinliner",
    "luaucompiler",
    "luauvm",
    "luaubytecode",
    "luauast",
    "luaucommon",
];

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    let luau = luau0_src::Build::new().use_longjmp(true).build();

    // Unbundled libraries follow all Rust code on the linker's command line. Inside this crate they could
    // precede mlua.
    println!("cargo::rustc-link-search=native={}", luau.lib_dir().display());
    for library in LIBRARIES {
        println!("cargo::rustc-link-lib=static:-bundle={library}");
    }

    let cpp_library = env::var("CXXSTDLIB").unwrap_or_else(|_| "stdc++".to_owned());
    println!("cargo::rustc-link-lib={cpp_library}");
}
