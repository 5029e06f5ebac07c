# `make demo` and `make test` need make and the Swift toolchain, and install the libraries that are missing.

SHELL := /bin/bash
UNOPTIMISED := .build/unoptimised/release
RELEASE := .build/release
FORMATTED := Sources Tests Package.swift
compile := scripts/build/compile
# The demo and the Swift tests share one build, so they need the same flags. Only debuggers read debug information.
compile_unoptimised := MESH_UNOPTIMISED=1 $(compile) -c release -Xswiftc -enable-testing -debug-info-format none --scratch-path .build/unoptimised
# Runs Python with the modules that are named, or says in a line why that is impossible.
python = @python=$$(scripts/install/find-python $(1)) || { echo "skipped: $$python"; exit 0; }; set -x; "$$python"
# A make of its own, with as many jobs as are named, whatever this one was given.
jobs = MAKEFLAGS= $(MAKE) --no-print-directory --keep-going --jobs=$(1)
# These suites only compute. The others open sockets, and have deadlines on real clocks.
PURE := Primitives Protobuf Telemetry HTTPCodec HTTP2 JOSE ACME Traffic Membership Consensus Inspection Trials Sites Border \
  MeshObjects MeshCompiler SnapshotModel KubernetesAPI EnvoyAPI Commands Tidy
pure_pattern := ^($(subst $() ,|,$(PURE)))Tests\.
# Runs a program, or says in a line that it is missing.
where_there = @command -v $(1) >/dev/null || { echo "skipped: $(1) is missing"; exit 0; }; set -x; $(1)
say = @printf '\n\033[1m== %s\033[0m\n' "$(1)"
# Where scripts/install/tools puts what Debian does not have.
export PATH := $(CURDIR)/.build/tools/bin:$(PATH)

.DEFAULT_GOAL := help

help: ## list the targets
	@awk -F ':.*## ' 'FNR == 1 && NR > 1 {print ""} /^[a-z0-9-]+:.*## /{printf "  make %-17s %s\n", $$1, $$2}' $(MAKEFILE_LIST)

demo: $(if $(wildcard $(RELEASE)/mesh-node),build,build-demo) ## run three nodes and Bookinfo: CAPTURE=1, OPTIONS="--port 8081"
	$(call say,running the $(if $(filter build,$<),release build,unoptimised build; after 'make build' the demo runs the release build))
	.build/bin/mesh-node demo $(if $(CAPTURE),--capture) $(OPTIONS)

build: libraries ## build the optimised programs into .build/release
	$(call say,building with optimisation: about half an hour on two slow cores)
	$(compile) -c release --static-swift-stdlib --product mesh-node
	@ln -sfn release .build/bin

test: libraries ## lint, the Swift suites of Tests/Unit, and the demo's tour
	@MESH_INSTALL_NOTHING=1 $(call jobs,2) lint test-sockets test-pure
	$(call say,all tests have passed)

unit: libraries ## build and run one Swift suite: T=Target [CASE=words]
	@scripts/test/unit "$(T)" "$(CASE)"

ci: tools ## the tests of every commit, with fixed seeds (root)
	$(call jobs,3) test load downloads
	$(MAKE) --no-print-directory all-suites
	$(rings) -m "not clock and not long" --maxfail=10 -n 4 --dist loadfile
	$(rings) -m "clock and not long" --maxfail=10

lint: ## check the format of the sources, and the scripts for mistakes
	$(call say,checking the scripts)
	@scripts/install/tools shellcheck ruff eslint
	$(call where_there,shellcheck) .ci/run $$(find scripts -type f -perm -u+x) packaging/demo-in-container packaging/scripts/* \
	  packaging/ansible/roles/mesh_node/files/*
	$(call where_there,ruff) check --quiet
	$(call where_there,eslint) --format unix Sources/Libraries/Management/Dashboard/Page
	$(call say,checking the format)
	swift format lint --strict --parallel -r $(FORMATTED)
# Only Debian's own node looks for Debian's modules by itself.
lint: export NODE_PATH := /usr/share/nodejs

format: ## format all sources
	swift format -i -r $(FORMATTED)

package: build ## build the deb, the RPM and a tarball into .build/package
	scripts/package/release $(RELEASE)/mesh-node .build/package

trial-package: export MESH_STANDALONE := 1
trial-package: libraries ## the same of the demo's unoptimised program, for a first trial
	@$(compile_unoptimised) --product mesh-node
	scripts/package/release $(UNOPTIMISED)/mesh-node .build/package

clean: ## remove what was built; data and logs of the demo stay in .mesh
	rm -rf .build

libraries: ## install the five libraries, where they are missing
	@scripts/install/libraries

build-demo: libraries ## build the unoptimised programs into .build/bin
	$(call say,building without optimisation: a few minutes the first time)
	@$(compile_unoptimised) --product mesh-node
	@ln -sfn unoptimised/release .build/bin

suites: libraries ## build the unoptimised programs and the suites of Tests/Unit
	$(call say,building the programs and the suites of Tests/Unit without optimisation)
	@MESH_SUITES="mesh-node $(notdir $(wildcard Tests/Unit/*Tests))" $(compile_unoptimised) --build-tests

test-pure: suites ## of make test, the suites that only compute
	$(call say,running the suites that only compute)
	@nice scripts/test/swift-suites --filter '$(pure_pattern)'

test-sockets: suites ## of make test, the suites with sockets and then the tour
	$(call say,running the suites with sockets)
	@scripts/test/in-own-network scripts/test/swift-suites --skip '$(pure_pattern)'
	$(call say,running the tour: Bookinfo while nodes are killed)
	@scripts/test/in-own-network scripts/test/tour $(UNOPTIMISED)/mesh-node

include Tests/long.mk Tests/Benchmarks/bench.mk

# No target is a file.
.PHONY: $(shell sed -n 's/^\([a-z0-9-]*\):.*/\1/p' $(MAKEFILE_LIST))
