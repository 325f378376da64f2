//! Packs the relocations of an optimised `reckon-node`, which saves 2 MB, if the C library can load that form.

use std::env::var;
use std::process::Command;

/// The first glibc that reads `DT_RELR`.
const GLIBC_MIN: (u32, u32) = (2, 36);

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    let is_optimised = var("PROFILE").is_ok_and(|profile| profile == "release");
    // The C library of another target is not known.
    let is_native = var("HOST") == var("TARGET");
    if is_optimised && is_native && glibc_version().is_some_and(|version| version >= GLIBC_MIN) {
        println!("cargo::rustc-link-arg-bins=-Wl,-z,pack-relative-relocs");
    }
}

/// `None`: the machine has another C library.
fn glibc_version() -> Option<(u32, u32)> {
    let output = Command::new("getconf").arg("GNU_LIBC_VERSION").output().ok()?;
    let text = String::from_utf8(output.stdout).ok()?;
    let mut numbers = text.trim().strip_prefix("glibc ")?.split('.');
    Some((numbers.next()?.parse().ok()?, numbers.next()?.parse().ok()?))
}
