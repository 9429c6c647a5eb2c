#!/bin/bash
# Links the counting program of `cargo xtask dist --train`. rustc asks for the code that writes the counts with
# `-u SYMBOL`, which zig takes for the name of a file.
set -eu

arguments=()
while (($# > 0)); do
    if [[ $1 == -u ]]; then
        shift
        arguments+=("-Wl,--undefined=$1")
    else
        arguments+=("$1")
    fi
    shift
done

# cargo-zigbuild names its own linker in this variable.
machine=$(uname -m)
linker="CARGO_TARGET_${machine^^}_UNKNOWN_LINUX_GNU_LINKER"
exec "${!linker}" "${arguments[@]}"
