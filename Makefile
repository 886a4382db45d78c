# Commands for people and for CI. Each installs what it needs; `make help` lists them.
# macOS has GNU make 3.81, so this file and the one that it includes use nothing newer.

SHELL := /bin/bash
.DEFAULT_GOAL := help
.PHONY: $(shell grep -ohE '^[a-z-]+:' Makefile chaos-tests/Makefile | tr -d :)

# Debian installs iptables outside the PATH of users.
export PATH := $(PATH):/usr/sbin
target_dir = $(or $(CARGO_TARGET_DIR),target)
engine = $(or $(ENGINE),rocksdb)

# $(call build,WHAT,ENGINE). An example turns on the features of the tests' dependencies, so that tests reuse a debug build.
build = $(or $(prepare_$2),$(error ENGINE is $2, but must be sqlite or rocksdb)) cargo build --locked $(targets_$1) --features $2
targets_program = --workspace --bin tidemark --example flights
targets_debug = --workspace --bin tidemark --bin chaos --example driver
targets_release = --release -p tidemark-node -p tidemark-chaos-tests --bins
prepare_sqlite = scripts/system-packages.sh base &&
prepare_rocksdb = scripts/with-rocksdb.sh

# PORTABLE=yes selects the fallbacks for macOS on Linux. The environment is not checked, because RocksDB's own build has such a variable too.
portable = $(if $(filter yes,$(PORTABLE)), --features portable)
ifeq ($(origin PORTABLE),command line)
  $(if $(filter-out yes no,$(PORTABLE)),$(error PORTABLE is $(PORTABLE), but must be yes or no))
endif

# These usually build from nothing, where incremental compilation and its 256 units per crate cost a tenth of the time.
demo test verify: export CARGO_INCREMENTAL ?= 0
demo test verify: export CARGO_PROFILE_DEV_CODEGEN_UNITS ?= $(shell echo $$((2 * $$(getconf _NPROCESSORS_ONLN))))

##@ Start

help: ## Shows this list
help-faults: ## Lists the long fault tests: the simulator, nemeses, power cuts and fuzzing
help help-faults:
	@awk -F ':.*## ' '/^##@/ { print "\n" substr($$0, 5) } /^[a-z-]+:.*## / { printf "  make %-15s %s\n", $$1, $$2 }' \
	  $(if $(filter help,$@),Makefile,chaos-tests/Makefile)

demo: engine = $(or $(ENGINE),sqlite)
demo: ## Imports real flights into three nodes, kills the leader, checks the data (ENGINE=sqlite or rocksdb, PORTABLE=yes)
	$(call build,program,$(engine))$(portable)
	$(target_dir)/debug/tidemark demo --engine $(engine)

docs: ## Writes the API references of the clients into target/doc
	@scripts/system-packages.sh clients
	cargo doc --locked --no-deps -p tidemark-client -p tidemark-proto -p tidemark-eventsourcing --features tidemark-eventsourcing/schemas,tidemark-eventsourcing/sqlite,tidemark-eventsourcing/testing
	scripts/clients.sh build
	scripts/clients.sh docs $(target_dir)/doc
	@ls $(target_dir)/doc/*/index.html

site: ## Builds the manual as a web site in target/site
	tools=$$(scripts/setup/python-tools.sh) && $$tools/mkdocs build --strict --site-dir $(abspath $(target_dir))/site

rocksdb-lib: ## Compiles RocksDB once for this machine (about 10 CPU-minutes)
	@scripts/setup/rocksdb-lib.sh

##@ Test

quick: suites = $(notdir $(wildcard $(CRATE)/tests/integration $(CRATE)/tests/suite))
quick: ## Runs the unit and integration tests of one crate, and compiles incrementally (CRATE=raft FILTER=snapshot)
	$(if $(wildcard $(CRATE)/src/lib.rs),,$(error name the folder of a crate: make quick CRATE=raft FILTER=snapshot))
	@scripts/system-packages.sh base
	CARGO_INCREMENTAL=1 PROPERTY_CASES_PERCENT=$(or $(PROPERTY_CASES_PERCENT),10) \
	  scripts/setup/with-open-files.sh cargo test --locked --manifest-path $(CRATE)/Cargo.toml --lib $(suites:%=--test %) -- $(FILTER)

test: ## Runs the integration tests on SQLite, with three-node clusters; needs only Rust and a C compiler (PORTABLE=yes)
lint: ## Checks formatting, lints, documentation, generated code and dependencies
test-rust: ## Runs all Rust tests on both engines
test-faults: ## Runs short fault tests on real processes, and the demos; partitions need root
test-clients: ## Tests the clients and the examples of the manual
nightly: ## Checks other platforms, tries fresh seeds, fuzzes, and installs the packages, within a time budget (MINUTES=60)
test lint test-rust test-faults test-clients nightly:
	@scripts/test.sh $@

verify: test demo ## Runs the demo and all five tiers, as CI does
	@AFTER_TEST=yes scripts/test.sh test-rust lint test-faults test-clients

tiers: ## Prints the tiers that cover your changes since a branch or commit (BASE=main, FORMAT=json)
	@scripts/ci/tiers.sh $(if $(filter json,$(FORMAT)),--json) $(BASE)

ci: ## Runs tiers as CI does, where a skipped test is a failure; needs root (TIERS="lint test-rust", or else all)
	@.ci/run $(TIERS)

lint-workflows: ## Checks the GitHub workflows with actionlint; needs it or micromamba
	@scripts/ci/lint-workflows.sh

audit: ## Looks up the dependencies of all five languages in a database of advisories
	@scripts/check/audit.sh $(ARGS)

coverage: ## Lists how many lines only each module of tests runs (ARGS="-p tidemark-schema --by-test")
	@scripts/system-packages.sh clients
	scripts/check/coverage.py $(ARGS)

clients: engine = $(or $(ENGINE),sqlite)
clients: ## Plays the scenarios that every client must pass (ENGINE=sqlite or rocksdb, ARGS="--only answer_lost")
	@scripts/system-packages.sh clients
	scripts/clients.sh build
	$(call build,debug,$(engine))
	$(target_dir)/debug/chaos clients --engine $(engine) $(ARGS) \
	  $(if $(findstring --language,$(ARGS)),,--language rust $$(scripts/clients.sh usable | sed 's/^/--language=/'))

fix: ## Formats the code and writes the generated files
	@scripts/system-packages.sh base
	cargo fmt --all
	cargo run --locked -p tidemark-proto-generator --features generator -- proto/src/generated orisun/src/generated
	$(call build,program,sqlite)
	$(target_dir)/debug/tidemark server --config-reference > docs/reference/configuration.md.new
	mv docs/reference/configuration.md.new docs/reference/configuration.md
	WRITE_COMMANDS=1 cargo test --locked -p tidemark-cli --features console,orisun,sqlite --lib the_reference_of_the_commands
	WRITE_ATTEMPTS=1 cargo test --locked -p tidemark-client --lib the_table_for_the_other_clients
	scripts/clients.sh fix

include chaos-tests/Makefile

##@ Benchmarks (ENGINE=rocksdb or sqlite)

bench: release ## Measures appends per second and their latency on this machine (ARGS="--nodes 1 …")
	$(target_dir)/release/tidemark bench --engine $(engine) $(ARGS)

bench-peers: release ## Compares Tidemark with those of Tephra, UmaDB, etcd and NATS that are installed (PEERS=install installs them)
	benchmarks/measure.py peers --engine $(engine) $(ARGS)

measure: release ## Measures and writes the tables of docs/benchmarks.md in about 45 minutes, or prints one (TABLE=growth ARGS=--write)
	$(if $(filter counts profile,$(TABLE)),@scripts/system-packages.sh perf)
	$(if $(filter links,$(TABLE)),@scripts/system-packages.sh links)
	$(if $(filter clients rush projections models,$(TABLE)),scripts/clients.sh build)
	$(if $(filter rush projections models,$(TABLE)),cargo build --locked --release --workspace --example driver --example projector)
	RUST_DRIVER=$(abspath $(target_dir))/release/examples/driver benchmarks/measure.py $(or $(TABLE),all) --engine $(engine) $(ARGS)

boundaries: N ?= 10000
boundaries: ## Measures what thousands of boundaries cost (N=10000)
	$(call build,release,$(engine))
	$(target_dir)/release/chaos boundaries --count $(N) --engine $(engine)

security: ## Measures revocations, the time of refusals, and saves beside slow connections and wrong logins
	scripts/with-rocksdb.sh cargo test --locked --release -p tidemark-node --features rocksdb --test extended -- security::figures --ignored --nocapture --test-threads 1

##@ Release

release: ## Builds the binary with all features and link-time optimisation: target/release/tidemark
	scripts/with-rocksdb.sh cargo build --locked --profile dist -p tidemark-node --features full
	install -D -t $(target_dir)/release $(target_dir)/dist/tidemark

packages: program = $(target_dir)/release/tidemark$(if $(filter no,$(PGO)),,-pgo)
packages: $(if $(filter no,$(PGO)),release) ## Writes the archive, .deb, image, wheels, npm packages and crates into target/packages (PGO=no is quicker)
	$(if $(filter no,$(PGO)),,scripts/with-rocksdb.sh scripts/release/build-pgo.py $(program))
	scripts/release/packages.sh $(program) $(target_dir)/packages

compatibility: ## Runs the examples, tutorials and README programs of f54ab516 against today's clients and node (LANGUAGES="rust go")
release-check: ## Checks compatibility, a rolling upgrade and all packages; needs root (PGO=no is quicker)
compatibility release-check:
	@scripts/test.sh $@

check-tag: ## Checks that a tag names the version of the workspace (TAG=v0.1.0)
	@scripts/ci/release.sh check-tag "$$TAG"

draft-release: ## Uploads the packages of all architectures to a draft release on GitHub; needs gh (TAG=v0.1.0 PACKAGES=folder)
	@scripts/ci/release.sh draft "$$TAG" "$$PACKAGES"

upgrade: N ?= 1
upgrade: ENGINES ?= sqlite rocksdb mixed
upgrade: ## Upgrades from an older commit or tag and downgrades again, node by node, under load (FROM=f54ab516 N=1)
	$(if $(FROM),,$(error name the older program: make upgrade FROM=COMMIT))
	$(call build,debug,rocksdb)
	program=$$(scripts/setup/program-of.sh $(FROM)) && \
	  for engine in $(ENGINES); do $(target_dir)/debug/chaos upgrade --from $$program --rounds $(N) --engine $$engine || exit 1; done

fresh-machine: ## Runs make demo and make rocksdb-lib on a minimal Debian in a folder; needs root
	scripts/check/fresh-machine.sh

screenshots: ## Writes the pictures of the console in docs/images
	@scripts/system-packages.sh browser
	$(call build,program,sqlite)
	scripts/release/screenshots.py --tidemark $(target_dir)/debug/tidemark
