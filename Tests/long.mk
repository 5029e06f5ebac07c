# The long tests, each at its full length. The Makefile includes this file, and `make help ALL=1` lists its targets.

# The program that rings test. One that is given is not built.
PROGRAM := $(RELEASE)/mesh-node
BUILT := $(if $(filter command line,$(origin PROGRAM)),,build)
# Runs rings of Tests/Processes/rings, or their cases whose names have CASE in them.
rings = scripts/test/rings $(PROGRAM) $(1) $(if $(CASE),-k "$(CASE)") $(OPTIONS)

scene-records: $(BUILT) ## record the scenes of top and of releases anew, for their replay in make test (root)
	rm -rf Tests/Support/Scenes
	$(call rings,diagnosis release_table --record=$(CURDIR)/Tests/Support/Scenes)

rings: $(BUILT) ## tests with real processes: RING=name, CASE=words, PROGRAM=path, OPTIONS="for pytest"
	$(call rings,$(RING))

commands-page: $(if $(BUILT),programs) ## write docs/reference/commands.md from the help: PROGRAM=path
	scripts/package/manual $(if $(BUILT),$(UNOPTIMISED)/mesh-node,$(PROGRAM)) markdown >docs/reference/commands.md

released-pages record: export PYTHONPATH := Tests/Processes/harness
released-pages: $(BUILT) ## the last release's task pages and their test, against this program: CASE=words, PROGRAM=path
	$(call python) -m released.pages $(PROGRAM) $(if $(CASE),-k "$(CASE)")

record: $(BUILT) ## after a release, add what it offers to Tests/Support/Released
	MESH_RECORD=1 scripts/test/unit Nodes "a release is added to the record"
	$(call python) -m released $(PROGRAM)

tour: build ## run the scripted check of routing, faults and failover
	scripts/test/tour $(RELEASE)/mesh-node

clients: $(BUILT) ## curl, h2load, wrk, grpcio and websockets through two hops of the mesh
	PYTHON_MODULES="grpc websockets" $(call rings,clients -s --timed)

http2-peers: $(BUILT) ## HTTP/2 of Go, Node.js, Java, nginx, grpcio and httpx: directly, through Envoy and through two nodes
	$(call rings,http2_peers)

kubernetes: $(BUILT) ## kubectl, Helm, the Python client, Traefik and a canary controller against three nodes
	$(call rings,kubernetes)

capture: $(BUILT) ## applications that know no proxy, on hosts with systemd: FULL=1 for the heavier peers, other firewalls and Galera (root)
	$(if $(FULL),PYTHON_MODULES=yaml) $(call rings,$(if $(FULL),capture_full foreign_rules galera,capture unnoticed))

compose: $(BUILT) ## a Compose project without and with the mesh, on two hosts; projects of many shapes; Traefik, podman and Nomad (root)
	$(call rings,compose projects engines --whole)

shop: $(BUILT) ## a shop of Debian's packages without and with the mesh: what differs, default deny, reboots (root)
	$(call rings,shop --whole)

xds: $(BUILT) ## Envoy and grpcio as members of the mesh, and Envoy's answers beside a node's
	$(call rings,xds gateway_api xds_authorization --envoy)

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

releases: $(BUILT) ## canaries in their own time, with leaders that die; kinds of bad and good version; the deployment script (root)
	$(call rings,releases_long release_table deployment -s --timed)

dual-stack: $(BUILT) ## nodes on IPv6-only and dual-stack hosts (root)
	$(call rings,dual_stack ipv6_only)

front-door: $(BUILT) ## expose, a moving address and a login on three hosts that lose their power in turn (root)
	$(call rings,front_door --timed)

moving-address: $(BUILT) ## how long a moving address is silent after each fault, beside keepalived (root): TRIALS=20
	$(call rings,moving_address_figures --timed) $(if $(TRIALS),--trials=$(TRIALS))

rolling: build ## restart workloads 1,000 and nodes 30 times under load and count what clients notice
	$(compile) -c release --static-swift-stdlib --product rolling
	$(RELEASE)/rolling --mesh-node $(RELEASE)/mesh-node

reload: $(BUILT) ## replace the processes of two nodes under load, also by programs that fail
	$(call rings,reload)

trials: $(BUILT) ## trials of the configuration on ten nodes, and without a majority
	$(call rings,trials trials_long trial_table -s --timed)

upgrade: $(BUILT) ## upgrade three nodes one by one under load: FROM=COMMIT or FROM=PROGRAM (default: the last release)
	$(call rings,upgrade healing upgrade_many -s $(if $(FROM),--from="$(FROM)"))

package-test: $(BUILT) ## install, join, upgrade, kill, remove and purge on hosts with systemd; Debian 12 and 13 (root)
	$(call rings,package systems hosts host_limits replacement)

install-test: $(BUILT) ## the oldest libraries, the RPM with firewalld, and the Ansible role over SSH (root)
	$(call rings,symbols oldest_libraries rpm ansible --whole)

# The cross-build keeps 5 GB in this folder.
ARM64 := .build/arm64

arm64: ## on Debian for amd64, build the unoptimised programs for arm64; .build/arm64/mesh-node runs them by qemu
	@scripts/install/system
	scripts/build/arm64 $(ARM64)

arm64-test: export MESH_ARM64_PROGRAM := $(abspath $(ARM64))/mesh-node
arm64-test: arm64 $(BUILT) ## an arm64 node leads two amd64 nodes under emulation: PROGRAM=path
	$(call python,pip pytest) -m pytest -v Tests/Processes/arm64 --mesh-node=$(abspath $(PROGRAM)) $(OPTIONS)

chaos: $(BUILT) ## break a cluster of real processes under traffic: MINUTES=n SEED=x (root)
	$(call rings,history chaos -s --minutes=$(or $(MINUTES),5) $(if $(SEED),--seed=$(SEED)))

virtual-machines: $(BUILT) ## cut the power of three machines in qemu during changes, joins, renewals and upgrades: CUTS=20 SEED=x (root)
	$(call python,pip pytest) -m pytest -v -s Tests/Processes/virtual --mesh-node=$(PROGRAM) --cuts=$(or $(CUTS),20) $(if $(SEED),--seed=$(SEED)) $(OPTIONS)

twins: $(BUILT) ## compare the ways of a call on drawn configurations: MINUTES=30, or SEEDS=7 (root)
	$(call rings,twins -s $(if $(SEEDS),--seeds=$(SEEDS),--minutes=$(or $(MINUTES),30)))

histories: $(BUILT) ## judge what clients and servers record through gaps and lost hosts: SEEDS=1-100 (root)
	$(call rings,call_histories --seeds=$(or $(SEEDS),1-100))

sites: $(BUILT) ## measure sites and a guest over a line with delay, loss and NAT (root)
	$(call rings,sites_long slow_lines -s --timed -k "not chaos")

chaos-sites: $(BUILT) ## break two sites and their line under traffic: MINUTES=n (30) SEED=x (root)
	$(call rings,sites_long -s -k chaos --minutes=$(or $(MINUTES),30) $(if $(SEED),--seed=$(SEED)))

chaos-bootstrap: $(BUILT) ## an operator's life on hosts with systemd, bootstrap and tokens: MINUTES=n SEED=x (root)
	$(call rings,chaos_bootstrap -s --minutes=$(or $(MINUTES),10) $(if $(SEED),--seed=$(SEED)))

walk: $(BUILT) ## an operator's commands among mishaps, with the remedies that are printed: SEEDS=1-20 (root)
	$(call rings,walk -s --seeds=$(or $(SEEDS),1-20))

conformance: libraries debug ## Istio's and the Gateway API's own cases, counted by suite: MESH_CONFORMANCE=FOLDER
	scripts/test/conformance $(UNOPTIMISED)/mesh-node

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
	$(RELEASE)/simulate machines $(if $(SEED),1 $(SEED),$(or $(SEEDS),100))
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

# The rest are steps of `make ci`.

earlier:
	$(call python) Tests/Processes/harness/earlier.py
	$(if $(COMMITS),$(call python) Tests/Processes/harness/earlier.py $(COMMITS))

tools:
	@scripts/install/tools openssl ip nft promtool faketime zsh fish

# A test that misses one of these reports it.
test-packages: tools
	@scripts/install/tools shellcheck ruff eslint chromium curl debootstrap dig dnsmasq dpkg-gencontrol glewlwyd h2load pgrep valgrind
	@scripts/install/tools pebble knotd knsupdate rpmbuild patchelf $(TOOLS)
	@scripts/build/has-nghttp2 || scripts/install/packages --no-password libnghttp2-dev || true
	@ldconfig -p | grep -q libluajit-5.1 || scripts/install/packages --no-password libluajit-5.1-2 || true
	@for modules in "pip pytest" grpc authlib; do scripts/install/find-python $$modules; done || true

test-downloads:
	$(call python,pip pytest) Tests/Processes/harness/needs.py

test-stages:
	$(call python,pytest) -m pytest scripts/test/stages
