# The integration tests, the long tests, and what they need. The Makefile includes this file.

# The program that rings test. One that is given is not built.
PROGRAM := $(RELEASE)/mesh-node
BUILT := $(if $(filter command line,$(origin PROGRAM)),,build)
rings = scripts/test/rings $(PROGRAM)

long: tools ## all that make ci leaves out, and then new seeds, for hours: SEED=x repeats a run (root)
	$(call jobs,3) load all-suites downloads
	scripts/test/long $(PROGRAM) $(SEED)

rings: $(BUILT) ## integration tests: RING=name, CASE=words, PROGRAM=path, OPTIONS="for pytest"
	$(rings) $(RING) $(if $(CASE),-k "$(CASE)") $(OPTIONS)

scene-records: $(BUILT) ## record the scenes of top and of releases anew, for their replay in make test (root)
	rm -rf Tests/Support/Scenes
	$(rings) diagnosis release_table --record=$(CURDIR)/Tests/Support/Scenes

commands-page: $(if $(BUILT),build-demo) ## write docs/reference/commands.md from the help: PROGRAM=path
	scripts/package/manual $(if $(BUILT),$(UNOPTIMISED)/mesh-node,$(PROGRAM)) markdown >docs/reference/commands.md

xds-schema: ## generate the field numbers of the Envoy messages that Sources/Libraries/Management/EnvoyAPI names
	scripts/test/with-xds-clients scripts/build/xds_schema.py
	swift format -i -r Sources/Libraries/Management/EnvoyAPI/Messages/V3

rolling: build ## restart workloads 1,000 and nodes 30 times under load and count what clients notice
	$(compile) -c release --static-swift-stdlib --product rolling
	$(RELEASE)/rolling --mesh-node $(RELEASE)/mesh-node

# The cross-build keeps 5 GB in this folder.
ARM64 := .build/arm64

arm64: ## on Debian for amd64, build the unoptimised programs for arm64; .build/arm64/mesh-node runs them by qemu
	@scripts/install/system
	scripts/build/arm64 $(ARM64)

arm64-test: export MESH_ARM64_PROGRAM := $(abspath $(ARM64))/mesh-node
arm64-test: arm64 $(BUILT) ## an arm64 node leads two amd64 nodes under emulation: PROGRAM=path
	$(rings) mixed_cluster $(OPTIONS)

conformance: all-suites ## Istio's and the Gateway API's own cases, counted by suite: MESH_CONFORMANCE=FOLDER
	scripts/test/conformance $(UNOPTIMISED)/mesh-node

corpus: $(BUILT) ## what of a folder of other people's YAML is in force, without effect or refused: FOLDER=path
	@[ -n "$(FOLDER)" ] || { echo "error: name the folder: make corpus FOLDER=path"; exit 2; }
	@$(PROGRAM) analyze --summary $(OPTIONS) "$(patsubst ~/%,$(HOME)/%,$(FOLDER))" || [ $$? = 79 ]

fuzz: libraries ## fuzz what reads bytes from the network: SECONDS=n for each target, TARGET=x for one
	scripts/test/fuzz $(if $(filter command line environment,$(origin SECONDS)),$(SECONDS),60) $(TARGET)

h2spec: build ## run h2spec (in PATH, or H2SPEC=path) against the gateway, cleartext and TLS
	scripts/test/h2spec $(RELEASE)/mesh-node

simulate: libraries ## whole clusters in virtual time: SEEDS=n [FIRST=x], or one: SEED=x
	$(compile) -c release --product simulate
	$(RELEASE)/simulate $(if $(SEED),seed $(SEED),$(or $(SEEDS),100) $(FIRST))
	$(RELEASE)/simulate machines $(if $(SEED),1 $(SEED),$(or $(SEEDS),100) $(FIRST))
	$(RELEASE)/simulate operator $(if $(SEED),1 $(SEED),$(or $(SEEDS),100) $(FIRST))
	$(RELEASE)/simulate releases $(if $(SEED),1 $(SEED),$(or $(SEEDS),100) $(FIRST))

simulate-costs: libraries ## what a cluster costs by this machine's costs, in virtual time: NODES=n [CORES=n] [OPTIONS=item=µs]
	$(compile) -c release --product simulate
	$(RELEASE)/simulate costs $(or $(NODES),50) $(CORES) $(OPTIONS)

mutations: libraries ## show that the simulation catches deliberate faults
	MESH_MUTATIONS=1 $(compile) -c release --product simulate --scratch-path .build/mutations
	@# Two at a time: each process has one fault in force.
	.build/mutations/release/simulate mutations even & even=$$!; \
	  .build/mutations/release/simulate mutations odd; odd=$$?; wait $$even && exit $$odd

all-suites: libraries ## build all Swift suites, the simulator and the benchmarks without optimisation
	$(call say,building the programs and all tests without optimisation)
	$(compile_unoptimised) --build-tests

# Before any build: a compiler fails when apt replaces a header under it. It fails rather than let a Swift suite skip a case.
tools: export MESH_STRICT := 1
tools: libraries ## install the Debian packages that the linters and the tests of make ci need (root)
	@scripts/install/tools openssl ip nft promtool faketime zsh fish shellcheck ruff eslint curl debootstrap dig dnsmasq \
	  dpkg-gencontrol glewlwyd h2load pgrep valgrind pebble knotd knsupdate node tomcat10-instance-create unpacked-nginx unpacked-apache
	@[ -d /usr/share/nodejs/express ] || scripts/install/packages --no-password node-express
	@scripts/build/has-nghttp2 || scripts/install/packages --no-password libnghttp2-dev
	@ldconfig -p | grep -q libluajit-5.1 || scripts/install/packages --no-password libluajit-5.1-2
	@for modules in pip grpc authlib; do scripts/install/find-python $$modules || exit 1; done

downloads: ## fetch the rings' Python packages and Debian image, and unpack or build the last release
	scripts/test/python Tests/Processes/harness/needs.py
	scripts/test/python Tests/Processes/harness/earlier.py
