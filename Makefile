# `make demo` and `make test` do everything on a bare Debian or Ubuntu machine with a Rust toolchain and a C compiler.
#
# Everything is built into one directory outside the checkout. Set CARGO_TARGET_DIR to put it elsewhere.

override export CARGO_TARGET_DIR := $(abspath $(or $(CARGO_TARGET_DIR),$(HOME)/.cache/kiwi-raft/target))
PYTHON_ENV ?= $(HOME)/.cache/kiwi-raft/python
NODE_ENV_DIR ?= $(HOME)/.cache/kiwi-raft/node
CONSOLE_ENV ?= $(HOME)/.cache/kiwi-raft/console

export PATH := $(HOME)/.cache/kiwi-raft/nodejs/bin:$(PATH):$(HOME)/.cache/kiwi-raft/nextest/bin

CARGO = scripts/test-env cargo
PHASE = scripts/phase
SUBMAKE = $(MAKE) --no-print-directory
REPORTS = $(CARGO_TARGET_DIR)/reports
CLIENTS = PYTHON=$(PYTHON_ENV)/bin/python NODE_PATH=$(NODE_ENV_DIR)/node_modules

# Optimized, with assertions: for load, timing and simulation.
CARGO_OPTIMIZED = scripts/test-env scripts/optimized cargo
OPTIMIZED_DIR = $(CARGO_TARGET_DIR)/optimized/debug
RUN_TIERS = env $(CLIENTS) scripts/test-env scripts/tiers.py run
RUN_OPTIMIZED = env $(CLIENTS) scripts/test-env scripts/tiers.py run-optimized
RUN_TESTS = $(RUN_OPTIMIZED) test,test-all

PREFIX ?= /usr/local
DIST ?= dist
DEMO ?= --nodes 3 --port 6400
BENCH ?=
PROVE ?=
TESTS ?=
FUZZ ?= 60
FUZZ_TARGETS = request batch append frames snapshot rdb rdb-file aof manifest json json-path cbor bloom pubsub handshake certificate

.PHONY: help demo build test unit lint failover stress prove fuzz bench deny python node deps-build deps-test deps-bench

help:
	@echo 'Everyday'
	@echo '  make demo           Starts three nodes on this machine. DEMO="--nodes 5" or DEMO="--backend kiwi --kiwi-bin PATH".'
	@echo '  make t              Builds and runs one test target: P=raft T=lease, or P=tests::replication T=stored.'
	@echo '  make test           Runs the crate tests and the ordinary process tests.'
	@echo '  make test-all       Also runs the linters and the slow tests. Needs conda; some tests need root.'
	@echo '  make unit           Runs the tests that match TESTS=PATTERN, on optimized servers. Needs conda.'
	@echo '  make record-times   Records the times of the last make test-all, by which tests are scheduled.'
	@echo '  make lint           Checks formatting, lints, API documentation and links.'
	@echo 'Build'
	@echo '  make build          Builds $$CARGO_TARGET_DIR/release/raft-proxy.'
	@echo '  make install        Installs the binary, man pages, completions and a systemd unit. PREFIX=~/.local.'
	@echo '  make dist           Builds a tarball, a Debian package, a wheel and an OCI image in dist/.'
	@echo 'Longer checks'
	@echo '  make test-upgrade   Builds the previous release, upgrades from it and rolls back.'
	@echo '  make test-plugin    Builds and tests the example storage outside the workspace.'
	@echo '  make test-console   Tests the web console in Chromium. SCREENSHOTS=DIR.'
	@echo '  make test-kiwi      Tests imports, exports, backups and faults on a real Kiwi. Needs KIWI_BIN=PATH and conda.'
	@echo '  make test-moves     Moves data in and out by each route, and kills each process at each step. KIWI_BIN=PATH. Needs conda.'
	@echo '  make test-versions  Exports to each minor version of Redis and Valkey. Needs conda.'
	@echo '  make test-s3        Tests scheduled backups against SeaweedFS. Needs conda.'
	@echo '  make dist-test      Installs and runs each package. Needs root.'
	@echo '  make kubernetes     Tests the Helm chart and the Compose example. Needs root and conda.'
	@echo '  make failover       Runs client libraries through 200 leader kills and other faults. Needs root.'
	@echo '  make drill          Migrates a Redis in and out under load. DRILL_MB=2048. Needs conda.'
	@echo '  make drill-kiwi     Turns a Kiwi into a cluster and back. DRILL_MB=1000. Needs KIWI_BIN=PATH.'
	@echo '  make prove          Checks client histories during an hour of faults. PROVE=--help. Needs conda.'
	@echo '  make stress         Tests huge values, failover times and half an hour of full load.'
	@echo '  make test-scale     Operates three nodes with 512 MiB of memory each and SCALE_MB="800 8000" of data. Needs root.'
	@echo '  make simulate       Simulates a cluster under faults. SEEDS=1000, SIMULATE=--help.'
	@echo '  make fuzz           Fuzzes each parser of untrusted input for FUZZ=60 seconds.'
	@echo '  make bench          Measures speed beside Redis, etcd and Kiwi. BENCH=--help. Needs conda.'
	@echo '  make deny           Checks the licences and advisories of dependencies. Needs cargo-deny.'

deps-build:
	@scripts/install-deps.sh build

deps-test:
	@scripts/install-deps.sh test

.PHONY: deps-test-all
deps-test-all:
	@scripts/install-deps.sh test-all

deps-bench:
	@scripts/install-deps.sh bench

.PHONY: prepare
prepare:
	@echo '==> Step 1 of 3: installing missing build tools'
	@scripts/install-deps.sh build
	@echo '==> Step 2 of 3: finding a prebuilt RocksDB'
	@scripts/test-env sh -c 'echo "RocksDB: $${ROCKSDB_LIB_DIR:-bundled}"'
	@echo '==> Step 3 of 3: compiling raft-proxy'

build: prepare
	$(CARGO) build --release --locked --workspace --bin raft-proxy

# With whole-program and profile-guided optimization. Packages get no RocksDB from conda-forge unless ROCKSDB asks for it.
.PHONY: build-dist
OPTIMIZED = $(CARGO_TARGET_DIR)/dist/raft-proxy
build-dist:
	@scripts/install-deps.sh build-dist
	scripts/with-rocksdb scripts/build-dist

# `--workspace` gives the dependencies the same features as in the tests, so that they share the build.
demo: prepare
	$(CARGO) build --locked --workspace --bin raft-proxy
	@echo '==> Starting the cluster. This build is not optimized: use `make install` to measure speed.'
	@$(CARGO_TARGET_DIR)/debug/raft-proxy demo $(DEMO)

# With BINARY=PATH, these take that binary instead of building one.
.PHONY: install uninstall dist dist-test lint-packaging
INSTALLED = $(or $(BINARY),$(CARGO_TARGET_DIR)/release/raft-proxy)
PACKAGED = $(or $(BINARY),$(OPTIMIZED))

install: $(if $(BINARY),,build)
	@scripts/install-deps.sh install
	@python3 -B packaging/install.py --binary "$(INSTALLED)" --prefix "$(PREFIX)" --destdir "$(DESTDIR)"

uninstall:
	@python3 -B packaging/install.py --remove --prefix "$(PREFIX)" --destdir "$(DESTDIR)"

dist: $(if $(BINARY),,build-dist)
	@scripts/install-deps.sh dist
	@python3 -B packaging/dist.py "$(PACKAGED)" "$(DIST)"

# Installs every artifact in private namespaces, which need root.
dist-test: dist
	@scripts/install-deps.sh dist-test
	$(if $(filter 0,$(shell id -u)),,sudo --preserve-env) env HOME="$(HOME)" PATH="$$PATH" BINARY="$(PACKAGED)" DIST="$(DIST)" \
	  unshare --mount --pid --fork --kill-child --mount-proc python3 -B -m unittest discover -v -s packaging/tests $(TESTS)

lint: lint-packaging
lint-packaging: python
	shellcheck packaging/debian/postinst packaging/debian/prerm packaging/debian/postrm
	$(PYTHON_ENV)/bin/ruff check --no-cache packaging
	$(PYTHON_ENV)/bin/mypy --strict --cache-dir /dev/null packaging

# What the tours and the programs of tests/apps import. Made anew when the list there is not what was installed.
python: deps-test-all
	@cmp -s tests/apps/requirements.txt $(PYTHON_ENV)/installed.txt || { \
	  echo 'Installing tests/apps/requirements.txt into $(PYTHON_ENV)' && \
	  python3 -m venv --clear $(PYTHON_ENV) && \
	  $(PYTHON_ENV)/bin/pip install --quiet --requirement tests/apps/requirements.txt && \
	  cp tests/apps/requirements.txt $(PYTHON_ENV)/installed.txt; }

node: deps-test-all
	@cmp -s tests/apps/package-lock.json $(NODE_ENV_DIR)/installed.json || { \
	  echo 'Installing tests/apps/package.json into $(NODE_ENV_DIR)' && \
	  mkdir -p $(NODE_ENV_DIR) && rm -f $(NODE_ENV_DIR)/installed.json && \
	  cp tests/apps/package.json tests/apps/package-lock.json $(NODE_ENV_DIR) && \
	  npm ci --prefix $(NODE_ENV_DIR) --loglevel=error --ignore-scripts --no-audit --no-fund && \
	  cp tests/apps/package-lock.json $(NODE_ENV_DIR)/installed.json; }

# The Redis 6.2 and 8, Valkey 9 and Kvrocks that the tests start.
.PHONY: servers
servers:
	@scripts/install-servers

.PHONY: console-tools lint-console test-console

console-tools: deps-test-all
	@cmp -s tests/console/package-lock.json $(CONSOLE_ENV)/installed.json || { \
	  echo 'Installing tests/console/package.json into $(CONSOLE_ENV)' && \
	  mkdir -p $(CONSOLE_ENV) && rm -f $(CONSOLE_ENV)/installed.json && \
	  cp tests/console/package.json tests/console/package-lock.json $(CONSOLE_ENV) && \
	  npm ci --prefix $(CONSOLE_ENV) --loglevel=error --ignore-scripts --no-audit --no-fund && \
	  cp tests/console/package-lock.json $(CONSOLE_ENV)/installed.json; }

# The files in proxy/console/vendor must be those of the pinned npm package.
lint: lint-console
lint-console test-console: export NODE_PATH = $(CONSOLE_ENV)/node_modules
lint-console: console-tools
	for file in LICENSE dist/uPlot.iife.min.js dist/uPlot.min.css; do \
	  cmp $(NODE_PATH)/uplot/$$file proxy/console/vendor/$${file#dist/} || exit 1; \
	done
	$(NODE_PATH)/.bin/eslint --config tests/console/eslint.config.cjs proxy/console tests/console
	$(NODE_PATH)/.bin/tsc --project tests/console --typeRoots $(NODE_PATH)/@types,$(NODE_PATH)
	node --test tests/console/logic.test.mjs

test-console: console-tools
	@scripts/install-deps.sh console
	$(CARGO_OPTIMIZED) build --locked --workspace --bin raft-proxy --bin kiwi-stand-in
	BIN_DIR=$(OPTIMIZED_DIR) node --test tests/console/browser.test.mjs

lint: python node
	cargo fmt --all --check
	shellcheck .ci/run $(filter-out %.py %.sh,$(wildcard scripts/*))
	$(PYTHON_ENV)/bin/ruff check --no-cache scripts
	$(PYTHON_ENV)/bin/mypy --strict --cache-dir /dev/null scripts
	$(PYTHON_ENV)/bin/lychee --offline --include-fragments --no-progress --extensions md .
	$(PYTHON_ENV)/bin/ruff check --no-cache tests/apps/queues tests/apps/sentinel tests/apps/shards tests/tests/interop/commands tests/tests/interop/vector_sets tests/apps/redis_py_json.py
	cd tests/apps && NODE_PATH=$(NODE_ENV_DIR)/node_modules $(NODE_ENV_DIR)/node_modules/.bin/eslint queues sentinel shards glide.cjs node_redis_json.cjs
	rubocop --lint --disable-pending-cops --cache false tests/apps/queues tests/apps/sentinel
	php --syntax-check tests/apps/sentinel/replica.php
	$(CARGO) clippy --locked --workspace --all-targets -- --deny warnings
	RUSTDOCFLAGS='--deny warnings' $(CARGO) doc --locked --workspace --no-deps --document-private-items

.PHONY: t test-commands test-all test-rest

t: deps-test
	@$(CLIENTS) scripts/test-env scripts/test-target "$(P)" $(T)

test-commands: deps-test
	@scripts/test-env scripts/test-target adapter-commands $(TESTS)

test test-rest: export PHASE_LOG = $(REPORTS)/phases
test:
	@rm -rf $(REPORTS) && mkdir -p $(REPORTS)
	@$(PHASE) 'set up' scripts/install-deps.sh test
	@$(PHASE) 'compile' $(CARGO) test --locked --workspace --no-run
	@TEST_LOG=$(REPORTS)/test $(PHASE) 'tests' scripts/test-env scripts/run-tests --workspace $(TESTS)
	@$(PHASE) 'doctests' $(CARGO) test --locked --workspace --doc --quiet
	@echo 'Time by phase:' && cat $(PHASE_LOG)

test-all: servers test
	@$(SUBMAKE) test-rest

# What `test-all` adds. Its last step also reads the report of `make test`.
# The process tests leave a third of the machine idle, which the checks that only compute take at the lowest priority.
test-rest:
	@mkdir -p $(REPORTS) && rm -f $(REPORTS)/test-all*
	@$(PHASE) 'set up clients and linters' $(SUBMAKE) clients
	@$(PHASE) 'compile optimized' $(RUN_TIERS) test-all --no-run
	@nice -n 19 $(SUBMAKE) --keep-going slow-crate-tests lint-phase >$(REPORTS)/background 2>&1 & background=$$!; \
	  TEST_LOG=$(REPORTS)/test-all $(PHASE) 'process tests' $(RUN_TIERS) test-all -E 'package(tests)'; status=$$?; \
	  wait $$background || status=1; cat $(REPORTS)/background; exit $$status
	@$(PHASE) 'walk-throughs' scripts/check-walkthroughs $(OPTIMIZED_DIR)/raft-proxy
	@echo 'Time by phase:' && cat $(PHASE_LOG)
	@scripts/test-env scripts/tiers.py check $(REPORTS)/test $(REPORTS)/test-all $(REPORTS)/test-all-crates

.PHONY: clients slow-crate-tests lint-phase record-times
clients: servers python node console-tools

slow-crate-tests:
	@TEST_LOG=$(REPORTS)/test-all-crates $(PHASE) 'slow crate tests (background)' \
	  $(RUN_TIERS) test-all -E 'not package(tests)' --test-threads 6

lint-phase:
	@$(PHASE) 'linters (background)' $(SUBMAKE) lint

# Run it after `make test-all`. It leaves out the tests in the background, which would look as if they waited.
record-times:
	scripts/schedule.py record $(REPORTS)/test.times $(REPORTS)/test-all.times

unit: servers python node
	$(RUN_TIERS) test,test-all $(TESTS)

.PHONY: test-upgrade test-plugin
PREVIOUS = 2e1ef845
RELEASES_DIR ?= $(HOME)/.cache/kiwi-raft/releases
test-upgrade: export PREVIOUS_DIR = $(RELEASES_DIR)/$(PREVIOUS)
test-upgrade: deps-test
	@[ -d $(PREVIOUS_DIR) ] || $(PHASE) 'compile $(PREVIOUS)' scripts/build-release $(PREVIOUS) $(RELEASES_DIR)
	$(RUN_TIERS) test-upgrade

test-plugin: deps-build
	scripts/check-plugin

# The long form of what `make test-all` runs once. It needs root, for network namespaces.
failover: export ROUNDS ?= 5
failover: export FAULTS ?= 200
failover: export JOB_RATE ?= 5
failover: export ENGINES ?= embedded
failover: python node
	$(RUN_TESTS) --no-capture --run-ignored all -E 'binary(failover) & test(/^(jobs|matrix)::/)'

# The long form of the migration that `make test-all` runs with 300 kB. It needs three times its size in memory.
# It bounds the pause of writes, so the nodes run the release build.
.PHONY: drill
drill: export DRILL_MB ?= 2048
drill: export DRILL_MAX_PAUSE_MS ?= 2000
drill: export ENGINES ?= embedded
drill: build servers
	RAFT_PROXY_BIN=$(CARGO_TARGET_DIR)/release/raft-proxy \
	  $(CARGO_OPTIMIZED) test --locked --workspace --test interop -- --include-ignored --nocapture follow::drill::

# Every case of the moves of which `make test-all` runs a few. Kiwi is the stand-in, unless KIWI_BIN is set.
.PHONY: test-moves
test-moves: export MOVES ?= all
test-moves: export MOVES_AT_ONCE ?= 6
test-moves: servers deps-test-all
	TEST_PROFILE=prove $(RUN_TESTS) --no-capture moves::data

# Exports to, and replicates into, Debian's Redis and each other minor version on conda-forge. It needs conda.
VERSIONS ?= redis-6.2 redis-7.2 redis-7.4 redis-8.6 redis-8.8 valkey-9.0 valkey-9.1
VERSIONS_DIR ?= $(HOME)/.cache/kiwi-raft/versions
.PHONY: test-versions
test-versions: $(addprefix $(VERSIONS_DIR)/,$(VERSIONS)) | deps-test-all
	SERVERS='$^' $(RUN_TESTS) --run-ignored all export::versions::

$(VERSIONS_DIR)/%:
	scripts/conda-install $@ $(subst -,-server=,$*)

# Moving, backing up and evicting data on the real Kiwi that KIWI_BIN names, and then an hour of faults.
.PHONY: test-kiwi drill-kiwi
test-kiwi drill-kiwi: export ENGINES = kiwi
test-kiwi drill-kiwi: export KIWI_BIN := $(abspath $(KIWI_BIN))
REQUIRE_KIWI = @[ -x "$$KIWI_BIN" ] || { echo 'Set KIWI_BIN to the path of a Kiwi binary.' >&2; exit 2; }
test-kiwi: python node servers
	$(REQUIRE_KIWI)
	$(RUN_TESTS) -E 'package(tests) & test(/^(adopt|backup|eviction|export|follow|import|json|kiwi|vector_sets)::/)'
	$(MAKE) prove PROVE='--engine kiwi $(PROVE)'

# Prints the times and the disk use of adoption, a rebuild and detaching.
drill-kiwi: export DRILL_MB ?= 1000
drill-kiwi: deps-test-all
	$(REQUIRE_KIWI)
	TEST_PROFILE=prove $(RUN_TESTS) --no-capture kiwi::drill::

# Scheduled backups against a SeaweedFS that the tests start on loopback. Installing it needs conda.
SEAWEEDFS ?= $(HOME)/.cache/kiwi-raft/seaweedfs
.PHONY: test-s3
test-s3: export WEED = $(SEAWEEDFS)/bin/weed
test-s3: deps-test-all
	@[ -x $(WEED) ] || scripts/conda-install $(SEAWEEDFS) seaweedfs
	$(RUN_TESTS) --run-ignored all -E 'test(/^backup::scheduled::s3::/)'

# LARGE_FIELDS=1000000 ENGINES=embedded tries it out; with KIWI_BIN it goes through a real Kiwi too.
stress: deps-test-all
	TEST_PROFILE=prove $(RUN_OPTIMIZED) stress --no-capture

# Needs five times the data in TMPDIR. With KIWI_BIN and ENGINES=kiwi, it runs on real Kiwis.
.PHONY: test-scale
test-scale: export SCALE_MB ?= 800 8000
test-scale: export ENGINES ?= embedded
test-scale: deps-test-all
	TEST_PROFILE=prove $(RUN_OPTIMIZED) test-scale --no-capture

# Leaves seed, journal, histories and logs in a directory, and says how to run it again.
# Network, disk and clock faults need root.
# Without PROVE, the long forms of four tests come first, for PROVE_SECONDS each.
prove: $(if $(PROVE),,prove-faults) deps-test-all
	$(CARGO_OPTIMIZED) build --locked --workspace --bin raft-proxy --bin raft-proxy-redb --bin kiwi-stand-in --bin prove
	$(OPTIMIZED_DIR)/prove $(PROVE)

.PHONY: prove-faults
prove-faults: export PROVE_SECONDS ?= 300
prove-faults: servers deps-test-all
	TEST_PROFILE=prove $(RUN_TESTS) --test-threads 1 -E 'binary(replication) & test(/^(partial_faults::full_disk|power|overload|unequal)::/)'

# Prints the command that replays each seed that fails.
.PHONY: simulate
simulate: deps-build
	$(CARGO_OPTIMIZED) build --locked --workspace --bin simulate
	$(OPTIMIZED_DIR)/simulate $(if $(SEEDS),--seeds $(SEEDS)) $(SIMULATE)

# The crates of this repository are compiled once more, with counters; RocksDB is not. What was found is in the directory
# that is named, for FUZZ seconds for each target, and is there the next time.
fuzz: deps-build
	$(CARGO_OPTIMIZED) build --locked --workspace --bin fuzz-seeds
	RUSTC_WORKSPACE_WRAPPER=$(CURDIR)/scripts/fuzz-rustc $(CARGO_OPTIMIZED) build --locked --workspace \
	  --features fuzz/fuzzer $(foreach target,$(FUZZ_TARGETS),--bin fuzz-$(target))
	@for target in $(FUZZ_TARGETS); do \
	  corpus=$(CARGO_TARGET_DIR)/fuzz/$$target; \
	  $(OPTIMIZED_DIR)/fuzz-seeds $$target $$corpus && echo "$$target: $$corpus" && \
	  $(OPTIMIZED_DIR)/fuzz-$$target -max_total_time=$(FUZZ) -rss_limit_mb=2048 -artifact_prefix=$$corpus- $$corpus \
	    || exit 1; \
	done

KVROCKS ?= $(HOME)/.cache/kiwi-raft/kvrocks
# RedisRaft, whose module REDISRAFT_MODULE names, loads into Redis 7.2.
REDIS72 ?= $(HOME)/.cache/kiwi-raft/redis72
# Without BENCH, the engine's targets and then the comparison with other systems.
bench: export RAFT_PROXY_BIN ?= $(OPTIMIZED)
bench: export ROCKSDB ?= auto
bench: export NODE_PATH = $(NODE_ENV_DIR)/node_modules
bench: export KVROCKS_BIN ?= $(KVROCKS)/bin/kvrocks
bench: export REDISRAFT_SERVER ?= $(REDIS72)/bin/redis-server
bench: build-dist deps-bench node servers
	@[ -z "$(REDISRAFT_MODULE)" ] || [ -x $(REDISRAFT_SERVER) ] || scripts/conda-install $(REDIS72) redis-server=7.2
	@[ -x $(KVROCKS_BIN) ] || scripts/conda-install $(KVROCKS) kvrocks
	$(CARGO) build --release --locked --workspace --bin bench --bin kiwi-stand-in
	$(if $(BENCH),,$(CARGO_TARGET_DIR)/release/bench --targets all)
	$(CARGO_TARGET_DIR)/release/bench $(BENCH)

# The Helm chart on a real API server, and the Compose example. It needs root, for namespaces. Kiwi is the stand-in,
# unless KIWI_BIN is set.
.PHONY: kubernetes lint-kubernetes
KUBERNETES_TOOLS ?= $(HOME)/.cache/kiwi-raft/kubernetes
kubernetes:
	@scripts/install-deps.sh kubernetes
	@[ -x $(KUBERNETES_TOOLS)/bin/helm ] || scripts/conda-install $(KUBERNETES_TOOLS) \
	  kubernetes-helm=4 kubernetes-server=1.34 kubernetes-client=1.34 etcd docker-compose
	$(if $(RAFT_PROXY_BIN),,$(CARGO_OPTIMIZED) build --locked --workspace --bin raft-proxy --bin kiwi-stand-in)
	$(if $(filter 0,$(shell id -u)),,sudo) env TOOLS=$(KUBERNETES_TOOLS)/bin \
	  RAFT_PROXY_BIN=$(or $(RAFT_PROXY_BIN),$(OPTIMIZED_DIR)/raft-proxy) \
	  KIWI_BIN=$(or $(KIWI_BIN),$(OPTIMIZED_DIR)/kiwi-stand-in) tests/kubernetes/run $(TESTS)

lint: lint-kubernetes
lint-kubernetes: python
	shellcheck tests/kubernetes/run
	$(PYTHON_ENV)/bin/ruff check --no-cache tests/kubernetes
	$(PYTHON_ENV)/bin/mypy --strict --cache-dir /dev/null tests/kubernetes

deny:
	cargo deny check
