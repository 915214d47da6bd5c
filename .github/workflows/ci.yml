name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

jobs:
  test:
    runs-on: ubuntu-24.04
    # .ci/run takes up to an hour on two cores, and Debian's compiler is slower.
    timeout-minutes: 120
    container:
      # The full tier takes its servers and its compiler for ARM from Debian 12.
      image: debian:12
      # Some tests make mount and network namespaces of their own.
      options: --privileged --init
    steps:
      - run: apt-get update && apt-get install -y --no-install-recommends ca-certificates git
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - run: .ci/run

  # .ci/run only checks the types for 32-bit ARM. This job builds the program and runs it under qemu.
  armv7:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    container:
      image: debian:12
      options: --init
    steps:
      - run: apt-get update && apt-get install -y --no-install-recommends ca-certificates git
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - run: scripts/setup
      - run: cross/light armv7-unknown-linux-musleabihf

  dependencies:
    runs-on: ubuntu-24.04
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: EmbarkStudios/cargo-deny-action@v2
      - uses: EmbarkStudios/cargo-deny-action@v2
        with:
          manifest-path: drivers/opcua/Cargo.toml
