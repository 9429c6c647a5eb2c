//! The C++ libraries of Luau for `mlua`. The crate has no items: its build script compiles and links them.
//!
//! mlua's own build of Luau raises errors as C++ exceptions, and one that crosses a Rust frame ends a program
//! that is built with `panic = "abort"`. This build raises them with `longjmp`, as the Lua of Redis does. It
//! is a crate of its own, so that a profile can choose the optimisation of the C++ code alone.
//!
//! Luau's parser and compiler still throw exceptions, and catch them before they return. So the build must
//! keep C++ exceptions enabled. Only `std::bad_alloc` can escape them, and it ends the process, as a failed
//! allocation in Rust does.
