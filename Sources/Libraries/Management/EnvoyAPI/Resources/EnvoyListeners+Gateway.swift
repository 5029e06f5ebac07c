import Primitives
import SnapshotModel

extension EnvoyListeners {
  /// A filter chain, and the server names that lead to it.
  private typealias Server = (names: [String], chain: V3.FilterChain)

  mutating func addGateway(_ servers: [GatewayListener]) {
    if let port = workload.ports.first?.port { addReadiness(port: port) }
    for (place, serversOfPort) in Dictionary(grouping: servers, by: \.place) { addPort(place, serversOfPort) }
  }

  /// Answers health checks of the node and of load balancers.
  private mutating func addReadiness(port: UInt16) {
    var manager = V3.HttpConnectionManager()
    manager.statPrefix = "readiness"
    manager.routeConfig = V3.RouteConfiguration("readiness", routes: [V3.Route(answering: 200)])
    manager.httpFilters = [.router()]
    let chain = V3.FilterChain { $0.filters = [V3.Filter(http: manager)] }
    listeners.append(Resource("readiness", Self.listener("readiness", on: V3.Address(workload.address, port: port), [chain])))
  }

  private mutating func addPort(_ place: GatewayBinding, _ serversOfPort: [GatewayListener]) {
    let host = place.bind ?? workload.address
    let name = "gateway[\(authority(host, place.port))]"
    let servers = serversOfPort.flatMap { server in
      self.servers(server, on: name, neighbours: serversOfPort.filter { $0.server != server.server }.flatMap(\.serverNames))
    }
    var listener = Self.listener(name, on: V3.Address(host, port: place.port), Self.chains(servers))
    if listener.filterChains.isEmpty { listener.filterChains = [V3.FilterChain()] }
    if snapshot.settings.proxy.expectsProxyProtocol {
      listener.listenerFilters = [V3.ListenerFilter("envoy.filters.listener.proxy_protocol", V3.ProxyProtocol().packed)]
    }
    if serversOfPort.contains(where: \.role.isTLS) { listener.listenerFilters.append(Self.tlsInspector) }
    listeners.append(Resource(name, listener, onRejection: .remove))
  }

  /// Envoy rejects filter chains that match the same server name, so the first server keeps the name.
  private static func chains(_ servers: [Server]) -> [V3.FilterChain] {
    var taken: Set<String> = []
    return servers.flatMap { server -> [V3.FilterChain] in
      let names = server.names.filter { taken.insert($0).inserted }
      var named = server.chain
      named.filterChainMatch.serverNames = names.filter { $0 != "*" }
      let forAnyName = names.contains("*") ? [server.chain] : []
      return names.contains { $0 != "*" } ? forAnyName + [named] : forAnyName
    }
  }

  private mutating func servers(_ server: GatewayListener, on port: String, neighbours: [ServerNamePattern]) -> [Server] {
    let name = server.role.isTLS ? "\(port)/\(server.server)" : port
    let names = server.serverNames.map(\.text)
    if !server.settings.allSatisfy(\.isAboutSlashes) {
      translation.note("\(name) lacks the listener settings of EnvoyFilters and proxy.istio.io/config")
    }
    if server.responses != nil { translation.note("\(name) lacks the compression and pages of BackendTrafficPolicies") }
    switch server.role {
    case .http: return [(["*"], requests(at: server, named: name, neighbours: []))]
    case .tcp(let routes): return [(["*"], connections(at: server, routes))]
    // The compiler gives an Envoy no UDP listeners.
    case .udp: return []
    case .https(let tls):
      let chain = requests(at: server, named: name, neighbours: neighbours)
      return [(names, secured(chain, tls, named: name, protocols: ["h2", "http/1.1"]))]
    case .tls(let tls, let routes): return [(names, secured(connections(at: server, routes), tls, named: name, protocols: []))]
    case .passthrough(let routes):
      // Server names without a route must not fall through to another server.
      return routes.map { ([$0.pattern.text], connections(at: server, [$0.route])) } + [(names, V3.FilterChain())]
    case .autoPassthrough:
      translation.note("\(name) has mode AUTO_PASSTHROUGH, which only a node's own gateway serves: its connections are closed")
      return [(names, V3.FilterChain())]
    }
  }

  /// The chain with TLS termination. If certificates are missing, it is a chain without filters, which closes its connections.
  private mutating func secured(_ plain: V3.FilterChain, _ tls: ServerTLS, named name: String, protocols: [String])
    -> V3.FilterChain
  {
    let clients = tls.subjectAltNames.isEmpty ? meshClients : tls.subjectAltNames.map { V3.StringMatcher(equalTo: $0) }
    let made =
      tls.sources == [.workload]
      ? EnvoyTLS.meshServer(clients: clients, protocols: []) : EnvoyTLS.server(tls, named: name, secrets: &secrets)
    guard var context = made else {
      translation.note("\(name) lacks a certificate or authorities: its connections are closed")
      return V3.FilterChain()
    }
    context.commonTlsContext.alpnProtocols = tls.offered(protocols)
    var chain = plain
    chain.transportSocket = V3.TransportSocket(tls: context.packed)
    return chain
  }

  private mutating func requests(at server: GatewayListener, named name: String, neighbours: [ServerNamePattern])
    -> V3.FilterChain
  {
    routes.append(EnvoyRouteTables(translation: translation).gateway(server, named: name, neighbours: neighbours))
    var filters = PolicyFilters(server, of: workload, translation).envoy(keySets: inputs.keySets)
    if server.translatesGRPCWeb { filters.append(V3.HttpFilter("envoy.filters.http.grpc_web", V3.GrpcWeb().packed)) }
    let defaults = snapshot.settings.proxy
    var manager = routingManager(name, filters: filters)
    manager.useRemoteAddress = true
    manager.xffNumTrustedHops = defaults.trustedProxies ?? 0
    manager.appendXForwardedPort = defaults.headers.tellsPort
    if defaults.underscores != .allow {
      manager.commonHttpProtocolOptions.headersWithUnderscoresAction =
        defaults.underscores == .drop ? .dropHeader : .rejectRequest
    }
    for setting in server.settings { treatSlashes(by: setting, in: &manager) }
    // Envoy would forward the details of an unverified client certificate as if it were verified.
    let isVerified = if case .https(let tls) = server.role { !tls.acceptsUnverified } else { true }
    if isVerified { forwardClientCertificate(defaults.gatewayClientCertificate ?? .sanitizeSet, in: &manager) }
    return V3.FilterChain { $0.filters = [V3.Filter(http: manager)] }
  }

  private func treatSlashes(by setting: ListenerSetting, in manager: inout V3.HttpConnectionManager) {
    switch setting {
    case .mergesSlashes: manager.mergeSlashes = true
    // A node applies the mesh's `pathNormalization` first, which then leaves no escaped slash.
    case .escapedSlashes where snapshot.settings.pathNormalization == .decodeAndMergeSlashes: break
    case .escapedSlashes(.keep): manager.pathWithEscapedSlashesAction = .keepUnchanged
    case .escapedSlashes(.reject): manager.pathWithEscapedSlashesAction = .rejectRequest
    case .escapedSlashes(.redirect): manager.pathWithEscapedSlashesAction = .unescapeAndRedirect
    case .escapedSlashes(.unescape): manager.pathWithEscapedSlashesAction = .unescapeAndForward
    default: break
    }
  }

  private func connections(at server: GatewayListener, _ routes: [TCPRoute]) -> V3.FilterChain {
    let address = AddressForm.parse(server.bind ?? workload.address) ?? []
    guard let route = routes.first(where: { $0.subnets.isEmpty || $0.subnets.contains { $0.contains(address) } }) else {
      return V3.FilterChain()
    }
    let destinations = route.destinations.map { destination in
      (destination.cluster.map { translation.use($0, as: .connections) } ?? "UnknownService", Int(destination.weight))
    }
    return V3.FilterChain {
      $0.filters = PolicyFilters(server, of: workload, translation).network + [V3.Filter(forwardingTo: destinations)]
    }
  }
}

extension ListenerSetting {
  fileprivate var isAboutSlashes: Bool {
    switch self {
    case .mergesSlashes, .escapedSlashes: true
    default: false
    }
  }
}
