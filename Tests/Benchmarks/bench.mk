# The benchmarks. The Makefile includes this file.

bench: load ## the data plane beside five other proxies: QUICK=1, ONLY=name, CONTROL=programs, WRITE=file
	$(call python) Tests/Benchmarks/Load/bench.py $(RELEASE)/mesh-node $(RELEASE)/mesh-load $(if $(QUICK),--quick) \
	  $(if $(ONLY),--only "$(ONLY)") $(if $(CONTROL),--control $(CONTROL)) $(if $(WRITE),--write $(WRITE))

bench-capture: build ## captured requests beside http_proxy, and DNS answers (root)
	@scripts/install/tools ip nft openssl dnsperf nginx wrk
	$(call python) Tests/Benchmarks/nodes/capture_bench.py $(RELEASE)/mesh-node

bench-user-check: build ## the CPU that a node spends on finding a client's user
	@scripts/install/tools nginx wrk
	$(call python) Tests/Benchmarks/nodes/user_check_bench.py $(RELEASE)/mesh-node

bench-filters: build ## the cost of an empty plug-in (wrk)
	scripts/test/with-xds-clients Tests/Benchmarks/nodes/filter_bench.py $(RELEASE)/mesh-node

bench-xds: build ## an endpoint's change on its way to 1,000 xDS clients of one node
	scripts/test/with-xds-clients Tests/Benchmarks/nodes/xds_bench.py $(RELEASE)/mesh-node

bench-kubernetes: build ## the Kubernetes API: lists of 1,000 objects, 100 watchers, idle cost
	$(call python) Tests/Benchmarks/nodes/kubernetes_bench.py $(RELEASE)/mesh-node

bench-observation: load ## the CPU of the dashboard and the time of /metrics on a living mesh of 1,000 services
	$(call python) Tests/Benchmarks/nodes/observation_bench.py $(RELEASE)/mesh-node $(RELEASE)/mesh-load

bench-compile: libraries ## what changes of a mesh of 1,000 services and 10,000 endpoints cost until they are served
	$(compile) -c release --static-swift-stdlib --product bench-compile
	$(RELEASE)/bench-compile

bench-changes: build ## the cost of a change as each dimension grows, and the time until 10 nodes serve it: QUICK=1, ONLY=name, CONTROL=program
	$(if $(filter-out dimensions,$(ONLY)),,scripts/test/with-xds-clients Tests/Benchmarks/nodes/dimensions_bench.py $(RELEASE)/mesh-node \
	  $(if $(CONTROL),--control $(CONTROL)))
	$(if $(filter dimensions,$(ONLY)),,$(call python) Tests/Benchmarks/nodes/changes_bench.py $(RELEASE)/mesh-node \
	  $(if $(QUICK),--quick) $(if $(ONLY),--only $(ONLY)))

bench-actors: libraries ## remote calls beside Erlang over TLS and gRPC: QUICK=1, ONLY=name, OUTPUT=json, WRITE=file
	$(compile) -c release --static-swift-stdlib --product bench-actors
	$(call python) Tests/Benchmarks/BenchActors/bench.py $(RELEASE)/bench-actors $(if $(QUICK),--quick) $(if $(ONLY),--only "$(ONLY)") \
	  $(if $(OUTPUT),-o $(OUTPUT)) $(if $(WRITE),--write $(WRITE))

bench-nodes: $(BUILT) ## what up to 1,000 real nodes cost: ONLY=scenes, NODES=n, MINUTES=n a scene, PROGRAM=path, WRITE=file (root)
	$(call python) Tests/Benchmarks/nodes/nodes_bench.py $(PROGRAM) $(if $(ONLY),--only $(ONLY)) $(if $(NODES),--nodes $(NODES)) \
	  $(if $(MINUTES),--minutes $(MINUTES)) $(if $(WRITE),--write $(WRITE))

bench-cluster: build ## membership beside serf, consensus beside etcd: MINUTES=n of starvation, ONLY=name (root)
	$(call python) Tests/Benchmarks/nodes/cluster_bench.py $(RELEASE)/mesh-node $(if $(MINUTES),--minutes $(MINUTES)) $(if $(ONLY),--only $(ONLY))

bench-failover: build ## what a lost host costs, beside HAProxy, etcd and serf: ONLY=name, MINUTES=n of each strain (root)
	@scripts/install/tools haproxy etcd serf
	scripts/test/with-xds-clients Tests/Benchmarks/nodes/failover_bench.py $(RELEASE)/mesh-node $(if $(ONLY),--only $(ONLY)) \
	  $(if $(MINUTES),--minutes $(MINUTES))

bench-neighbours: load ## a healthy service beside sick ones, also through HAProxy and Envoy: ONLY=row, PROXY=name, LENGTH=seconds a cell, OUTPUT=json (root)
	@scripts/install/tools haproxy ip openssl
	scripts/test/with-xds-clients Tests/Benchmarks/nodes/neighbours_bench.py $(RELEASE)/mesh-node $(RELEASE)/mesh-load \
	  $(addprefix --only=,$(ONLY)) $(addprefix --proxy=,$(PROXY)) $(if $(LENGTH),--seconds $(LENGTH)) $(if $(OUTPUT),-o $(OUTPUT))

overhead: load ## the CPU that authorization rules and tracing add to a request
	$(call python) Tests/Benchmarks/Load/overhead.py $(RELEASE)/mesh-node $(RELEASE)/mesh-load

soak: load ## memory under mixed load: MINUTES=n (60)
	$(call python) Tests/Benchmarks/Load/soak.py $(RELEASE)/mesh-node $(RELEASE)/mesh-load $(MINUTES)

counts: load ## check what a request costs in instructions, system calls, allocations and reference counts: WRITE=1, OPTIONS=--callers (valgrind)
	$(call python) Tests/Benchmarks/Load/counts.py $(RELEASE)/mesh-node $(RELEASE)/mesh-load $(if $(WRITE),--write) $(OPTIONS)

function-order: load ## list the functions of a request and of an idle node, which the linker then puts next to each other (valgrind)
	$(call python) Tests/Benchmarks/Load/function_order.py $(RELEASE)/mesh-node $(RELEASE)/mesh-load

load: build ## build the load generator
	$(compile) -c release --static-swift-stdlib --product mesh-load
