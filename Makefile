# Commands for people and for CI. Each installs what it needs; `make help` lists them.

SHELL := /bin/bash
.DEFAULT_GOAL := help
.PHONY: help demo test fix chaos leases kill-loop chaos-power chaos-syscalls racers catalog boundaries subscriptions relay schedules groups clients recovery nemeses worst-nemeses security fuzz bench bench-peers measure screenshots release packages upgrade rocksdb-lib fresh-machine

help: ## Shows this list
	@sed -n 's/^\([a-z-]*\):.*## /\1\t/p' $(MAKEFILE_LIST) | while IFS=$$'\t' read -r name text; do printf '  make %-14s %s\n' "$$name" "$$text"; done

# The engine's name is the feature's name. RocksDB is linked from a library that is compiled once per machine.
with_engine = $(if $(filter rocksdb,$(ENGINE)),scripts/with-rocksdb.sh,$(if $(filter sqlite,$(ENGINE)),,$(error ENGINE is $(ENGINE), but must be sqlite or rocksdb)))

demo: ENGINE ?= sqlite
demo: ## Imports real flights into three nodes, kills the leader, checks the data (ENGINE=sqlite or rocksdb)
	@scripts/system-packages.sh base
	$(with_engine) cargo run --locked -p tidemark-node --features $(ENGINE) -- demo --engine $(ENGINE)

test: ## Runs everything that CI runs; changes nothing in the working copy
	@scripts/with-rocksdb.sh scripts/test.sh

fix: ## Formats the code and writes the generated files
	@scripts/system-packages.sh base
	cargo fmt --all
	cargo run --locked -p tidemark-node -- server --config-reference > docs/configuration.md.new
	mv docs/configuration.md.new docs/configuration.md
	WRITE_ATTEMPTS=1 cargo test --locked -p tidemark-client --lib the_table_for_the_other_clients
	scripts/clients.sh fix

chaos: SEEDS ?= 0..10000
chaos: NODES ?= 3
chaos: ## Simulates a cluster, once per seed; takes about an hour on two cores (SEEDS=0..10000 NODES=3)
	@scripts/system-packages.sh base
	cargo run --locked --release -p tidemark-chaos-tests --bin chaos -- sim --seeds $(SEEDS) --nodes $(NODES)

leases: N ?= 100
leases: ## Cuts off and pauses lease holders and skews clocks, in simulated time (N=100)
	@scripts/system-packages.sh base
	cargo build --locked -p tidemark-chaos-tests --bin chaos
	for trouble in cut-off clock leader-clock pause; do $${CARGO_TARGET_DIR:-target}/debug/chaos leases --rounds $(N) --trouble $$trouble || exit 1; done

racers: N ?= 200
racers: ENGINE ?= rocksdb
racers: ## Checks that exactly one of several conflicting saves commits (N=200 ENGINE=rocksdb or sqlite)
	@scripts/system-packages.sh base
	$(with_engine) cargo build --locked -p tidemark-node -p tidemark-chaos-tests --bins --features tidemark-node/$(ENGINE),tidemark-chaos-tests/$(ENGINE)
	$${CARGO_TARGET_DIR:-target}/debug/chaos racers --rounds $(N) --kills $(N) --engine $(ENGINE)

nemeses: TIME ?= 30
nemeses: NEMESES ?= none kill kill-all pause storm halves one-way bridge flapping leader-alone clock membership disk-full all-disks-full power kill,pause,halves,clock,membership
nemeses: REPORTS ?= target/nemeses
nemeses: ## Runs all workloads against one kind of fault at a time; needs root (TIME=30 ENGINE=rocksdb or sqlite, ARGS=--secure)
worst-nemeses: TIME ?= 180
worst-nemeses: NEMESES ?= kill,clock kill,pause kill,halves kill,membership pause,clock pause,one-way storm,clock halves,membership flapping,clock leader-alone,pause disk-full,kill power,clock
worst-nemeses: REPORTS ?= target/worst-nemeses
worst-nemeses: ## Runs them against the twelve worst pairs of faults; takes 45 minutes (TIME=180 ENGINE=rocksdb or sqlite)
nemeses worst-nemeses: ENGINE ?= rocksdb
nemeses worst-nemeses:
	@scripts/system-packages.sh network
	$(with_engine) cargo build --locked --release -p tidemark-node -p tidemark-chaos-tests --bins --features tidemark-node/$(ENGINE),tidemark-chaos-tests/$(ENGINE)
	for nemesis in $(NEMESES); do \
	  $${CARGO_TARGET_DIR:-target}/release/chaos run --nemesis $$nemesis --time $(TIME) --engine $(ENGINE) $(ARGS) --report $(REPORTS)/$(ENGINE)/$$nemesis || exit 1; done
	scripts/nemeses-summary.py $(REPORTS) > $(REPORTS)/summary.md

kill-loop: N ?= 50
kill-loop: ENGINE ?= rocksdb
kill-loop: ## Kills servers under load and checks their data (N=50 ENGINE=rocksdb or sqlite)
	@scripts/system-packages.sh base
	$(with_engine) cargo build --locked -p tidemark-node -p tidemark-chaos-tests --bins --features tidemark-node/$(ENGINE),tidemark-chaos-tests/$(ENGINE)
	$${CARGO_TARGET_DIR:-target}/debug/chaos kill-loop --rounds $(N) --engine $(ENGINE)

chaos-power: N ?= 100
chaos-power: ENGINE ?= rocksdb
chaos-power: ## Cuts the power of all servers at once, many times: unsynced writes are lost (N=100 ENGINE=rocksdb or sqlite)
	@scripts/system-packages.sh disks
	$(with_engine) cargo build --locked -p tidemark-node -p tidemark-chaos-tests --bins --features tidemark-node/$(ENGINE),tidemark-chaos-tests/$(ENGINE)
	$${CARGO_TARGET_DIR:-target}/debug/chaos power --rounds $(N) --engine $(ENGINE)

chaos-syscalls: ENGINES ?= $(or $(ENGINE),sqlite rocksdb)
chaos-syscalls: ## Makes each system call on a server's files fail once, then cuts the power (ENGINES="sqlite rocksdb", ARGS="--only Sync")
	@scripts/system-packages.sh disks
	scripts/with-rocksdb.sh cargo build --locked -p tidemark-node -p tidemark-chaos-tests --bins --features tidemark-node/rocksdb,tidemark-chaos-tests/rocksdb
	for engine in $(ENGINES); do $${CARGO_TARGET_DIR:-target}/debug/chaos syscalls --engine $$engine $(ARGS) || exit 1; done

catalog: N ?= 100
catalog: ENGINE ?= rocksdb
catalog: ## Kills and pauses the node that provisions and removes boundaries (N=100 ENGINE=rocksdb or sqlite)
	@scripts/system-packages.sh base
	$(with_engine) cargo build --locked -p tidemark-node -p tidemark-chaos-tests --bins --features tidemark-node/$(ENGINE),tidemark-chaos-tests/$(ENGINE)
	$${CARGO_TARGET_DIR:-target}/debug/chaos catalog --rounds $(N) --interrupt kill --engine $(ENGINE)
	$${CARGO_TARGET_DIR:-target}/debug/chaos catalog --rounds $(N) --interrupt pause --engine $(ENGINE)

subscriptions: ENGINE ?= rocksdb
subscriptions: ## Measures subscriptions and kills the nodes that serve them (ENGINE=rocksdb or sqlite)
	@scripts/system-packages.sh base
	$(with_engine) cargo build --locked --release -p tidemark-node -p tidemark-chaos-tests --bins --features tidemark-node/$(ENGINE),tidemark-chaos-tests/$(ENGINE)
	$${CARGO_TARGET_DIR:-target}/release/chaos subscriptions --engine $(ENGINE)

relay: N ?= 20
relay: ENGINE ?= rocksdb
relay: ## Interrupts relays and NATS, with two releases of NATS (N=20 ENGINE=rocksdb or sqlite)
	@scripts/system-packages.sh base
	$(with_engine) cargo build --locked --release -p tidemark-node -p tidemark-chaos-tests --bins --features tidemark-node/$(ENGINE),tidemark-chaos-tests/$(ENGINE)
	servers=$$(scripts/nats-servers.sh) && for nats in $${servers//:/ }; do $${CARGO_TARGET_DIR:-target}/release/chaos relay --rounds $(N) --engine $(ENGINE) --nats $$nats || exit 1; done

schedules: ENGINE ?= rocksdb
schedules: ## Measures events that happen later or expire (ENGINE=rocksdb or sqlite, ARGS="--part flood …")
	@scripts/system-packages.sh base
	$(with_engine) cargo build --locked --release -p tidemark-node -p tidemark-chaos-tests --bins --features tidemark-node/$(ENGINE),tidemark-chaos-tests/$(ENGINE)
	$${CARGO_TARGET_DIR:-target}/release/chaos schedules --engine $(ENGINE) $(ARGS)

groups: ENGINE ?= rocksdb
groups: ## Measures consumer groups and checks them under faults (ENGINE=rocksdb or sqlite, ARGS="--part settle …")
	@scripts/system-packages.sh base
	$(with_engine) cargo build --locked --release -p tidemark-node -p tidemark-chaos-tests --bins --features tidemark-node/$(ENGINE),tidemark-chaos-tests/$(ENGINE)
	$${CARGO_TARGET_DIR:-target}/release/chaos groups --engine $(ENGINE) $(ARGS)

clients: ENGINE ?= sqlite
clients: ## Plays the scenarios that every client must pass (ENGINE=sqlite or rocksdb, ARGS="--only answer_lost")
	@scripts/system-packages.sh clients
	scripts/clients.sh build
	$(with_engine) cargo build --locked -p tidemark-node -p tidemark-chaos-tests -p tidemark-client --bins --examples --features tidemark-node/$(ENGINE),tidemark-chaos-tests/$(ENGINE)
	$${CARGO_TARGET_DIR:-target}/debug/chaos clients --engine $(ENGINE) $(ARGS) \
	  $(if $(findstring --language,$(ARGS)),,--language rust $$(scripts/clients.sh usable | sed 's/^/--language=/'))

recovery: ENGINE ?= rocksdb
recovery: ## Adds and replaces nodes, fills their disks, restores backups; needs root (ENGINE=rocksdb or sqlite, ARGS="--part snapshot …")
	@scripts/system-packages.sh base
	$(with_engine) cargo build --locked --release -p tidemark-node -p tidemark-chaos-tests --bins --features tidemark-node/$(ENGINE),tidemark-chaos-tests/$(ENGINE)
	$${CARGO_TARGET_DIR:-target}/release/chaos recovery --engine $(ENGINE) $(ARGS)

upgrade: N ?= 1
upgrade: ENGINES ?= sqlite rocksdb mixed
upgrade: ## Upgrades from an older commit or tag and downgrades again, node by node, under load (FROM=50a98eb N=1)
	$(if $(FROM),,$(error name the older program: make upgrade FROM=COMMIT))
	program=$$(scripts/program-of.sh $(FROM)) && \
	  scripts/with-rocksdb.sh cargo build --locked -p tidemark-node -p tidemark-chaos-tests --bins --features tidemark-node/rocksdb,tidemark-chaos-tests/rocksdb && \
	  for engine in $(ENGINES); do $${CARGO_TARGET_DIR:-target}/debug/chaos upgrade --from $$program --rounds $(N) --engine $$engine || exit 1; done

boundaries: N ?= 10000
boundaries: ENGINE ?= rocksdb
boundaries: ## Measures what thousands of boundaries cost (N=10000 ENGINE=rocksdb or sqlite)
	@scripts/system-packages.sh base
	$(with_engine) cargo build --locked --release -p tidemark-node -p tidemark-chaos-tests --bins --features tidemark-node/$(ENGINE),tidemark-chaos-tests/$(ENGINE)
	$${CARGO_TARGET_DIR:-target}/release/chaos boundaries --count $(N) --engine $(ENGINE)

security: ## Measures revocations, the time of refusals, and saves beside slow connections and wrong logins
	scripts/with-rocksdb.sh cargo test --locked --release -p tidemark-node --features rocksdb --test security -- --ignored --nocapture --test-threads 1

fuzz: SECONDS_EACH ?= 600
fuzz: ## Feeds random input to what reads credentials, five targets at once; installs a nightly Rust (SECONDS_EACH=600)
	rustup run nightly cargo --version >/dev/null 2>&1 || rustup toolchain install nightly --profile minimal
	cargo fuzz --version >/dev/null 2>&1 || cargo install --locked cargo-fuzz
	cp Cargo.lock fuzz
	cargo +nightly fuzz build --sanitizer none --codegen-units 16
	printf '%s\n' header jwt jwks certificate grant | xargs -P 5 -I @ sh -c 'mkdir -p fuzz/corpus/@ && cargo +nightly fuzz run \
	  --sanitizer none --codegen-units 16 @ fuzz/corpus/@ fuzz/seeds/@ -- -max_total_time=$(SECONDS_EACH) -rss_limit_mb=512'

bench: ENGINE ?= rocksdb
bench: release ## Measures saves per second and their latency on this machine (ENGINE=rocksdb or sqlite, ARGS="--nodes 1 …")
	$${CARGO_TARGET_DIR:-target}/release/tidemark bench --engine $(ENGINE) $(ARGS)

bench-peers: ENGINE ?= rocksdb
bench-peers: release ## Compares Tidemark with those of Tephra, UmaDB, etcd and NATS that are installed; takes 20 minutes (PEERS=install installs them)
	scripts/bench-peers.sh $(ARGS) peers --engine $(ENGINE)

measure: ENGINE ?= rocksdb
measure: release ## Measures a table of docs/benchmarks.md (TABLE=conditions, growth, operations, console or soak; ENGINE=rocksdb or sqlite)
	$(if $(TABLE),,$(error name a table: make measure TABLE=conditions, growth, operations, console or soak))
	scripts/measure.py --tidemark $${CARGO_TARGET_DIR:-target}/release/tidemark $(TABLE) --engine $(ENGINE) $(ARGS)

screenshots: ## Writes the pictures of the console in docs/images
	@scripts/system-packages.sh browser
	cargo build --locked -p tidemark-node
	scripts/screenshots.py --tidemark $${CARGO_TARGET_DIR:-target}/debug/tidemark

release: ## Builds the optimised binary with both engines: target/release/tidemark
	scripts/with-rocksdb.sh cargo build --locked --release -p tidemark-node --features rocksdb

packages: release ## Writes the wheels and npm packages of the clients and the server into target/packages
	@scripts/system-packages.sh clients
	scripts/clients.sh build
	target=$${CARGO_TARGET_DIR:-target} && scripts/clients.sh package $$target/packages && \
	  strip -o $$target/release/tidemark-stripped $$target/release/tidemark && \
	  scripts/package-server.py $$target/release/tidemark-stripped $$target/packages

fresh-machine: ## Runs make demo and make rocksdb-lib on a minimal Debian in a folder; needs root
	scripts/fresh-machine.sh

rocksdb-lib: ## Compiles RocksDB once for this machine (about 10 CPU-minutes)
	@scripts/rocksdb-lib.sh
