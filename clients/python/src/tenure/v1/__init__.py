"""The generated messages and stubs of the gRPC API. `cargo xtask reference` writes them from `proto/tenure/v1`."""
