#!/bin/sh
# Compiles a crate of the workspace. The first argument is the compiler. Only the profile `dev` is treated specially:
#
# Test programs are not optimised: that takes longer than running them, and a profile of cargo cannot set them apart from the
# libraries under test.
#
# Clippy compiles all programs, so that CI needs no second pass over the workspace and its dependencies. A library is linted as
# part of the program with its unit tests. So the tests and the checks need clippy, but `cargo run` does not.
case "$*" in
*" --out-dir "*/debug/*) ;;
*) exec "$@" ;;
esac

previous=
for argument; do
    case "$previous $argument" in
    *" --test") exec clippy-driver "$@" -C opt-level=0 ;;
    "--crate-type bin") command -v clippy-driver >/dev/null && exec clippy-driver "$@" ;;
    esac
    previous=$argument
done
exec "$@"
