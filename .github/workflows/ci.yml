# Runs what `.ci/run` runs, the upgrade and plug-in tests, and the check of the dependencies.
name: ci
on: [push, pull_request]

jobs:
  test:
    runs-on: ubuntu-latest
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v4
      - uses: mamba-org/setup-micromamba@v2
      - uses: actions/cache@v4
        with:
          path: ~/.cache/kiwi-raft
          key: target-${{ hashFiles('Cargo.lock', '.cargo/config.toml') }}
      # Network namespaces, which some tests need, need root.
      - run: sudo --preserve-env=PATH,HOME,CI bash .ci/run
  compatibility:
    runs-on: ubuntu-latest
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0
      - uses: mamba-org/setup-micromamba@v2
      - run: make test-upgrade test-plugin
  deny:
    runs-on: ubuntu-latest
    steps:
      - uses: actions/checkout@v4
      - run: cargo install --locked cargo-deny
      - run: make deny
