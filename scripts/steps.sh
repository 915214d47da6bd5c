# shellcheck shell=bash
# What scripts/test, scripts/lint and scripts/setup share: where the tools are, and timed steps. It is sourced from the root
# of the repository.

# shellcheck source=scripts/toolchain.sh
. scripts/toolchain.sh

# scripts/setup unpacks other servers here instead of installing them, so that none becomes a service.
servers=${XDG_CACHE_HOME:-$HOME/.cache}/gatewayd
export PATH=$PATH:$servers/native/usr/bin:$servers/native/usr/sbin:$servers/qemu/usr/bin:/usr/sbin
# Build machines seldom say that their clock is synchronised.
export GATEWAYD_CLOCK=trusted

# Runs a command, and says how long it took.
step() {
    local TIMEFORMAT="== $*: %0R s, and %0U + %0S s of CPU time"
    echo
    echo "== $*"
    time "$@"
}

build_program() {
    cargo build --locked --quiet --bin gatewayd
}

# Starts a build in a process group that ends with the script. Its output is dropped: if it fails, the step that needs it
# fails again and shows why.
in_background() {
    set -m
    "$@" </dev/null &>/dev/null &
    set +m
    trap end_background_builds EXIT
}

# Starts a step that takes only the CPU time that others leave. `end_idle_step` waits for it, prints its output, and
# fails if it has failed.
begin_idle_step() {
    idle_step_log=$(mktemp)
    set -m
    { renice -n 19 -p "$BASHPID" >/dev/null && step "$@"; } </dev/null &>"$idle_step_log" &
    set +m
    idle_step=$!
    trap end_background_builds EXIT
}

end_idle_step() {
    local status=0
    wait "$idle_step" || status=$?
    cat "$idle_step_log"
    rm "$idle_step_log"
    return "$status"
}

end_background_builds() {
    local group
    for group in $(jobs -pr); do
        kill -- "-$group" || true
    done
}
