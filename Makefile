# `make demo` and `make test` need nothing but make and the Swift toolchain: they install what is missing.

SHELL := /bin/bash
# The programs and all Swift tests, without optimisation.
CHECKED := .build/test/release
RELEASE := .build/release
FORMATTED := Sources Tests Package.swift
# Only debuggers read it.
NO_DEBUG_INFO := -debug-info-format none
DEMO_BUILD := -c release --static-swift-stdlib $(NO_DEBUG_INFO) --scratch-path .build/demo
# Runs Python with the modules that are named, or says in a line why that is impossible.
python = @python=$$(scripts/install/find-python $(1)) || { echo "skipped: $$python"; exit 0; }; set -x; "$$python"
# The program that rings test. One that is given is not built.
PROGRAM := $(RELEASE)/mesh-node
BUILT := $(if $(filter command line,$(origin PROGRAM)),,build)
# Runs rings of Tests/Processes/rings, or their cases whose names have CASE in them.
rings = scripts/test/rings $(PROGRAM) $(1) $(if $(CASE),-k "$(CASE)") $(OPTIONS)
stages = @python=$$(scripts/install/find-python) || { echo "error: $$python"; exit 1; }; exec "$$python" scripts/test/stages/run.py
# Runs a program, or says in a line that it is missing.
where_there = @command -v $(1) >/dev/null || { echo "skipped: $(1) is missing"; exit 0; }; set -x; $(1)
# Where scripts/install/tools puts what Debian does not have.
export PATH := $(CURDIR)/.build/tools/bin:$(PATH)
compile := scripts/build/compile
say = @printf '\n\033[1m== %s\033[0m\n' "$(1)"

# No target is a file.
.PHONY: $(shell sed -n 's/^\([a-z0-9-]*\):.*/\1/p' Makefile)
.DEFAULT_GOAL := help

help: ## say what there is to make
	@awk -F ':.*## ' '/^[a-z0-9-]+:.*## /{printf "  make %-17s %s\n", $$1, $$2}' Makefile

demo: $(if $(wildcard $(RELEASE)/mesh-node),build,build-demo) ## three nodes, Bookinfo and traffic on this machine, until Ctrl-C: CAPTURE=1, OPTIONS="--port 8081"
	$(call say,running the $(if $(filter build,$<),release build,unoptimised build; after 'make build' the demo runs the release build))
	.build/bin/mesh-node demo $(if $(CAPTURE),--capture) $(OPTIONS)

build-demo: libraries
	$(call say,building without optimisation: a few minutes the first time)
	@MESH_UNOPTIMISED=1 $(compile) $(DEMO_BUILD) --product mesh-node
	@MESH_UNOPTIMISED=1 $(compile) $(DEMO_BUILD) --product BookinfoDemo
	@ln -sfn demo/release .build/bin

build: libraries ## build the programs into .build/release
	$(call say,building (release))
	$(compile) -c release --static-swift-stdlib --product mesh-node
	$(compile) -c release --static-swift-stdlib --product BookinfoDemo
	@ln -sfn release .build/bin

package: build ## the Debian package, an apt repository, an RPM, a tarball and checksums, into .build/package
	scripts/package/release $(RELEASE)/mesh-node .build/package

test: libraries ## lint, build, and run all suites and the rings; ends with a table: STAGES="name name", TURN=group
	$(stages) $(STAGES)

unit: libraries ## build one Swift suite and only what it imports, and run it: T=Target [CASE=words]
	@scripts/test/unit "$(T)" "$(CASE)"

check: export MESH_INSTALL_NOTHING := 1
check: ## lint and the quick pure suites; installs nothing
	$(stages) --quick

rings: $(BUILT) ## tests with real processes: RING=name, CASE=words, PROGRAM=path, OPTIONS="for pytest"
	$(call rings,$(RING))

tour: build ## run the scripted check of routing, faults and failover
	scripts/test/tour $(RELEASE)/mesh-node

clients: $(BUILT) ## curl, h2load, wrk, grpcio and websockets through two hops of the mesh
	PYTHON_MODULES="grpc websockets" $(call rings,clients -s --timed)

kubernetes: $(BUILT) ## kubectl, Helm, the Python client, Traefik and a canary controller against three nodes
	$(call rings,kubernetes)

bench-kubernetes: build ## the Kubernetes API: lists of 1,000 objects, 100 watchers, idle cost
	$(call python) Tests/Benchmarks/nodes/kubernetes_bench.py $(RELEASE)/mesh-node

capture: $(BUILT) ## applications that know no proxy, on hosts with systemd: FULL=1 for the heavier peers (root)
	$(if $(FULL),PYTHON_MODULES=yaml) $(call rings,capture$(if $(FULL),_full))

compose: $(BUILT) ## a Compose project without and with the mesh, on two hosts; also Traefik, podman and Nomad (root)
	$(call rings,compose engines --whole)

shop: $(BUILT) ## a shop of Debian's packages without and with the mesh: what differs, default deny, reboots (root)
	$(call rings,shop --whole)

bench-capture: build tools ## captured requests beside http_proxy, and DNS answers (root)
	@scripts/install/tools dnsperf nginx wrk
	$(call python) Tests/Benchmarks/nodes/capture_bench.py $(RELEASE)/mesh-node

bench-user-check: build ## the CPU that a hardened node spends on finding a client's user
	@scripts/install/tools nginx wrk
	$(call python) Tests/Benchmarks/nodes/user_check_bench.py $(RELEASE)/mesh-node

xds: $(BUILT) ## Envoy and grpcio as members of the mesh, and Envoy's answers beside a node's
	$(call rings,xds gateway_api xds_authorization --envoy)

bench-xds: build ## an endpoint's change on its way to 1,000 xDS clients of one node
	scripts/test/with-xds-clients Tests/Benchmarks/nodes/xds_bench.py $(RELEASE)/mesh-node

xds-schema: ## generate the field numbers of the Envoy messages that Sources/Libraries/Management/EnvoyAPI names
	scripts/test/with-xds-clients scripts/build/xds_schema.py
	swift format -i -r Sources/Libraries/Management/EnvoyAPI/Messages/V3

filters: $(BUILT) ## WebAssembly plug-ins, Lua and external processors; MEASURE=1: the cost of an empty plug-in (wrk)
	$(if $(MEASURE),scripts/test/with-xds-clients Tests/Benchmarks/nodes/filter_bench.py $(PROGRAM),$(call rings,filters filters_host filters_scripts))

login: $(BUILT) ## logins with Glewlwyd, also through restarts and without quorum, beside oauth2-proxy where that is installed
	$(call rings,login login_life -s --timed)

acme: $(BUILT) ## certificates from Pebble, through the death of the node that orders: MINUTES=n (10) of short ones under load (root)
	$(call rings,acme -s --minutes=$(or $(MINUTES),10))

providers: $(BUILT) ## expose's jobs, the move from nginx and certbot, and the habits of login providers and authorities; Gitea in Chromium (root)
	$(call rings,expose handover providers authorities)

shared-limit: $(BUILT) ## a rate limit that three gateways share, under load and through the death of each
	$(call rings,shared_limit -s --timed)

udp: $(BUILT) ## 50,000 DNS questions through a gateway and a second node, and 1,000 stalled clients of compression; root
	$(call rings,udp error_pages -s --questions=50000 --stalled=1000 --timed)

bench: load ## the data plane beside five other proxies: QUICK=1, ONLY=name, WRITE=file
	$(call python) Tests/Benchmarks/Load/bench.py $(RELEASE)/mesh-node $(RELEASE)/mesh-load $(if $(QUICK),--quick) \
	  $(if $(ONLY),--only "$(ONLY)") $(if $(WRITE),--write $(WRITE))

bench-turns: load ## the CPU of nginx, HAProxy and Envoy to mesh-node's, in short turns that cancel noise: ONLY=name, WRITE=file
	$(call python) Tests/Benchmarks/Load/turns.py $(RELEASE)/mesh-node $(RELEASE)/mesh-load "$(ONLY)" $(if $(WRITE),--write $(WRITE))

bench-observation: load ## the CPU of the dashboard and the time of /metrics on a living mesh of 1,000 services
	$(call python) Tests/Benchmarks/nodes/observation_bench.py $(RELEASE)/mesh-node $(RELEASE)/mesh-load

overhead: load ## the CPU that authorization rules and tracing add to a request
	$(call python) Tests/Benchmarks/Load/overhead.py $(RELEASE)/mesh-node $(RELEASE)/mesh-load

soak: load ## memory under mixed load: MINUTES=n (60)
	$(call python) Tests/Benchmarks/Load/soak.py $(RELEASE)/mesh-node $(RELEASE)/mesh-load $(MINUTES)

counts: load ## check what a request costs in instructions, system calls and allocations: WRITE=1 (valgrind)
	$(call python) Tests/Benchmarks/Load/counts.py $(RELEASE)/mesh-node $(RELEASE)/mesh-load $(if $(WRITE),--write) $(OPTIONS)

function-order: load ## list the functions of a request, which the linker then puts next to each other (valgrind)
	$(call python) Tests/Benchmarks/Load/function_order.py $(RELEASE)/mesh-node $(RELEASE)/mesh-load

bench-compile: libraries ## what changes of a mesh of 1,000 services and 10,000 endpoints cost until they are served
	$(compile) -c release --static-swift-stdlib --product bench-compile
	$(RELEASE)/bench-compile

bench-changes: build ## the cost of a change at up to 10,000 services, and the time until 10 nodes serve it: QUICK=1, ONLY=name
	$(call python) Tests/Benchmarks/nodes/changes_bench.py $(RELEASE)/mesh-node $(if $(QUICK),--quick) $(if $(ONLY),--only $(ONLY))

releases: $(BUILT) ## canaries in their own time, with leaders that die; kinds of bad and good version; the deployment script (root)
	$(call rings,releases_long release_table deployment -s --timed)

dual-stack: $(BUILT) ## nodes on IPv6-only and dual-stack hosts (root)
	$(call rings,dual_stack ipv6_only)

front-door: $(BUILT) ## expose, a moving address and a login on three hosts that lose their power in turn (root)
	$(call rings,front_door --timed)

moving-address: $(BUILT) ## how long a moving address is silent after each fault, beside keepalived (root): TRIALS=20
	$(call rings,moving_address_figures --timed) $(if $(TRIALS),--trials=$(TRIALS))

bench-actors: libraries ## remote calls beside Erlang over TLS and gRPC: QUICK=1, ONLY=name, OUTPUT=json, WRITE=file
	$(compile) -c release --static-swift-stdlib --product bench-actors
	$(call python) Tests/Benchmarks/BenchActors/bench.py $(RELEASE)/bench-actors $(if $(QUICK),--quick) $(if $(ONLY),--only "$(ONLY)") \
	  $(if $(OUTPUT),-o $(OUTPUT)) $(if $(WRITE),--write $(WRITE))

bench-nodes: $(BUILT) ## what up to 1,000 real nodes cost: ONLY=scenes, NODES=n, MINUTES=n a scene, PROGRAM=path, WRITE=file (root)
	$(call python) Tests/Benchmarks/nodes/nodes_bench.py $(PROGRAM) $(if $(ONLY),--only $(ONLY)) $(if $(NODES),--nodes $(NODES)) \
	  $(if $(MINUTES),--minutes $(MINUTES)) $(if $(WRITE),--write $(WRITE))

bench-cluster: build ## membership beside serf, consensus beside etcd: MINUTES=n of starvation, ONLY=name (root)
	$(call python) Tests/Benchmarks/nodes/cluster_bench.py $(RELEASE)/mesh-node $(if $(MINUTES),--minutes $(MINUTES)) $(if $(ONLY),--only $(ONLY))

rolling: build ## restart workloads 1,000 and nodes 30 times under load and count what clients notice
	$(compile) -c release --static-swift-stdlib --product rolling
	$(RELEASE)/rolling --mesh-node $(RELEASE)/mesh-node

reload: $(BUILT) ## replace the processes of two nodes under load, also by programs that fail
	$(call rings,reload)

trials: $(BUILT) ## trials of the configuration on ten nodes, without a majority, and beside an older version: BESIDE=PROGRAM
	$(call rings,trials trials_long trial_table -s --timed $(if $(BESIDE),--beside=$(BESIDE)))

upgrade: $(BUILT) ## upgrade three nodes one by one under load: FROM=COMMIT or FROM=PROGRAM (default: the last release)
	$(call rings,upgrade healing upgrade_many -s $(if $(FROM),--from="$(FROM)"))

package-test: $(BUILT) ## install, join, upgrade, kill, remove and purge on hosts with systemd; Debian 12 and 13 (root)
	$(call rings,package systems hosts host_limits replacement)

install-test: $(BUILT) ## the oldest libraries, the RPM with firewalld, and the Ansible role over SSH (root)
	$(call rings,symbols oldest_libraries rpm ansible --whole)

chaos: $(BUILT) ## break a cluster of real processes under traffic: MINUTES=n SEED=x (root)
	$(call rings,history chaos -s --minutes=$(or $(MINUTES),5) $(if $(SEED),--seed=$(SEED)))

sites: $(BUILT) ## measure sites and a guest over a line with delay, loss and NAT (root)
	$(call rings,sites_long slow_lines -s --timed -k "not chaos")

chaos-sites: $(BUILT) ## break two sites and their line under traffic: MINUTES=n (30) SEED=x (root)
	$(call rings,sites_long -s -k chaos --minutes=$(or $(MINUTES),30) $(if $(SEED),--seed=$(SEED)))

chaos-bootstrap: $(BUILT) ## an operator's life on hosts with systemd, bootstrap and tokens: MINUTES=n SEED=x (root)
	$(call rings,chaos_bootstrap -s --minutes=$(or $(MINUTES),10) $(if $(SEED),--seed=$(SEED)))

conformance: libraries debug ## Istio's and the Gateway API's own cases, counted by suite: MESH_CONFORMANCE=FOLDER
	scripts/test/conformance $(CHECKED)/mesh-node

corpus: $(BUILT) ## what of a folder of other people's YAML is in force, without effect or refused: FOLDER=path
	@[ -n "$(FOLDER)" ] || { echo "error: name the folder: make corpus FOLDER=path"; exit 2; }
	@$(PROGRAM) analyze --summary $(OPTIONS) "$(patsubst ~/%,$(HOME)/%,$(FOLDER))" || [ $$? = 79 ]

fuzz: libraries ## fuzz what reads bytes from the network: SECONDS=n for each target, TARGET=x for one
	scripts/test/fuzz $(if $(filter command line environment,$(origin SECONDS)),$(SECONDS),60) $(TARGET)

h2spec: build ## run h2spec (in PATH, or $$H2SPEC) against the gateway, cleartext and TLS
	scripts/test/h2spec $(RELEASE)/mesh-node

simulate: libraries ## whole clusters in virtual time: SEEDS=n [SEED=x]
	$(compile) -c release --product simulate
	$(RELEASE)/simulate $(if $(SEED),seed $(SEED),$(or $(SEEDS),100))
	$(RELEASE)/simulate operator $(if $(SEED),1 $(SEED),$(or $(SEEDS),100))
	$(RELEASE)/simulate releases $(if $(SEED),1 $(SEED),$(or $(SEEDS),100))

simulate-costs: libraries ## what a cluster costs by this machine's costs, in virtual time: NODES=n [CORES=n] [OPTIONS=item=µs]
	$(compile) -c release --product simulate
	$(RELEASE)/simulate costs $(or $(NODES),50) $(CORES) $(OPTIONS)

mutations: libraries ## show that the simulation catches deliberate faults
	MESH_MUTATIONS=1 $(compile) -c release --product simulate --scratch-path .build/mutations
	@# Two at a time: each process has one fault in force.
	.build/mutations/release/simulate mutations even & even=$$!; \
	  .build/mutations/release/simulate mutations odd; odd=$$?; wait $$even && exit $$odd

lint: ## check the format of all sources, and scripts for mistakes (shellcheck, ruff, eslint)
	$(call say,checking the format and the scripts)
	swift format lint --strict --parallel -r $(FORMATTED)
	@scripts/install/tools shellcheck ruff eslint
	$(call where_there,shellcheck) .ci/run $$(find scripts -type f -perm -u+x) packaging/scripts/* packaging/ansible/roles/mesh_node/files/*
	$(call where_there,ruff) check --quiet
	$(call where_there,eslint) --format unix Sources/Libraries/Management/Dashboard/Page
# Only Debian's own node looks for Debian's modules by itself.
lint: export NODE_PATH := /usr/share/nodejs

format: ## format all sources
	swift format -i -r $(FORMATTED)

libraries: ## install the system libraries that are missing
	@scripts/install/libraries

load: build
	$(compile) -c release --static-swift-stdlib --product mesh-load

debug:
	$(call say,building the programs and all tests without optimisation)
	MESH_UNOPTIMISED=1 $(compile) -c release --build-tests -Xswiftc -enable-testing $(NO_DEBUG_INFO) --scratch-path .build/test

earlier:
	$(call python) Tests/Processes/harness/earlier.py
	$(if $(COMMITS),$(call python) Tests/Processes/harness/earlier.py $(COMMITS))

tools:
	@scripts/install/tools openssl ip nft promtool faketime zsh fish

# A test that misses one of these reports it.
test-packages: tools
	@scripts/install/tools shellcheck eslint chromium curl debootstrap dig dnsmasq dpkg-gencontrol glewlwyd h2load pgrep valgrind
	@scripts/install/tools pebble knotd knsupdate rpmbuild patchelf $(TOOLS)
	@[ -e /usr/include/nghttp2/nghttp2.h ] || scripts/install/packages --no-password libnghttp2-dev || true
	@ldconfig -p | grep -q libluajit-5.1 || scripts/install/packages --no-password libluajit-5.1-2 || true
	@for modules in "pip pytest" grpc authlib; do scripts/install/find-python $$modules; done || true

test-downloads:
	$(call python,pip pytest) Tests/Processes/harness/needs.py

test-stages:
	$(call python,pytest) -m pytest scripts/test/stages

clean: ## remove what was built; data and logs of the demo stay in .mesh
	rm -rf .build
