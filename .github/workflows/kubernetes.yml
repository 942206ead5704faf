# Installs the Helm chart against a real API server, and runs its pods and the Compose example as processes.
name: kubernetes
on: [push, pull_request]

jobs:
  chart:
    runs-on: ubuntu-latest
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v4
      - uses: mamba-org/setup-micromamba@v2
      - uses: actions/cache@v4
        with:
          path: ~/.cache/kiwi-raft
          key: kubernetes-${{ hashFiles('Cargo.lock', '.cargo/config.toml', 'Makefile') }}
      - run: make kubernetes
