//! The program: chooses the allocator, and runs the command line.

mod year_2038;

use std::process::ExitCode;

/// The static C library's allocator never returns small blocks to the system, and glibc's keeps the peak of each
/// thread (decision 59).
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> ExitCode {
    // A free page stays for a moment, so that the next round finds it again. The daemon's `heap` purges what is left.
    mimalloc::option_set(mimalloc::sys::mi_option_purge_delay, 20);
    // Address space that is writable before it is needed would count against `ulimit -d`.
    mimalloc::option_set(mimalloc::sys::mi_option_arena_eager_commit, 0);
    gatewayd_cli::main()
}
