//! Links `cargo build --release` with `cross/code-order.ld`, as `cross/build` does for the static programs.

use std::env;
use std::path::Path;
use std::process::Command;

const SCRIPT: &str = "cross/code-order.ld";
/// The target on which the Rust project's toolchain links with its own lld.
const LLD_TARGET: &str = "x86_64-unknown-linux-gnu";

fn main() {
    println!("cargo::rerun-if-changed={SCRIPT}");

    // GNU ld takes many minutes to match the script's patterns, so other linkers go without it.
    if variable("PROFILE") == "release" && links_with_lld() {
        let script = Path::new(&variable("CARGO_MANIFEST_DIR")).join(SCRIPT);
        println!("cargo::rustc-link-arg-bins=-T{}", script.display());
        // Generic functions often compile to the same code, and nothing compares their addresses.
        println!("cargo::rustc-link-arg-bins=-Wl,--icf=all");
    }
}

fn links_with_lld() -> bool {
    let chooses_linker =
        !variable("RUSTC_LINKER").is_empty() || variable("CARGO_ENCODED_RUSTFLAGS").contains("link");
    if chooses_linker || variable("TARGET") != LLD_TARGET {
        return false;
    }

    // A distribution's toolchain has no lld of its own, or only a symbolic link, and uses the system's linker.
    let Ok(output) = Command::new(variable("RUSTC")).args(["--print", "sysroot"]).output() else {
        return false;
    };
    let sysroot = String::from_utf8_lossy(&output.stdout);
    let lld = Path::new(sysroot.trim()).join(format!("lib/rustlib/{LLD_TARGET}/bin/rust-lld"));
    lld.is_file() && !lld.is_symlink()
}

#[expect(clippy::disallowed_methods, reason = "Cargo passes its settings in the environment")]
fn variable(name: &str) -> String {
    env::var(name).unwrap_or_default()
}
