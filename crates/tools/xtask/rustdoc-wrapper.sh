#!/bin/sh
# Takes the place of rustdoc in `cargo test --doc`, and writes the library's documentation to $DOCUMENTS instead of running its
# examples. So it drops the arguments that concern tests.
is_value=
for argument; do
    shift
    if [ -n "$is_value" ]; then
        is_value=
        continue
    fi

    case "$argument" in
    --test) ;;
    --test-args | --test-run-directory) is_value=yes ;;
    *) set -- "$@" "$argument" ;;
    esac
done
exec rustdoc "$@" --out-dir "$DOCUMENTS"
