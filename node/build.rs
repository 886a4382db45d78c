//! Builds nothing. Cargo warns of a build dependency that no script names, and `Cargo.toml` says why this one is there.

use cc as _;

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
}
