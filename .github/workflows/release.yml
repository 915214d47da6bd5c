# Builds the programs, packages and board images of a tag, and attaches them to a draft release.
# CONTRIBUTING.md says how to set up the signing key, and how to make a release.
name: Release

on:
  push:
    tags: ["v[0-9]*"]

permissions:
  contents: read

concurrency: release-${{ github.ref }}

defaults:
  run:
    # Naming the shell turns on pipefail. A container would otherwise use sh.
    shell: bash

env:
  DEBIAN_FRONTEND: noninteractive

jobs:
  version:
    runs-on: ubuntu-24.04
    timeout-minutes: 5
    outputs:
      targets: ${{ steps.targets.outputs.json }}
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - name: Compare the tag with Cargo.toml and the changelog
        run: |
          version=$(sed -n '/^\[workspace.package\]/,/^\[/s/^version = "\(.*\)"/\1/p' Cargo.toml)
          if [[ $GITHUB_REF_NAME != "v$version" ]]; then
            echo "::error::The tag is $GITHUB_REF_NAME, but the version in Cargo.toml needs the tag v$version."
            exit 1
          fi
          if ! grep -Fqx "version = \"$version\"" drivers/opcua/Cargo.toml; then
            echo "::error::Set the version $version in drivers/opcua/Cargo.toml and its Cargo.lock too."
            exit 1
          fi
          if [[ $(grep -m1 '^## ' CHANGELOG.md) != "## $version" ]]; then
            echo "::error::The first entry of CHANGELOG.md must have the heading '## $version'."
            exit 1
          fi
      - name: List the targets
        id: targets
        run: |
          . cross/targets.sh
          json=$(targets_of all | jq --raw-input --null-input --compact-output '[inputs]')
          echo "json=$json" >>"$GITHUB_OUTPUT"

  programs:
    needs: version
    strategy:
      fail-fast: false
      # All targets together take hours of CPU time, and a job is limited to six hours.
      matrix:
        target: ${{ fromJSON(needs.version.outputs.targets) }}
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    container:
      # cross/setup installs Debian's Rust with its source, from which 32-bit ARM gets a standard library with 64-bit time.
      # cross/build refuses the runner's rustup for those targets.
      image: debian:12
      options: --init
    env:
      TARGET: ${{ matrix.target }}
    steps:
      - name: Install Debian's tools
        run: |
          apt-get update
          apt-get install -y --no-install-recommends ca-certificates gcc git libc6-dev lintian openssl python3-venv qemu-user tzdata
          # The checkout belongs to the runner's user, and the scripts call git as root.
          git config --system --add safe.directory "$GITHUB_WORKSPACE"
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      # Without a .venv, cross/check would call scripts/setup, which installs every server and client of the test suite.
      - name: Install the two clients that cross/check uses
        run: |
          python3 -m venv .venv
          grep -Eo '^(paho-mqtt|pika)==[^ ]+' tests/interop/requirements.txt | xargs .venv/bin/pip install
      - run: packaging/release "$TARGET"
      - name: Build and pack the OPC UA driver
        run: |
          . cross/targets.sh
          cross/build --driver opcua "$TARGET"
          name=gatewayd-opcua-${GITHUB_REF_NAME#v}-$TARGET
          mkdir assets "$name"
          cp "drivers/opcua/dist/$TARGET"/{gatewayd-opcua,build.txt,third-party.txt} packaging/opcua/{copyright,gatewayd-opcua*} LICENSE "$name"
          $(emulator_of "$TARGET") "$name/gatewayd-opcua" --version
          tar --sort=name --owner=0 --group=0 --mtime="@$(git log -1 --format=%ct)" -czf "assets/$name.tar.gz" "$name"
          if architecture=$(debian_architecture_of "$TARGET" 2>/dev/null); then
            packaging/opcua/build-deb --out assets "$architecture"
            lintian --fail-on error --suppress-tags initial-upload-closes-no-bugs assets/gatewayd-opcua_*.deb
          fi
      # The archive has the paths that docs/reference/install.md uses. Unlike an artifact, it keeps the executable bit.
      - name: Pack the program
        run: |
          name=gatewayd-${GITHUB_REF_NAME#v}-$TARGET
          mkdir "$name"
          cp -r "dist/$TARGET"/{gatewayd,build.txt,third-party.txt} dist/{config,systemd,install.md} CHANGELOG.md LICENSE "$name"
          cp --parents packaging/gatewayd.init docs/upgrade.md "$name"
          tar --sort=name --owner=0 --group=0 --mtime="@$(git log -1 --format=%ct)" -czf "assets/$name.tar.gz" "$name"
          find dist -maxdepth 1 -name '*.deb' -exec cp -t assets {} +
          cd assets
          sha256sum gatewayd* >"$TARGET.sha256"
      - uses: actions/upload-artifact@v7
        with:
          name: ${{ matrix.target }}
          path: assets
          if-no-files-found: error
          retention-days: 7

  images:
    needs: programs
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    # board/build mounts nothing, so the container needs no privileges.
    container: debian:12
    # Only this job can read the signing key. It compiles nothing, so no crate's build script runs beside the key.
    environment: release
    steps:
      - name: Install Debian's tools
        run: |
          apt-get update
          apt-get install -y --no-install-recommends ca-certificates git
          git config --system --add safe.directory "$GITHUB_WORKSPACE"
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/download-artifact@v8
        with:
          pattern: "*64-unknown-linux-musl"
          path: programs
          merge-multiple: true
      - name: Unpack the programs
        run: |
          cd programs
          sha256sum --check --strict ./*.sha256
          for archive in *.tar.gz; do tar -xzf "$archive"; done
      - run: board/build --tools && board/unpack arm64 && board/unpack amd64
      - name: Download the source of the images' Debian packages
        run: board/sources dist/board "$(board/unpack arm64)" "$(board/unpack amd64)"
      - name: Build the images and sign the updates
        env:
          BOARD_KEY: ${{ secrets.BOARD_KEY }}
          BOARD_CERT: ${{ secrets.BOARD_CERT }}
        run: |
          # A key made here would be lost with the runner, and nobody could sign an update for these images again.
          if [[ -z $BOARD_KEY || -z $BOARD_CERT ]]; then
            echo "::error::Set the secrets BOARD_KEY and BOARD_CERT in the environment 'release': see CONTRIBUTING.md."
            exit 1
          fi
          keys=$(mktemp -d)
          trap 'rm -rf "$keys"' EXIT
          printenv BOARD_KEY >"$keys/key.pem"
          printenv BOARD_CERT >"$keys/cert.pem"
          unset BOARD_KEY BOARD_CERT
          board/build --keys "$keys" \
            --program programs/*-aarch64-unknown-linux-musl/gatewayd \
            --program programs/*-x86_64-unknown-linux-musl/gatewayd \
            rpi3 rpi4 rpi5 rpi5-d0 zero2w x86-64
      - name: Compress the images
        run: |
          board/publish --url "$GITHUB_SERVER_URL/$GITHUB_REPOSITORY/releases/download/$GITHUB_REF_NAME"
          rm dist/board/*.img
          mv dist/board/SHA256SUMS dist/board/images.sha256
      - uses: actions/upload-artifact@v7
        with:
          name: images
          path: dist/board
          if-no-files-found: error
          retention-days: 7

  draft:
    needs: [programs, images]
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    # Only this job may write to the repository, and it runs none of the repository's scripts.
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v8
        with:
          path: assets
          merge-multiple: true
      - name: Merge and verify the checksums
        run: |
          cd assets
          sort -k2 ./*.sha256 >SHA256SUMS
          rm ./*.sha256
          sha256sum --check --strict SHA256SUMS
      - name: Create the draft release
        env:
          GH_TOKEN: ${{ github.token }}
        run: |
          pages=$GITHUB_SERVER_URL/$GITHUB_REPOSITORY/blob/$GITHUB_REF_NAME
          gh release create "$GITHUB_REF_NAME" assets/* --repo "$GITHUB_REPOSITORY" --draft --verify-tag \
            --title "gatewayd ${GITHUB_REF_NAME#v}" \
            --notes "See [what is new]($pages/CHANGELOG.md), and how to [install]($pages/docs/reference/install.md) or [upgrade]($pages/docs/upgrade.md).
          The source of the Debian packages in the images and updates is in \`debian-sources-*.tar\`."
