# Scheduled backups against an S3 server.
name: s3
on: [push, pull_request]

jobs:
  s3:
    runs-on: ubuntu-latest
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v4
      - uses: mamba-org/setup-micromamba@v2
      - run: sudo --preserve-env=PATH,HOME,CI make test-s3
