#!/bin/sh
# Runs rustc, without optimisation if it builds a test program. Optimising test code takes longer than running it, and a profile of
# cargo cannot set it apart from the libraries under test.
for argument; do
    if [ "$argument" = --test ]; then
        exec "$@" -C opt-level=0
    fi
done
exec "$@"
