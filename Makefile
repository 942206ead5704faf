# `make demo` and `make test` do everything on a bare Debian or Ubuntu machine with a Rust toolchain and a C compiler.
#
# Everything is built into one directory outside the checkout. Set CARGO_TARGET_DIR to put it elsewhere.

export CARGO_TARGET_DIR ?= $(HOME)/.cache/kiwi-raft/target
PYTHON_ENV ?= $(HOME)/.cache/kiwi-raft/python
NODE_ENV_DIR ?= $(HOME)/.cache/kiwi-raft/node
CONSOLE_ENV ?= $(HOME)/.cache/kiwi-raft/console

# `make build` and the tests use the same settings, so that they share the compiled dependencies.
CARGO = scripts/test-env cargo
RUN_TESTS = PYTHON=$(PYTHON_ENV)/bin/python NODE_PATH=$(NODE_ENV_DIR)/node_modules scripts/test-env scripts/run-tests

PREFIX ?= /usr/local
DIST ?= dist
DEMO ?= --nodes 3 --port 6400
BENCH ?=
PROVE ?=
TESTS ?=
FUZZ ?= 60
FUZZ_TARGETS = request batch append frames snapshot rdb rdb-file aof manifest json json-path cbor bloom pubsub handshake certificate

.PHONY: help demo build test unit lint failover stress proof prove fuzz bench deny python node deps-build deps-test deps-bench

help:
	@echo 'make demo    a cluster of three nodes on this machine (DEMO="--nodes 5 --port 7000";'
	@echo '             on Kiwis: DEMO="--backend kiwi --kiwi-bin PATH")'
	@echo 'make test    format, lints, documentation, all tests'
	@echo 'make test-commands  only the unit tests of the commands (TESTS=zset)'
	@echo 'make test-console  the web console in Chromium, through a leader kill (SCREENSHOTS=DIR)'
	@echo 'make failover  job queues and clients through every fault, 200 leader kills, 200 restarts'
	@echo 'make drill   a Redis of 2 GB moves into a cluster under load and leader kills, and back (DRILL_MB=2048)'
	@echo 'make test-kiwi  imports, exports, backups and an hour of faults on a real Kiwi (KIWI_BIN=PATH)'
	@echo 'make drill-kiwi  a Kiwi of 1 GB becomes a cluster, and a lone Kiwi again (KIWI_BIN=PATH DRILL_MB=1000)'
	@echo 'make test-versions  exports and replicas for each minor version of Redis and Valkey (needs micromamba)'
	@echo 'make test-s3 scheduled backups against SeaweedFS (needs micromamba)'
	@echo 'make prove   full disks, power loss, overload, unequal replicas, then an hour of histories under faults (PROVE="--help")'
	@echo 'make stress  huge collections and values, failover times, and half an hour of full load'
	@echo 'make simulate  a simulated cluster under faults, one run for each seed (SEEDS=1000 SIMULATE="--help")'
	@echo 'make kubernetes  the Helm chart on a real API server, and the Compose example (needs micromamba)'
	@echo 'make fuzz    any bytes for what takes bytes from outside, a minute each (FUZZ=3600)'
	@echo 'make bench   performance targets, and a comparison with Redis, etcd and Kiwi (BENCH="--help", KIWI_BIN=PATH)'
	@echo 'make build   the binary: $$CARGO_TARGET_DIR/release/raft-proxy'
	@echo 'make install  the binary, man pages, completions and a systemd unit (PREFIX=~/.local, ROCKSDB=bundled)'
	@echo 'make dist    a tarball, a Debian package, a wheel and an OCI image in dist/; `make dist-test` tests them'
	@echo 'make deny    licences and advisories of the dependencies (needs cargo-deny)'

deps-build:
	@scripts/install-deps.sh build

deps-test:
	@scripts/install-deps.sh test

deps-bench:
	@scripts/install-deps.sh bench

.PHONY: prepare
prepare:
	@echo '==> Step 1 of 3: installing missing build tools'
	@scripts/install-deps.sh build
	@echo '==> Step 2 of 3: finding a prebuilt RocksDB'
	@scripts/test-env sh -c 'echo "RocksDB: $${ROCKSDB_LIB_DIR:-bundled}"'
	@echo '==> Step 3 of 3: compiling raft-proxy'

# `--workspace` gives the dependencies the same features as in the tests.
build: prepare
	$(CARGO) build --release --locked --workspace --bin raft-proxy

# With whole-program optimization. Packages get no RocksDB from conda-forge unless ROCKSDB asks for it.
.PHONY: build-dist
OPTIMIZED = $(CARGO_TARGET_DIR)/dist/raft-proxy
build-dist: deps-build
	scripts/with-rocksdb cargo build --profile dist --locked --package raft-proxy

demo: prepare
	$(CARGO) build --profile bench --config .cargo/demo.toml --locked --workspace --bin raft-proxy
	@echo '==> Starting the cluster. This build is not optimized: use `make install` to measure speed.'
	@$(CARGO_TARGET_DIR)/release/raft-proxy demo $(DEMO)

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
	shellcheck scripts/with-rocksdb packaging/debian/postinst packaging/debian/prerm packaging/debian/postrm
	$(PYTHON_ENV)/bin/ruff check --no-cache packaging
	$(PYTHON_ENV)/bin/mypy --strict --cache-dir /dev/null packaging

# What the tours and the programs of tests/apps import. Made anew when the list there is not what was installed.
python: deps-test
	@cmp -s tests/apps/requirements.txt $(PYTHON_ENV)/installed.txt || { \
	  python3 -m venv --clear $(PYTHON_ENV) && \
	  $(PYTHON_ENV)/bin/pip install --quiet --requirement tests/apps/requirements.txt && \
	  cp tests/apps/requirements.txt $(PYTHON_ENV)/installed.txt; }

node: deps-test
	@cmp -s tests/apps/package-lock.json $(NODE_ENV_DIR)/installed.json || { \
	  mkdir -p $(NODE_ENV_DIR) && rm -f $(NODE_ENV_DIR)/installed.json && \
	  cp tests/apps/package.json tests/apps/package-lock.json $(NODE_ENV_DIR) && \
	  npm ci --prefix $(NODE_ENV_DIR) --loglevel=error --ignore-scripts --no-audit --no-fund && \
	  cp tests/apps/package-lock.json $(NODE_ENV_DIR)/installed.json; }

# The Redis 8 and Valkey 9 that the tests start.
.PHONY: servers
servers: deps-test
	@scripts/install-servers

.PHONY: console-tools lint-console test-console

console-tools: deps-test
	@cmp -s tests/console/package-lock.json $(CONSOLE_ENV)/installed.json || { \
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
	$(NODE_PATH)/.bin/tsc --project tests/console --baseUrl $(NODE_PATH) --typeRoots $(NODE_PATH)/@types
	node --test tests/console/logic.test.mjs

test-console: console-tools
	@scripts/install-deps.sh console
	$(CARGO) build --profile bench --locked --workspace --bin raft-proxy --bin kiwi-stand-in
	BIN_DIR=$(CARGO_TARGET_DIR)/release node --test tests/console/browser.test.mjs

lint: python node
	cargo fmt --all --check
	shellcheck scripts/check-walkthroughs scripts/install-servers scripts/run-tests scripts/test-env
	$(PYTHON_ENV)/bin/lychee --offline --include-fragments --no-progress --extensions md .
	$(PYTHON_ENV)/bin/ruff check --no-cache tests/apps/queues tests/apps/sentinel tests/tests/interop/commands tests/tests/interop/vector_sets tests/apps/redis_py_json.py
	cd tests/apps && NODE_PATH=$(NODE_ENV_DIR)/node_modules $(NODE_ENV_DIR)/node_modules/.bin/eslint queues sentinel node_redis_json.cjs
	rubocop --lint --disable-pending-cops --cache false tests/apps/queues tests/apps/sentinel
	php --syntax-check tests/apps/sentinel/replica.php
	$(CARGO) clippy --profile bench --locked --workspace --all-targets -- --deny warnings
	RUSTDOCFLAGS='--deny warnings' $(CARGO) doc --profile bench --locked --workspace --no-deps --document-private-items

# The tests start the product's own binary, with its assertions and openraft's on. `make build` replaces it again.
unit: python node servers
	$(RUN_TESTS) $(TESTS)
	$(CARGO) test --profile bench --locked --workspace --doc

# The unit tests of the commands alone. They need neither RocksDB nor Raft, and use the incremental `dev` profile.
.PHONY: test-commands
test-commands: deps-test
	$(CARGO) nextest run --locked --package adapter-commands $(TESTS)

# The walk-throughs use the binary that `unit` has built.
test: lint unit
	scripts/check-walkthroughs $(CARGO_TARGET_DIR)/release/raft-proxy

# The long form of what `make test` runs once. It needs root, for network namespaces.
failover: export ROUNDS ?= 5
failover: export FAULTS ?= 200
failover: export JOB_RATE ?= 5
failover: export ENGINES ?= embedded
failover: python node
	$(RUN_TESTS) --no-capture --run-ignored all -E 'binary(failover) & test(/^(jobs|matrix)::/)'

# The long form of the migration that `make test` runs with 300 kB. It needs three times its size in memory.
# It bounds the pause of writes, so the nodes run the release build.
.PHONY: drill
drill: export DRILL_MB ?= 2048
drill: export DRILL_MAX_PAUSE_MS ?= 2000
drill: export ENGINES ?= embedded
drill: build servers
	@cp $(CARGO_TARGET_DIR)/release/raft-proxy $(CARGO_TARGET_DIR)/drill-raft-proxy
	$(CARGO) build --profile bench --locked --workspace --bin kiwi-stand-in
	RAFT_PROXY_BIN=$(CARGO_TARGET_DIR)/drill-raft-proxy $(CARGO) test --profile bench --locked --workspace --test interop -- --nocapture follow::drill::

# Exports to, and replicates into, Debian's Redis and each other minor version on conda-forge. It needs micromamba.
VERSIONS ?= redis-6.2 redis-7.2 redis-7.4 redis-8.6 redis-8.8 valkey-9.0 valkey-9.1
VERSIONS_DIR ?= $(HOME)/.cache/kiwi-raft/versions
.PHONY: test-versions
test-versions: $(addprefix $(VERSIONS_DIR)/,$(VERSIONS)) | deps-test
	SERVERS='$^' $(RUN_TESTS) --run-ignored all export::versions::

$(VERSIONS_DIR)/%:
	micromamba create --yes --quiet --prefix $@ --override-channels --channel conda-forge $(subst -,-server=,$*)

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
drill-kiwi: deps-test
	$(REQUIRE_KIWI)
	TEST_PROFILE=prove $(RUN_TESTS) --no-capture kiwi::drill::

# Scheduled backups against a SeaweedFS that the tests start on loopback. Installing it needs micromamba.
SEAWEEDFS ?= $(HOME)/.cache/kiwi-raft/seaweedfs
.PHONY: test-s3
test-s3: export WEED = $(SEAWEEDFS)/bin/weed
test-s3: deps-test
	@[ -x $(WEED) ] || micromamba create --yes --quiet --prefix $(SEAWEEDFS) --channel conda-forge seaweedfs
	$(RUN_TESTS) --run-ignored all -E 'test(/^backup::scheduled::s3::/)'

# LARGE_FIELDS=1000000 ENGINES=embedded tries it out; with KIWI_BIN it goes through a real Kiwi too.
stress: deps-test
	$(CARGO) test --profile bench --locked --workspace --test replication -- --ignored --nocapture --test-threads 1 \
	  large:: large_values:: endurance:: hung_leader::

# The name in release 0.2.0.
proof: stress

# Leaves seed, journal, histories and logs in a directory, and says how to run it again. As root it can do more.
# Without PROVE, the long forms of four tests come first, for PROVE_SECONDS each.
prove: $(if $(PROVE),,prove-faults) deps-test
	$(CARGO) build --profile bench --locked --workspace --bin raft-proxy --bin raft-proxy-redb --bin kiwi-stand-in --bin prove
	$(CARGO_TARGET_DIR)/release/prove $(PROVE)

.PHONY: prove-faults
prove-faults: export PROVE_SECONDS ?= 300
prove-faults: servers
	TEST_PROFILE=prove $(RUN_TESTS) --test-threads 1 -E 'binary(replication) & test(/^(partial_faults::full_disk|power|overload|unequal)::/)'

# Prints the command that replays each seed that fails.
.PHONY: simulate
simulate: deps-test
	$(CARGO) build --profile bench --locked --workspace --bin simulate
	$(CARGO_TARGET_DIR)/release/simulate $(if $(SEEDS),--seeds $(SEEDS)) $(SIMULATE)

# The crates of this repository are compiled once more, with counters; RocksDB is not. What was found is in the directory
# that is named, for FUZZ seconds for each target, and is there the next time.
fuzz: deps-build
	cargo build --profile bench --locked --package fuzz --bin fuzz-seeds
	RUSTC_WORKSPACE_WRAPPER=$(CURDIR)/scripts/fuzz-rustc cargo build --profile bench --locked --package fuzz \
	  --features fuzzer $(foreach target,$(FUZZ_TARGETS),--bin fuzz-$(target))
	@for target in $(FUZZ_TARGETS); do \
	  corpus=$(CARGO_TARGET_DIR)/fuzz/$$target; \
	  $(CARGO_TARGET_DIR)/release/fuzz-seeds $$target $$corpus && echo "$$target: $$corpus" && \
	  $(CARGO_TARGET_DIR)/release/fuzz-$$target -max_total_time=$(FUZZ) -rss_limit_mb=2048 -artifact_prefix=$$corpus- $$corpus \
	    || exit 1; \
	done

# Without BENCH, the engine's targets and then the comparison with other systems.
bench: export RAFT_PROXY_BIN ?= $(OPTIMIZED)
bench: export ROCKSDB ?= auto
bench: export NODE_PATH = $(NODE_ENV_DIR)/node_modules
bench: build-dist deps-bench node servers
	$(CARGO) build --release --locked --workspace --bin bench --bin kiwi-stand-in
	$(if $(BENCH),,$(CARGO_TARGET_DIR)/release/bench --targets all)
	$(CARGO_TARGET_DIR)/release/bench $(BENCH)

# The Helm chart on a real API server, and the Compose example. It needs root, for namespaces. Kiwi is the stand-in,
# unless KIWI_BIN is set.
.PHONY: kubernetes lint-kubernetes
KUBERNETES_TOOLS ?= $(HOME)/.cache/kiwi-raft/kubernetes
kubernetes:
	@scripts/install-deps.sh kubernetes
	@[ -x $(KUBERNETES_TOOLS)/bin/helm ] || micromamba create --yes --quiet --prefix $(KUBERNETES_TOOLS) \
	  --override-channels --channel conda-forge kubernetes-helm=4 kubernetes-server=1.34 kubernetes-client=1.34 etcd docker-compose
	$(if $(RAFT_PROXY_BIN),,$(CARGO) build --profile bench --locked --workspace --bin raft-proxy --bin kiwi-stand-in)
	$(if $(filter 0,$(shell id -u)),,sudo) env TOOLS=$(KUBERNETES_TOOLS)/bin \
	  RAFT_PROXY_BIN=$(or $(RAFT_PROXY_BIN),$(CARGO_TARGET_DIR)/release/raft-proxy) \
	  KIWI_BIN=$(or $(KIWI_BIN),$(CARGO_TARGET_DIR)/release/kiwi-stand-in) tests/kubernetes/run $(TESTS)

lint: lint-kubernetes
lint-kubernetes: python
	shellcheck tests/kubernetes/run
	$(PYTHON_ENV)/bin/ruff check --no-cache tests/kubernetes
	$(PYTHON_ENV)/bin/mypy --strict --cache-dir /dev/null tests/kubernetes

deny:
	cargo deny check
