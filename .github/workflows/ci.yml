# Runs what `.ci/run` runs, and the check of the dependencies.
name: ci
on: [push, pull_request]

jobs:
  test:
    runs-on: ubuntu-latest
    timeout-minutes: 90
    steps:
      # The previous release is built from the history.
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0
      - uses: mamba-org/setup-micromamba@v2
      - run: rustup update stable
      - uses: actions/cache@v4
        with:
          path: ~/.cache/kiwi-raft
          key: target-${{ hashFiles('Cargo.lock', '.cargo/config.toml') }}
      # Network namespaces, which some tests need, need root.
      - run: sudo --preserve-env=PATH,HOME,CI bash .ci/run
  deny:
    runs-on: ubuntu-latest
    steps:
      - uses: actions/checkout@v4
      - run: cargo install --locked cargo-deny
      - run: make deny
