# shellcheck shell=bash
# The parts of the release tier, and what each needs. scripts/test sources this file.

# In the order of a run. Those after `programs` test what it has left in dist/.
release_parts=(crates advisories peers activemq clients go wear mistakes simulations fuzz programs kills package board)
shipped=$PWD/dist/x86_64-unknown-linux-musl/gatewayd
shipped_for_arm=$PWD/dist/aarch64-unknown-linux-musl/gatewayd

run_part() {
    local previous
    case $1 in
        crates)
            step cargo deny check bans licenses sources
            step cargo check --locked --package gatewayd --lib --no-default-features
            ;;
        advisories) step cargo deny check advisories ;;
        peers) step cargo_test --test peers -- --ignored --skip activemq ;;
        activemq) step cargo_test --test peers -- --ignored activemq ;;
        clients) step pytest -m release -k 'not go_amqp' ;;
        go) step pytest -m release -k go_amqp ;;
        wear) step cargo_test --test program -- --ignored ;;
        mistakes) step tests/mistakes ;;
        simulations)
            SIM_SEEDS=${SIM_SEEDS:-5000} step cargo_test --profile sim --test sim
            PAGE_FLIPS=200 step cargo_test --test store redb_pages
            SITE_EFFORT_MAX=100000 SITE_DAYS=365 step cargo_test --profile sim --test site -- of_the_list a_year
            SITE_EFFORT_MAX=100000 SITE_STORIES=300 step cargo_test --profile sim --test site fresh
            ;;
        fuzz) step tests/fuzz/run ;;
        programs) step packaging/release ;;
        # The profile makes the load fast, and the simulations have built most of it.
        kills) GATEWAYD_PROGRAM=$shipped CRASH_ROUNDS=${CRASH_ROUNDS:-200} step cargo_test --profile sim --test crash ;;
        package)
            step as_root packaging/test-units "$shipped"
            step as_root packaging/test-in-systemd dist/gatewayd_*_amd64.deb
            previous=$(packaging/build-previous)
            step as_root packaging/test-upgrade "$previous" dist/gatewayd_*_amd64.deb
            ;;
        board) step board/test "$shipped" "$shipped_for_arm" ;;
    esac
}

# Notes what the current part lacks if the command fails.
needs() { # WHAT COMMAND...
    "${@:2}" >/dev/null || lacking+=("$part needs $1")
}

needs_built() { # FILE
    [[ " ${parts[*]} " == *' programs '* ]] || needs "${1#"$PWD/"}, which the part \`programs\` makes" compgen -G "$1"
}

# Gets what a part needs beyond scripts/setup, so that a lack shows now and not after hours.
prepare_part() {
    case $1 in
        advisories) needs "RustSec's database" cargo deny fetch db ;;
        activemq)
            needs "ACTIVEMQ_HOME, an unpacked ActiveMQ 5 with its AMQP module" \
                grep -qr --include='activemq-amqp*.jar' '' "${ACTIVEMQ_HOME:-/dev/null}"
            ;;
        clients) needs "the crates of fe2o3" env -C tests/interop/programs/fe2o3 cargo fetch --locked --quiet ;;
        go) needs "Go's module proxy" env -C tests/interop/programs/go go mod download ;;
        programs) needs "the cross compilers" cross/setup all ;;
        kills) needs_built "$shipped" ;;
        package)
            needs_built "$shipped"
            needs_built 'dist/gatewayd_*_amd64.deb'
            needs "the previous release in git" packaging/build-previous --needs
            needs "root and namespaces" as_root unshare --mount --net --pid --fork true
            ;;
        board)
            needs_built "$shipped"
            needs_built "$shipped_for_arm"
            needs "Debian's packages for amd64" board/unpack amd64
            needs "Debian's packages for arm64" board/unpack arm64
            ;;
    esac
}

# Sorts the parts into `parts` and `left_out`.
choose_parts() { # [--without] PART...
    local part is_named takes_named=yes
    (($#)) || set -- --without
    [[ $1 != --without ]] || { takes_named=no && shift; }
    for part; do
        [[ " ${release_parts[*]} " != *" $part "* ]] || continue
        echo "scripts/test: $part is no part of the release tier; there are: ${release_parts[*]}" >&2
        exit 2
    done
    for part in "${release_parts[@]}"; do
        is_named=no
        [[ " $* " != *" $part "* ]] || is_named=yes
        if [[ $is_named == "$takes_named" ]]; then parts+=("$part"); else left_out+=("$part"); fi
    done
}

release_tier() {
    local part parts=() left_out=() lacking=()
    choose_parts "$@"
    export TEST_EFFORT=full
    step scripts/setup --release
    for part in "${parts[@]}"; do
        prepare_part "$part"
    done
    if ((${#lacking[@]})); then
        printf 'scripts/test: %s\n' "${lacking[@]}" "no test has run; --release --without PART... leaves parts out" >&2
        exit 1
    fi
    for part in "${parts[@]}"; do
        run_part "$part"
    done
    echo
    echo "Passed in $SECONDS s: ${parts[*]}"
    ((${#left_out[@]} == 0)) || echo "NOT RUN: ${left_out[*]}"
}
