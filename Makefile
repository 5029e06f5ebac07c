# `make demo` and `make test` need nothing but make and the Swift toolchain: they install what is missing.

SHELL := /bin/bash
DEBUG := .build/debug
RELEASE := .build/release
FORMATTED := Sources Tests Package.swift
CAPTURE_TOOLS := curl debootstrap dig dnsmasq
# Only debuggers read it.
NO_DEBUG_INFO := -debug-info-format none
# Runs Python with the modules that are named, or says in a line why that is impossible.
python = @python=$$(scripts/find-python $(1)) || { echo "skipped: $$python"; exit 0; }; set -x; "$$python"
# Runs a program, or says in a line that it is missing.
where_there = @command -v $(1) >/dev/null || { echo "skipped: $(1) is missing"; exit 0; }; set -x; $(1)
# Where scripts/install-tools puts what Debian does not have.
export PATH := $(CURDIR)/.build/tools/bin:$(PATH)
say = @printf '\n\033[1m== %s\033[0m\n' "$(1)"

# No target is a file.
.PHONY: $(shell sed -n 's/^\([a-z0-9-]*\):.*/\1/p' Makefile)
.DEFAULT_GOAL := help

help: ## say what there is to make
	@awk -F ':.*## ' '/^[a-z0-9-]+:.*## /{printf "  make %-17s %s\n", $$1, $$2}' Makefile

demo: build ## three nodes, Bookinfo and traffic on this machine, until Ctrl-C: CAPTURE=1
	$(RELEASE)/mesh-node demo $(if $(CAPTURE),--capture)

build: libraries ## build the programs into .build/release
	$(call say,building (release))
	swift build -c release --static-swift-stdlib --product mesh-node
	swift build -c release --static-swift-stdlib --product BookinfoDemo

package: build ## the Debian package and its debug symbols, into .build/package
	scripts/package $(RELEASE)/mesh-node .build/package

test: libraries tools lint ## check the format, build, run all tests, the conformance cases and the tour
	$(call say,building (debug; warnings are errors))
	swift build --build-tests $(NO_DEBUG_INFO)
	$(call say,running the tests)
	@# One test at a time: simulations would starve the tests that have deadlines on real clocks.
	@mkdir -p .build
	set -o pipefail; timeout --foreground 2700 swift test --skip-build $(NO_DEBUG_INFO) --no-parallel | tee .build/tests.log
	$(call say,counting Istio's and the Gateway API's own cases)
	scripts/conformance $(DEBUG)/mesh-node .build/tests.log
	$(call say,running the tour of three nodes)
	scripts/run-tour $(DEBUG)/mesh-node
	$(call say,counting the system calls of a request)
	$(call python) Tests/Load/counts.py $(DEBUG)/mesh-node $(DEBUG)/mesh-load --socket-calls
	$(call say,using kubectl and Helm and controllers)
	$(call python,--or-without pip) Tests/RealProcesses/kubernetes.py $(DEBUG)/mesh-node
	$(call say,reloading nodes under load and checking hosts)
	$(call python) Tests/RealProcesses/reload.py $(DEBUG)/mesh-node
	$(call say,running plug-ins and scripts)
	$(call python,pip) Tests/RealProcesses/filters.py $(DEBUG)/mesh-node
	$(call say,breaking a cluster of three hosts for a minute)
	$(call python) Tests/RealProcesses/chaos.py $(DEBUG)/mesh-node --short
	$(call say,capturing applications on hosts with systemd)
	@scripts/install-tools $(CAPTURE_TOOLS)
	$(call python) Tests/RealProcesses/capture.py $(DEBUG)/mesh-node
	$(call say,breaking a cluster that was made by bootstrap and tokens)
	$(call python) Tests/RealProcesses/chaos.py $(DEBUG)/mesh-node --bootstrap --short --seed 1
	$(call say,running nodes on IPv6 and dual-stack hosts)
	$(call python) Tests/RealProcesses/dual_stack.py $(DEBUG)/mesh-node
	$(call say,configuring Envoy and gRPC by xDS)
	scripts/with-xds-clients Tests/RealProcesses/xds_clients.py $(DEBUG)/mesh-node
	$(call say,using the dashboard in a browser)
	@scripts/install-tools chromium
	$(call python) Tests/RealProcesses/dashboard.py $(DEBUG)/mesh-node
	$(call say,all passed)

tour: build ## run the scripted check of routing, faults and failover
	scripts/run-tour $(RELEASE)/mesh-node

clients: build ## curl, h2load, wrk, grpcio and websockets through two hops of the mesh
	$(call python,--or-without grpc websockets) Tests/RealProcesses/clients.py $(RELEASE)/mesh-node

kubernetes: build ## kubectl, Helm, the Python client, Traefik and a canary controller against three nodes
	$(call python,--or-without pip) Tests/RealProcesses/kubernetes.py $(RELEASE)/mesh-node

bench-kubernetes: build ## the Kubernetes API: lists of 1,000 objects, 100 watchers, idle cost
	$(call python) Tests/RealProcesses/kubernetes.py $(RELEASE)/mesh-node --measure

capture: build tools ## applications that know no proxy, on hosts with systemd: FULL=1 for the heavier peers (root)
	@scripts/install-tools $(CAPTURE_TOOLS)
	$(call python,$(if $(FULL),yaml)) Tests/RealProcesses/capture$(if $(FULL),_full).py $(RELEASE)/mesh-node

bench-capture: build tools ## captured requests beside http_proxy, and DNS answers (root)
	@scripts/install-tools $(CAPTURE_TOOLS) dnsperf nginx wrk
	$(call python) Tests/RealProcesses/capture_bench.py $(RELEASE)/mesh-node

xds: build ## Envoy and grpcio as members of the mesh, and Envoy's answers beside a node's
	scripts/with-xds-clients Tests/RealProcesses/xds_clients.py $(RELEASE)/mesh-node
	for cases in Tests/RealProcesses/gateway-cases $(MESH_CONFORMANCE:%=%/gateway-api); do \
	  scripts/with-xds-clients Tests/RealProcesses/gateway_api.py $(RELEASE)/mesh-node $$cases --envoy || exit; done
	$(if $(MESH_CONFORMANCE),scripts/with-xds-clients Tests/RealProcesses/xds_authorization.py $(RELEASE)/mesh-node \
	  $(MESH_CONFORMANCE)/istio/security/authz/cases.json)

bench-xds: build ## an endpoint's change on its way to 1,000 xDS clients of one node
	scripts/with-xds-clients Tests/RealProcesses/xds_bench.py $(RELEASE)/mesh-node

xds-schema: ## generate the field numbers of the Envoy messages that Sources/EnvoyAPI names
	scripts/with-xds-clients Tests/RealProcesses/xds_schema.py
	swift format -i -r Sources/EnvoyAPI/Messages/V3

filters: build ## WebAssembly plug-ins, Lua and external processors; MEASURE=1: the cost of an empty plug-in (wrk)
	$(call python,pip) Tests/RealProcesses/filters.py $(RELEASE)/mesh-node $(if $(MEASURE),--measure)

shared-limit: build ## a rate limit that three gateways share, under load and through the death of each
	$(call python) Tests/RealProcesses/shared_limit.py $(RELEASE)/mesh-node

bench: load ## the data plane beside five other proxies: QUICK=1, ONLY=name, WRITE=file
	$(call python) Tests/Load/bench.py $(RELEASE)/mesh-node $(RELEASE)/mesh-load $(if $(QUICK),--quick) \
	  $(if $(ONLY),--only "$(ONLY)") $(if $(WRITE),--write $(WRITE))

bench-turns: load ## the CPU of nginx, HAProxy and Envoy to mesh-node's, in short turns that cancel noise: ONLY=name
	$(call python) Tests/Load/turns.py $(RELEASE)/mesh-node $(RELEASE)/mesh-load "$(ONLY)"

bench-observation: load ## the CPU of the dashboard and the time of /metrics on a living mesh of 1,000 services
	$(call python) Tests/RealProcesses/observation_bench.py $(RELEASE)/mesh-node $(RELEASE)/mesh-load

overhead: load ## the CPU that authorization rules and tracing add to a request
	$(call python) Tests/Load/overhead.py $(RELEASE)/mesh-node $(RELEASE)/mesh-load

soak: load ## memory under mixed load: MINUTES=n (60)
	$(call python) Tests/Load/soak.py $(RELEASE)/mesh-node $(RELEASE)/mesh-load $(MINUTES)

counts: load ## check what a request costs in instructions, system calls and allocations: WRITE=1 (valgrind)
	$(call python) Tests/Load/counts.py $(RELEASE)/mesh-node $(RELEASE)/mesh-load $(if $(WRITE),--write)

bench-compile: libraries ## what changes of a mesh of 1,000 services and 10,000 endpoints cost until they are served
	swift build -c release --static-swift-stdlib --product bench-compile
	$(RELEASE)/bench-compile

bench-changes: build ## the cost of a change at up to 10,000 services, and the time until 10 nodes serve it: QUICK=1, ONLY=name
	$(call python) Tests/RealProcesses/changes.py $(RELEASE)/mesh-node $(if $(QUICK),--quick) $(if $(ONLY),--only $(ONLY))

dual-stack: build tools ## nodes on IPv6-only and dual-stack hosts (root)
	$(call python) Tests/RealProcesses/dual_stack.py $(RELEASE)/mesh-node

bench-actors: libraries ## remote calls beside Erlang over TLS and gRPC: QUICK=1, ONLY=name, OUTPUT=json, WRITE=file
	swift build -c release --static-swift-stdlib --product bench-actors
	$(call python) Tests/BenchActors/bench.py $(RELEASE)/bench-actors $(if $(QUICK),--quick) $(if $(ONLY),--only "$(ONLY)") \
	  $(if $(OUTPUT),-o $(OUTPUT)) $(if $(WRITE),--write $(WRITE))

bench-cluster: build ## membership beside serf, consensus beside etcd: MINUTES=n of starvation, ONLY=name (root)
	$(call python) Tests/RealProcesses/cluster_bench.py $(RELEASE)/mesh-node $(if $(MINUTES),--minutes $(MINUTES)) $(if $(ONLY),--only $(ONLY))

rolling: build ## restart workloads 1,000 and nodes 30 times under load and count what clients notice
	swift build -c release --static-swift-stdlib --product rolling
	$(RELEASE)/rolling --mesh-node $(RELEASE)/mesh-node

reload: build ## replace the processes of two nodes under load, also by programs that fail
	$(call python) Tests/RealProcesses/reload.py $(RELEASE)/mesh-node

upgrade: build ## upgrade three nodes one by one under load: FROM=COMMIT or FROM=PROGRAM (default: the last release)
	$(call python) Tests/RealProcesses/upgrade.py $(RELEASE)/mesh-node $(if $(FROM),--from "$(FROM)")
	$(call python) Tests/RealProcesses/healing.py $(RELEASE)/mesh-node

package-test: build tools ## install, join, upgrade, kill, remove and purge on three Debian hosts with systemd (root)
	@scripts/install-tools debootstrap
	$(call python) Tests/RealProcesses/package.py $(RELEASE)/mesh-node
	$(call python) Tests/RealProcesses/hosts.py $(RELEASE)/mesh-node
	$(call python) Tests/RealProcesses/host_limits.py $(RELEASE)/mesh-node
	$(call python) Tests/RealProcesses/replacement.py $(RELEASE)/mesh-node

chaos: build tools ## break a cluster of real processes under traffic: MINUTES=n SEED=x (root)
	$(call python) Tests/RealProcesses/chaos.py $(RELEASE)/mesh-node --minutes $(or $(MINUTES),5) $(if $(SEED),--seed $(SEED))

chaos-bootstrap: build tools ## an operator's life on hosts with systemd, bootstrap and tokens: MINUTES=n SEED=x (root)
	@scripts/install-tools debootstrap
	$(call python) Tests/RealProcesses/chaos.py $(RELEASE)/mesh-node --bootstrap --minutes $(or $(MINUTES),10) $(if $(SEED),--seed $(SEED))

conformance: libraries ## Istio's and the Gateway API's own cases, counted by suite: MESH_CONFORMANCE=FOLDER
	$(call say,building (debug))
	swift build --build-tests $(NO_DEBUG_INFO)
	scripts/conformance $(DEBUG)/mesh-node

fuzz: libraries ## fuzz what reads bytes from the network: SECONDS=n for each target, TARGET=x for one
	scripts/fuzz $(if $(filter command line environment,$(origin SECONDS)),$(SECONDS),60) $(TARGET)

h2spec: build ## run h2spec (in PATH, or $$H2SPEC) against the gateway, cleartext and TLS
	scripts/h2spec $(RELEASE)/mesh-node

simulate: libraries ## whole clusters in virtual time: SEEDS=n [SEED=x]
	swift build -c release --product simulate
	$(RELEASE)/simulate $(if $(SEED),seed $(SEED),$(or $(SEEDS),100))
	$(RELEASE)/simulate operator $(if $(SEED),1 $(SEED),$(or $(SEEDS),100))

mutations: libraries ## show that the simulation catches deliberate faults
	MESH_MUTATIONS=1 swift build -c release --product simulate --scratch-path .build/mutations
	@# Two at a time: each process has one fault in force.
	.build/mutations/release/simulate mutations even & even=$$!; \
	  .build/mutations/release/simulate mutations odd; odd=$$?; wait $$even && exit $$odd

lint: ## check the format of all sources, and scripts for mistakes (shellcheck, ruff)
	$(call say,checking the format and the scripts)
	swift format lint --strict -r $(FORMATTED)
	@scripts/install-tools shellcheck ruff
	$(call where_there,shellcheck) .ci/run scripts/* packaging/debian/p*
	$(call where_there,ruff) check --quiet

format: ## format all sources
	swift format -i -r $(FORMATTED)

libraries: ## install the system libraries that are missing
	@scripts/install-libraries

load: build
	swift build -c release --static-swift-stdlib --product mesh-load

tools:
	@scripts/install-tools openssl ip nft promtool faketime zsh fish

clean: ## remove what was built; data and logs of the demo stay in .mesh
	rm -rf .build
