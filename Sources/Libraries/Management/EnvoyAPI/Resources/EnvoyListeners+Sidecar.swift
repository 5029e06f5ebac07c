import MeshActors
import SnapshotModel

extension EnvoyListeners {
  private static let deadEnd = "dead-end"

  mutating func addSidecar(meshPort: UInt16, outboundPort: UInt16) {
    addOutbound(port: outboundPort)
    addDeadEnd()
    let chains = workload.ports.indices.flatMap { inboundChains(port: $0) }
    var listener = Self.listener("inbound", on: V3.Address(inputs.nodeAddress, port: meshPort), chains)
    listener.listenerFilters = [Self.tlsInspector]
    listener.trafficDirection = .inbound
    listeners.append(Resource(listener.name, listener, onRejection: .remove))
  }

  /// Adds the listener that the application uses as its `http_proxy`.
  private mutating func addOutbound(port: UInt16) {
    let host = OutboundPorts.addresses(ofNodeAt: inputs.nodeAddress)[0]
    let node = V3.Address(host, port: workload.outboundPort ?? 0)
    clusters.append(V3.Cluster(EnvoyRouteTables.nodeCluster, at: node, speaking: .likeClient))
    let manager = routingManager(EnvoyRouteTables.outboundName, filters: [Self.loopGuard(port: port)])
    let chain = V3.FilterChain { $0.filters = [V3.Filter(http: manager)] }
    var listener = Self.listener(EnvoyRouteTables.outboundName, on: V3.Address(host, port: port), [chain])
    listener.trafficDirection = .outbound
    listeners.append(Resource(listener.name, listener))
  }

  /// Refuses requests for this port itself, which would loop between Envoy and the node.
  private static func loopGuard(port: UInt16) -> V3.HttpFilter {
    let ownPort = V3.HeaderMatcher(":authority", value: V3.StringMatcher(matching: ".*:0*\(port)"))
    var policy = V3.Policy()
    policy.permissions = [V3.Permission { $0.header = ownPort }]
    policy.principals = [V3.Principal { $0.any = true }]
    var filter = V3.RBACFilter()
    filter.rules.action = .deny
    filter.rules.policies = ["own-port": policy]
    return V3.HttpFilter("loop-guard", filter.packed)
  }

  /// The inbound filter chains, which speak the same protocols as a node's mesh port.
  private mutating func inboundChains(port position: Int) -> [V3.FilterChain] {
    let port = workload.ports[position]
    let declared = workload.declaration(ofPort: position, behind: snapshot.services)
    let policies = PolicyFilters(port: position, of: workload, at: .sidecar, translation)
    let application = addApplication(port: position, speaking: port.protocol.isHTTP2 ? .http2 : .http1)
    guard declared.isHTTP else {
      var opaque = inboundChain(
        port.port, EnvoyTLS.opaqueProtocol, policies.network + [V3.Filter(forwardingTo: [(application, 1)])])
      opaque.filterChainMatch.applicationProtocols = [EnvoyTLS.opaqueProtocol]
      return [opaque, inboundChain(port.port, "h2", [inboundManager([Self.tunnel(to: application)], policies.tunnel)])]
    }
    var routes = [inboundRoute(to: application)]
    // On a port without a declared protocol, gRPC calls get a route of their own, which reaches the application by HTTP/2.
    if declared == .auto, !port.protocol.isHTTP2 {
      routes.insert(inboundRoute(to: addApplication(port: position, speaking: .http2)), at: 0)
      routes[0].match.grpc = .init()
    }
    // Nodes open a tunnel before they know that their client speaks HTTP, and then send its requests outside the tunnel.
    // Tunnelled requests would bypass the policies, so if there are any, the tunnel opens but carries nothing.
    let filters = policies.envoy(keySets: inputs.keySets)
    var tunnel = Self.tunnel(to: filters.isEmpty && policies.tunnel.isEmpty ? application : Self.deadEnd)
    for filter in filters { tunnel.typedPerFilterConfig[filter.name] = V3.FilterConfig { $0.disabled = true }.packed }
    return [inboundChain(port.port, "h2", [inboundManager([tunnel] + routes, filters)])]
  }

  private static func tunnel(to cluster: String) -> V3.Route {
    var upgrade = V3.RouteUpgradeConfig()
    upgrade.upgradeType = "CONNECT"
    upgrade.connectConfig = .init()
    var route = V3.Route(V3.RouteMatch { $0.connectMatcher = .init() }, to: cluster)
    route.route.upgradeConfigs = [upgrade]
    return route
  }

  /// Accepts connections, and closes them at their first byte.
  private mutating func addDeadEnd() {
    var refusal = V3.NetworkRBACFilter()
    refusal.statPrefix = Self.deadEnd
    refusal.rules.action = .allow
    // A chain has to end in a terminal filter.
    let filters = [
      V3.Filter("envoy.filters.network.rbac", refusal.packed), V3.Filter("envoy.filters.network.echo", V3.Echo().packed),
    ]
    var listener = V3.Listener()
    listener.name = Self.deadEnd
    listener.internalListener = .init()
    listener.filterChains = [V3.FilterChain { $0.filters = filters }]
    listeners.append(Resource(Self.deadEnd, listener))
    let address = V3.Address { $0.envoyInternalAddress.serverListenerName = Self.deadEnd }
    clusters.append(V3.Cluster(Self.deadEnd, at: address, speaking: .http1))
  }

  /// - Returns: the name of the cluster.
  private mutating func addApplication(port position: Int, speaking spoken: UpstreamProtocol) -> String {
    let port = workload.ports[position].port
    let inboundSettings = (workload.inbound.indices.contains(position) ? workload.inbound[position] : nil).map {
      snapshot.inbound[$0]
    }
    let place = inboundSettings?.endpoints.first
    let name = "\(Self.inboundPrefix)\(port)||\(spoken == .http2 ? "h2" : "")"
    let address = V3.Address(place?.address ?? workload.address, port: place?.port ?? port)
    clusters.append(V3.Cluster(name, at: address, speaking: spoken, within: inboundSettings?.connectionPool ?? .init()))
    return name
  }

  private func inboundRoute(to cluster: String) -> V3.Route {
    var route = V3.Route(.everything, to: cluster)
    if let retries = V3.RetryPolicy(retrying: snapshot.settings.inboundRetry) { route.route.retryPolicy = retries }
    return route
  }

  private func inboundManager(_ routes: [V3.Route], _ policies: [V3.HttpFilter]) -> V3.Filter {
    var manager = manager("inbound", filters: policies, telemetry: workload.telemetry?.server)
    manager.routeConfig = V3.RouteConfiguration("inbound", routes: routes)
    manager.routeConfig.validateClusters = false
    forwardClientCertificate(snapshot.settings.proxy.headers.clientCertificate ?? .appendForward, in: &manager)
    return V3.Filter(http: manager)
  }

  private func inboundChain(_ port: UInt16, _ applicationProtocol: String, _ filters: [V3.Filter]) -> V3.FilterChain {
    let facts = snapshot.workloads[workload.workload]
    var chain = V3.FilterChain()
    chain.filterChainMatch.serverNames = ["\(port).\(facts.name).\(facts.namespace).workload.mesh"]
    chain.transportSocket = V3.TransportSocket(
      tls: EnvoyTLS.meshServer(clients: meshClients, protocols: [applicationProtocol]).packed)
    chain.filters = filters
    return chain
  }
}
