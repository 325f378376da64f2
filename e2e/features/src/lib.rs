//! Makes cargo build each dependency only once for all tests.
//!
//! Cargo selects the features of a dependency by the packages that a command names. `cargo test -p reckon-engine` would
//! build tokio and a hundred other crates again, with fewer features than `cargo test --workspace`. This crate has no code
//! and depends on what the whole workspace depends on. Each member has it as a dev-dependency, so all tests get the same
//! features and released programs do not change. `.ci/run lint` fails if a dependency is missing here.
