# The long fault tests. The Makefile above includes this one, so run them from there; `make help-faults` lists them.

##@ Fault tests (ENGINE=rocksdb or sqlite)

chaos: SEEDS ?= 0..10000
chaos: NODES ?= 3
chaos: ## Simulates a cluster, once per seed; takes 20 to 60 minutes on two cores (SEEDS=0..10000 NODES=3)
	@scripts/system-packages.sh base
	cargo run --locked --release -p tidemark-chaos-tests --bin chaos -- sim --seeds $(SEEDS) --nodes $(NODES)

histories: SEEDS ?= 0..1000
histories: ## Simulates many features on the same events, once per seed; takes about 12 minutes on two cores (SEEDS=0..1000 ARGS=--two-sites)
	$(call build,debug,sqlite)
	$(target_dir)/debug/chaos histories --seeds $(SEEDS) $(ARGS)

leases: N ?= 100
leases: ## Cuts off and pauses lease holders and skews clocks, in simulated time (N=100)
	$(call build,debug,sqlite)
	for trouble in cut-off clock leader-clock pause; do $(target_dir)/debug/chaos leases --rounds $(N) --trouble $$trouble || exit 1; done

nemeses: TIME ?= 30
nemeses: NEMESES ?= none kill kill-all pause storm halves one-way bridge flapping leader-alone reject-all reject-one clock membership disk-full all-disks-full disk-stall disk-slow all-disks-slow power \
  slow-link lossy-link distant-members member-proxy client-proxy black-hole-leader black-hole-follower black-hole-quorum \
  no-majority reverted-disk other-settings full-load kill,pause,halves,clock,membership
nemeses: REPORTS ?= target/nemeses
nemeses: ## Runs all workloads against one kind of fault at a time; needs root (TIME=30 ARGS="--secure --cargo snapshot")
worst-nemeses: TIME ?= 180
worst-nemeses: NEMESES ?= kill,clock kill,pause kill,halves kill,membership pause,clock pause,one-way storm,clock halves,membership flapping,clock leader-alone,pause disk-full,kill power,clock
worst-nemeses: REPORTS ?= target/worst-nemeses
worst-nemeses: ## Runs them against the twelve worst pairs of faults; takes 45 minutes (TIME=180)
nemeses worst-nemeses:
	@scripts/system-packages.sh network
	$(call build,release,$(engine))
	for nemesis in $(NEMESES); do \
	  report=$(REPORTS)/$(engine)/$$nemesis; \
	  $(target_dir)/release/chaos run --nemesis $$nemesis --time $(TIME) --engine $(engine) $(ARGS) --report $$report || exit 1; \
	  if command -v go >/dev/null; then scripts/check/porcupine.sh $$report || exit 1; else echo "SKIPPED Porcupine: it needs Go"; fi; done
	scripts/check/nemeses-summary.py $(REPORTS) > $(REPORTS)/summary.md

kill-loop: N ?= 50
kill-loop: ## Kills servers under load and checks their data (N=50)
	$(call build,debug,$(engine))
	$(target_dir)/debug/chaos kill-loop --rounds $(N) --engine $(engine)

chaos-power: N ?= 100
chaos-power: ## Cuts the power of all servers at once, many times: unsynced writes are lost (N=100, PORTABLE=yes)
	@scripts/system-packages.sh disks
	$(call build,debug,$(engine))$(portable)
	$(target_dir)/debug/chaos power --rounds $(N) --engine $(engine)

chaos-syscalls: ENGINES ?= $(or $(ENGINE),sqlite rocksdb)
chaos-syscalls: ## Makes each system call on a server's files fail once, then cuts the power (ENGINES="sqlite rocksdb", ARGS="--only Sync")
	@scripts/system-packages.sh disks
	$(call build,debug,rocksdb)
	for engine in $(ENGINES); do $(target_dir)/debug/chaos syscalls --engine $$engine $(ARGS) || exit 1; done

racers: N ?= 200
racers: ## Checks that exactly one of several conflicting saves commits (N=200)
	$(call build,release,$(engine))
	$(target_dir)/release/chaos racers --rounds $(N) --kills $(N) --engine $(engine)

catalog: N ?= 100
catalog: ## Kills and pauses the node that provisions and removes boundaries (N=100)
	$(call build,debug,$(engine))
	$(target_dir)/debug/chaos catalog --rounds $(N) --interrupt kill --engine $(engine)
	$(target_dir)/debug/chaos catalog --rounds $(N) --interrupt pause --engine $(engine)

subscriptions: ## Measures subscriptions and kills the nodes that serve them
	$(call build,release,$(engine))
	$(target_dir)/release/chaos subscriptions --engine $(engine)

relay: N ?= 20
relay: ## Interrupts relays and NATS, with two releases of NATS (N=20)
	$(call build,release,$(engine))
	servers=$$(scripts/setup/nats-servers.sh) && for nats in $${servers//:/ }; do $(target_dir)/release/chaos relay --rounds $(N) --engine $(engine) --nats $$nats || exit 1; done

schedules: ## Measures events that happen later or expire (ARGS="--part flood …")
	$(call build,release,$(engine))
	$(target_dir)/release/chaos schedules --engine $(engine) $(ARGS)

groups: ## Measures consumer groups and checks them under faults (ARGS="--part settle …")
	$(call build,release,$(engine))
	$(target_dir)/release/chaos groups --engine $(engine) $(ARGS)

recovery: ## Adds and replaces nodes, fills their disks, restores backups; needs root (ARGS="--part snapshot …")
	$(call build,release,$(engine))
	$(target_dir)/release/chaos recovery --engine $(engine) $(ARGS)

archive: ## Loses sites and buckets, restores, erases and promotes standbys; needs micromamba (ARGS="--only s3 outage erasure promotion")
	@scripts/system-packages.sh http
	@scripts/system-packages.sh clients
	clients/python/tasks build
	scripts/with-rocksdb.sh cargo build --locked $(targets_program) --features full,seeded-faults
	scripts/check/check-archive.py $(target_dir)/debug/tidemark --full --engine $(engine) $(ARGS)

lost-volumes: ## Takes the volume of one node five times under load, without an operator
	$(MAKE) recovery ARGS="--part volumes $(ARGS)"

fuzz: SECONDS_EACH ?= 600
fuzz: ## Feeds random input to the parsers, all targets at once (SECONDS_EACH=600 TARGETS="csv query")
	@scripts/check/fuzz.sh $(SECONDS_EACH) $(TARGETS)
