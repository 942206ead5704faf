# Tests the web console in a browser.
name: console
on: [push, pull_request]

jobs:
  console:
    runs-on: ubuntu-latest
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v4
      - uses: actions/setup-node@v4
        with:
          node-version: 26
      - run: rustup update stable
      - uses: actions/cache@v4
        with:
          path: ~/.cache/kiwi-raft
          key: console-${{ hashFiles('Cargo.lock', '.cargo/config.toml') }}
      - run: make test-console SCREENSHOTS=${{ runner.temp }}/screenshots
      - uses: actions/upload-artifact@v4
        if: always()
        with:
          name: screenshots
          path: ${{ runner.temp }}/screenshots
