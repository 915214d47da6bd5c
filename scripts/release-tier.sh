# shellcheck shell=bash
# The parts of the release tier, and what each reads and needs. scripts/test sources this file.

# shellcheck source=scripts/passes.sh
. scripts/passes.sh

# In the order of a run. Those after `programs` test what it has left in dist/.
release_parts=(crates advisories peers activemq clients go previous wear mistakes simulations fuzz opcua programs kills package board)
shipped=$PWD/dist/x86_64-unknown-linux-musl/gatewayd
shipped_for_arm=$PWD/dist/aarch64-unknown-linux-musl/gatewayd

run_part() {
    local previous sim_seeds=${SEEDS:-${full_length[SEEDS]}}
    # Every seeded test reads SEEDS, but only these are quick enough for thousands.
    local long_tests=(fresh_seeds_hold redis_clients_get readers_see_no_gap readers_of_a_declared mutations::)
    local -x SEEDS=
    case $1 in
        crates)
            step cargo deny check bans licenses sources
            step cargo check --locked --package gatewayd --lib --no-default-features
            ;;
        advisories)
            step cargo deny check advisories
            step cargo deny --manifest-path drivers/opcua/Cargo.toml check advisories
            ;;
        peers) step cargo_test --test peers -- --ignored --skip activemq ;;
        activemq) step cargo_test --test peers -- --ignored activemq ;;
        clients) step pytest -m release -k 'not go_amqp' ;;
        go) step pytest -m release -k go_amqp ;;
        # The long loops are for this version's own tests.
        previous) TEST_EFFORT=quick step previous_tests ;;
        wear) step cargo_test --test program --test sim -- --ignored ;;
        mistakes) step tests/mistakes ;;
        simulations)
            step cargo_test --profile sim --test core
            step cargo_test --profile sim --test sim -- "${long_tests[@]/#/--skip=}"
            SEEDS=$sim_seeds step cargo_test --profile sim --test sim -- "${long_tests[@]}"
            PAGE_FLIPS=200 step cargo_test --test store redb_pages
            SITE_EFFORT_MAX=100000 SITE_DAYS=365 step cargo_test --profile sim --test site -- of_the_list a_year
            SITE_EFFORT_MAX=100000 SEEDS=300 step cargo_test --profile sim --test site fresh
            ;;
        fuzz) step tests/fuzz/run ;;
        opcua)
            step build_program
            step drivers/opcua/check lint
            step drivers/opcua/check unit
            GATEWAYD_PROGRAM=${GATEWAYD_PROGRAM:-${CARGO_TARGET_DIR:-target}/debug/gatewayd} step drivers/opcua/check servers
            step drivers/opcua/check measure
            step drivers/opcua/check arm
            ;;
        programs) step packaging/release ${again:+--again} ;;
        # The profile makes the load fast, and the simulations have built most of it.
        kills)
            GATEWAYD_PROGRAM=$shipped CRASH_ROUNDS=${CRASH_ROUNDS:-${full_length[CRASH_ROUNDS]}} \
                step cargo_test --profile sim --test crash
            ;;
        package)
            step as_root packaging/test-units "$shipped"
            step as_root packaging/test-in-systemd dist/gatewayd_*_amd64.deb
            step drivers/opcua/check package dist/gatewayd_*_amd64.deb
            previous=$(packaging/build-previous)
            step as_root packaging/test-upgrade "$previous" dist/gatewayd_*_amd64.deb
            ;;
        board) step board/test "$shipped" "$shipped_for_arm" ;;
    esac
}

# What a part reads; scripts/passes.sh explains the variables. A source too many costs a run, and one too few hides a fault.
describe_part() {
    describe_check "$1"
    sources+=("${product_sources[@]}" scripts/{test,setup,release-tier.sh,steps.sh,toolchain.sh})
    case $1 in
        crates) sources+=(deny.toml) ;;
        advisories) sources+=(deny.toml drivers/opcua/{Cargo.lock,deny.toml}) ;;
        peers | activemq | clients | go)
            sources+=(bench examples tests/{interop,peers,program,protocol,support})
            [[ $1 != clients ]] || pages=(docs/guides/{many-gateways,getting-started}.md)
            variables='GATEWAYD_PROGRAM|PYTEST_ADDOPTS|SEED|UPDATE_GOLDEN|UPLINK_.*'
            ;;
        previous)
            sources+=(scripts/previous.py tests/previous tests/interop/requirements.txt)
            variables='GATEWAYD_PROGRAM|PYTEST_ADDOPTS|SEED|(CRASH|FAR|IMPORT|REDIS|SITE|TRICKLE|UPLINK)_.*'
            ;;
        wear)
            sources+=(bench tests/{program,sim,support})
            variables='GATEWAYD_PROGRAM|UPDATE_GOLDEN|(WEAR|TRICKLE)_.*'
            ;;
        mistakes)
            sources+=(bench examples tests)
            variables='PYTEST_ADDOPTS|SEED|UPDATE_GOLDEN|(SITE|CRASH)_.*'
            ;;
        simulations)
            sources+=(tests/{core,sim,site,store,support})
            pages=(docs/guides/notify.md docs/guides/run-a-pumping-station.md docs/reference/health.md docs/sizing.md)
            variables='SEEDS?|UPDATE_GOLDEN|(SITE|UPLINK|CARGO_PROFILE_SIM)_.*'
            ;;
        fuzz) sources+=(tests/{fuzz,protocol,support}) variables='CARGO_PROFILE_FUZZ_.*' ;;
        opcua)
            sources+=(cross drivers/opcua tests/interop/programs/transcript.py) pages=(docs/guides/read-a-plc.md)
            variables='GATEWAYD_PROGRAM|PYTEST_ADDOPTS|OPCUA_.*'
            ;;
        programs)
            sources+=(cross packaging LICENSE) pages=(CHANGELOG.md docs/upgrade.md docs/reference/install.md)
            made=(dist) variables=$build_variables
            ;;
        kills)
            sources+=(bench tests/{crash.rs,program/support,support}) variables='SEED|CRASH_.*'
            tested=("${shipped#"$PWD/"}") builds=(target-x86_64-unknown-linux-musl)
            ;;
        package)
            sources+=(cross drivers/opcua packaging tests/previous/commit) variables='OPCUA_.*'
            tested=("${shipped#"$PWD/"}" 'dist/gatewayd_*_amd64.deb') builds=(deb-amd64)
            ;;
        board)
            sources+=(board cross packaging tests/board) variables='SEED|BOARD_.*'
            tested=("${shipped#"$PWD/"}" "${shipped_for_arm#"$PWD/"}") builds=(target-{x86_64,aarch64}-unknown-linux-musl)
            ;;
    esac
}

part_is_current() { # PART
    describe_part "$1"
    # New advisories appear without a commit.
    if [[ $1 == advisories && -n $(find "$passes/$1" -mtime +6 2>/dev/null) ]]; then
        because "its pass is more than a week old"
    else
        is_current
    fi
}

# A part whose variables are set runs even if it is current, since they ask for another run than the recorded one.
can_skip() { # PART
    part_is_current "$1" && [[ -z $again && -z $(overrides) ]]
}

# Notes what the current part lacks if the command fails. The subshell contains the `exit` in as_root.
needs() { # WHAT COMMAND...
    ("${@:2}") >/dev/null || lacking[$part]+="${lacking[$part]:+; }needs $1"
}

# Whether a part needs more than Rust and a C compiler.
uses_tools() { # PART
    [[ ! $1 =~ ^(wear|simulations|kills)$ ]]
}

# Gets what a part needs, and looks for its tools, since scripts/setup may have installed only some.
# shellcheck disable=SC2154  # scripts/steps.sh sets `servers`.
prepare_part() {
    needs "the crates of Cargo.lock" cargo fetch --locked --quiet
    case $1 in
        crates | advisories) needs cargo-deny cargo deny --version ;;
        fuzz) needs "a C++ compiler" hash c++ ;;
        *) ! uses_tools "$1" || needs "what scripts/setup installs" test "$has_tools" = yes ;;
    esac
    case $1 in
        advisories) needs "RustSec's database" cargo deny fetch db ;;
        peers) needs "the RabbitMQ of Debian 12" test -x "$servers/bookworm/usr/bin/bash" ;;
        activemq)
            needs "a JDK" hash javac
            needs "ACTIVEMQ_HOME, an unpacked ActiveMQ 5 with its AMQP module" \
                grep -qr --include='activemq-amqp*.jar' '' "${ACTIVEMQ_HOME:-/dev/null}"
            ;;
        clients) needs "the crates of fe2o3" env -C tests/interop/programs/fe2o3 cargo fetch --locked --quiet ;;
        go) needs "Go and its module proxy" env -C tests/interop/programs/go go mod download ;;
        previous) needs "the previous release in git" packaging/build-previous --needs ;;
        opcua)
            needs cargo-deny cargo deny --version
            needs "the driver's crates" env -C drivers/opcua cargo fetch --locked --quiet
            needs "asyncua and node-opcua" drivers/opcua/check setup
            needs "QEMU and socat" hash qemu-aarch64 qemu-arm socat
            needs "the cross compilers" cross/setup aarch64-unknown-linux-musl armv7-unknown-linux-musleabihf
            needs namespaces unshare -rnmp --fork true
            ;;
        programs)
            needs Lintian hash lintian
            needs "the cross compilers" cross/setup all
            ;;
        package)
            needs systemd-nspawn hash systemd-nspawn
            needs "asyncua and node-opcua" drivers/opcua/check setup
            needs "the previous release in git" packaging/build-previous --needs
            needs "root and namespaces" as_root unshare --mount --net --pid --fork true
            ;;
        board)
            needs "QEMU and ssh" hash qemu-system-aarch64 qemu-system-x86_64 ssh
            needs "the tools that build an image" board/build --tools
            needs "Debian's packages for amd64" board/unpack amd64
            needs "Debian's packages for arm64" board/unpack arm64
            ;;
    esac
}

prepare_once() { # PART
    [[ ! -v lacking[$1] ]] || return 0
    ((${#lacking[@]})) || ensure_toolchain
    if [[ -z $has_tools ]] && uses_tools "$1"; then
        has_tools=yes
        step scripts/setup --release || step scripts/setup || has_tools=no
    fi
    lacking[$1]=
    prepare_part "$1"
    [[ -z ${lacking[$1]} ]] || echo "scripts/test: $1 will not run: it ${lacking[$1]}" >&2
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

print_row() { # PART STATE DETAIL
    printf '%-12s %-13s %s\n' "$@"
}

# Fails unless all chosen parts are current.
show_status() {
    local part detail status=0
    for part in "${parts[@]}"; do
        if detail=$(part_is_current "$part"); then
            print_row "$part" current "$detail"
        else
            [[ ! -f $passes/$part.last ]] || detail+=" (last attempt: $(<"$passes/$part.last"))"
            print_row "$part" 'not current' "$detail"
            status=1
        fi
    done
    return "$status"
}

# Sets `outcome` and `detail`, and keeps them for --status if the part did not pass.
attempt_part() { # PART
    prepare_once "$1"
    describe_part "$1"
    if [[ -n ${lacking[$1]} ]]; then
        outcome='not run' detail=${lacking[$1]}
    elif ! detail=$(files_exist "${tested[@]}"); then
        outcome='not run' detail+="; the part \`programs\` makes it"
    else
        run_check run_part "$1"
    fi
    mkdir -p "$passes"
    rm -f "$passes/$1.last"
    [[ $outcome == passed ]] || echo "$outcome, $detail" >"$passes/$1.last"
}

run_parts() {
    local part outcome detail has_tools='' status=0
    local -A lacking=() outcomes=() details=()
    export TEST_EFFORT=full
    # pytest turns Ctrl-C into an exit status, after which the next part would start.
    trap 'exit 130' INT

    # A lack shows now, and not after hours.
    for part in "${parts[@]}"; do
        can_skip "$part" >/dev/null || prepare_once "$part"
    done

    for part in "${parts[@]}"; do
        if detail=$(can_skip "$part"); then outcome=current; else attempt_part "$part"; fi
        outcomes[$part]=$outcome details[$part]=$detail
        echo "== $part: $outcome, $detail"
    done

    printf '\nAfter %s s:\n' "$SECONDS"
    for part in "${parts[@]}"; do
        outcome=${outcomes[$part]}
        # A change during a later part may have outdated this one.
        if [[ $outcome =~ ^(passed|current)$ ]] && ! detail=$(part_is_current "$part"); then
            outcome='not current' details[$part]=$detail
        fi
        print_row "$part" "$outcome" "${details[$part]}"
        case $outcome in
            failed) status=1 ;;
            not*) ((status)) || status=3 ;;
        esac
    done
    ((${#left_out[@]} == 0)) || echo "Left out: ${left_out[*]}"
    return "$status"
}

release_tier() { # [--status] [--again] [--without] PART...
    local word action=run_parts again='' choice=() parts=() left_out=()
    for word; do
        case $word in
            --status) action=show_status ;;
            --again) again=yes ;;
            -h | --help) usage && echo "The parts of the release tier: ${release_parts[*]}" && return ;;
            *) choice+=("$word") ;;
        esac
    done
    choose_parts "${choice[@]}"
    "$action"
}
