# shellcheck shell=bash
# Sourced by scripts that build gatewayd, from the root of the repository. They call `ensure_toolchain`; the
# other functions are its parts, which cross/setup uses too.

# Leaves a C compiler and a new enough Rust in PATH, or ends the script. On Debian and Ubuntu it installs what
# is missing, and says so first. Rust comes from the first of these that is new enough: an installed
# toolchain, the distribution's packages, rustup.
ensure_toolchain() {
    local wanted packages=() rust_packages=() needs_rust=
    wanted=$(sed -n 's/^rust-version = "\(.*\)"/\1/p' Cargo.toml)
    has_c_compiler || packages+=(gcc libc6-dev)
    use_installed_rust "$wanted" || needs_rust=yes
    [[ -n $needs_rust || ${#packages[@]} -gt 0 ]] || return 0

    ((${#packages[@]} == 0)) || echo "gatewayd needs a C compiler, and none was found."
    [[ -z $needs_rust ]] || echo "gatewayd needs Rust $wanted or newer, and none was found."
    command -v apt-get >/dev/null ||
        toolchain_failure "there is no apt here: install what is missing (Rust: https://rustup.rs)."
    update_package_lists

    if [[ -n $needs_rust ]]; then
        read -ra rust_packages <<<"$(packaged_rust "$wanted")"
        packages+=("${rust_packages[@]}")
        # Cargo and rustup download over HTTPS.
        [[ -s /etc/ssl/certs/ca-certificates.crt ]] || packages+=(ca-certificates)
        ((${#rust_packages[@]})) || command -v curl >/dev/null || packages+=(curl)
    fi
    ((${#packages[@]} == 0)) || install_with_apt "${packages[@]}"
    if [[ -n $needs_rust && ${#rust_packages[@]} -eq 0 ]]; then
        install_with_rustup "$wanted" || toolchain_failure "rustup could not install Rust $wanted."
    fi
    has_c_compiler || toolchain_failure "${CC:-cc} cannot build a C program."
    use_installed_rust "$wanted" || toolchain_failure "Rust $wanted or newer is still missing."
}

update_package_lists() {
    [[ -z ${has_package_lists:-} ]] || return 0
    has_package_lists=yes
    echo "Updating apt's package lists, to install what is missing."
    # One broken source fails the update, while the others may well have the packages.
    as_root apt-get update -qq || echo "apt could not update every list; going on with those that it has."
}

install_with_apt() { # PACKAGE...
    echo "Installing with apt: $*"
    as_root env DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends --no-remove "$@" >/dev/null ||
        toolchain_failure "apt could not install $*."
}

has_package() {
    [[ $(dpkg-query -W -f '${db:Status-Status}\n' "$1" 2>/dev/null | grep -cx installed) != 0 ]]
}

# Installs those that are missing.
install_packages() { # PACKAGE...
    local package missing=()
    for package; do
        has_package "$package" || missing+=("$package")
    done
    ((${#missing[@]})) || return 0
    update_package_lists
    install_with_apt "${missing[@]}"
}

toolchain_failure() {
    echo "$0: $1" >&2
    exit 1
}

as_root() {
    if ((EUID == 0)); then
        "$@"
    elif command -v sudo >/dev/null; then
        sudo "$@"
    else
        toolchain_failure "installing needs root, and there is no sudo. Run this script once as root."
    fi
}

# A compiler without the C library's headers does not count.
has_c_compiler() {
    # CC may hold arguments too.
    ${CC:-cc} -x c -fsyntax-only - <<<'#include <stdio.h>' 2>/dev/null
}

# usage: is_at_least VERSION WANTED
is_at_least() {
    [[ $1 == [0-9]* ]] && printf '%s\n' "$2" "$1" | sort --version-sort --check=quiet
}

# Succeeds when the cargo and the rustc in PATH both have version $1 or a newer one.
has_rust() {
    local tool version
    for tool in cargo rustc; do
        read -r _ version _ <<<"$(RUSTUP_AUTO_INSTALL=0 "$tool" --version 2>/dev/null)"
        is_at_least "$version" "$1" || return 1
    done
}

# Looks for Rust $1 or newer in PATH, then where rustup and the distributions put it, and puts it first in
# PATH.
use_installed_rust() {
    local folder
    has_rust "$1" && return
    for folder in "${CARGO_HOME:-$HOME/.cargo}/bin" "${RUSTUP_HOME:-$HOME/.rustup}"/toolchains/*/bin \
        /usr/bin /usr/lib/rust-1.*/bin; do
        if [[ -x $folder/cargo ]] && PATH=$folder:$PATH has_rust "$1"; then
            export PATH=$folder:$PATH
            return
        fi
    done
    return 1
}

# Prints the names of the distribution's rustc and cargo of version $1 or newer, or nothing. Debian 12 has
# them as rustc-web among its security updates, and Ubuntu as rustc-1.NN.
packaged_rust() {
    local rustc cargo candidate
    for rustc in rustc rustc-web $(apt-cache pkgnames rustc-1. | sort --version-sort); do
        cargo=cargo${rustc#rustc}
        candidate=$(LC_ALL=C apt-cache policy "$rustc" | sed -n 's/^ *Candidate: //p')
        # Packages that would replace the user's older Rust are passed over.
        if is_at_least "$candidate" "$1" &&
            apt-get install --simulate --no-install-recommends --no-remove "$rustc" "$cargo" &>/dev/null; then
            echo "$rustc $cargo"
            return
        fi
    done
}

# Installs Rust $1 for this user. The shell's profile and an existing default toolchain stay as they are.
install_with_rustup() { # VERSION [OPTION...]
    local rustup
    if rustup=$(PATH=$PATH:${CARGO_HOME:-$HOME/.cargo}/bin command -v rustup); then
        echo "Installing Rust $1 with rustup, beside the toolchains that it has."
        "$rustup" toolchain install "$1" --profile minimal --no-self-update "${@:2}"
    else
        echo "Installing rustup and Rust $1 from https://sh.rustup.rs into ~/.cargo and ~/.rustup."
        curl --proto '=https' --tlsv1.2 --silent --show-error --fail https://sh.rustup.rs |
            sh -s -- -y --no-modify-path --profile minimal --default-toolchain "$@"
    fi
}
