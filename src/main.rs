//! The program: chooses the allocator, and runs the command line.

mod year_2038;

use std::process::ExitCode;

/// The allocator of the static C library is slow, and never returns small blocks to the system (decision 59).
#[cfg(target_env = "musl")]
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> ExitCode {
    // A free page stays for a moment, so that the next round finds it again. The daemon's `heap` purges what is left.
    #[cfg(target_env = "musl")]
    mimalloc::option_set(mimalloc::sys::mi_option_purge_delay, 20);
    gatewayd_cli::main()
}
