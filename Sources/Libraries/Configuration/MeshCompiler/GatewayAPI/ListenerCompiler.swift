import MeshObjects
import Primitives
import SnapshotModel

extension GatewayAPI {
  /// Turns the listeners of Gateways into ports that a gateway workload opens.
  struct ListenerCompiler {
    let topology: Topology
    let settings: MeshSettings
    /// Index into `MeshSnapshot.localWorkloads`.
    let localWorkload: Int
    let site: GatewaySite
    /// Gateways that have gateway workloads of their own.
    let owning: Set<ObjectKey>
    let servers: IstioServers
    let compiler: HTTPRouteCompiler

    private func serves(_ gateway: ObjectKey) -> Bool {
      topology.placements[gateway]?.isServed(by: site, hasOwnGateways: owning.contains(gateway)) ?? false
    }

    /// The port that is opened for a listener.
    private func openedPort(_ index: Int) -> UInt16 {
      let listener = topology.listeners[index]
      return topology.placements[listener.gateway]?.port(listener.spec.port, at: site) ?? listener.spec.port
    }

    private func gatewayVIPs(_ index: Int) -> [String] {
      topology.placements[topology.listeners[index].gateway]?.vips ?? []
    }

    /// Groups a port's listeners by bind address, where nil means all of the gateway's addresses. A Gateway that requests one
    /// address is not reachable at the others.
    private func byAddress(_ indices: [Int]) -> [(bind: String?, indices: [Int])] {
      guard XDSRole(labels: site.labels) == nil else { return [(nil, indices)] }
      let atOwnAddresses = site.addresses.map { address -> (bind: String?, indices: [Int]) in
        let reachable = indices.filter { index in
          let requested = topology.placements[topology.listeners[index].gateway]?.addresses ?? []
          return requested.isEmpty || requested.contains(address)
        }
        return (address, reachable)
      }
      let vips = indices.flatMap(gatewayVIPs).removingRepeats().filter { !site.addresses.contains($0) }
      let atVIPs = vips.map { vip -> (bind: String?, indices: [Int]) in
        (vip, indices.filter { gatewayVIPs($0).contains(vip) })
      }
      let areAllEverywhere: Bool = atOwnAddresses.allSatisfy { $0.indices == indices }
      let atGateway: [(bind: String?, indices: [Int])] = areAllEverywhere ? [(nil, indices)] : atOwnAddresses
      return atGateway + atVIPs
    }

    /// Returns the invalid listeners that still reserve their host name, so that a wildcard listener of another owner cannot serve it.
    private func closedListeners(among indices: [Int], beside served: [Int], port: UInt16) -> [Int] {
      indices.filter { index in
        let listener = topology.listeners[index]
        guard !listener.isServed, let host = listener.spec.hostname, servers.holder(of: port, against: listener) == nil else {
          return false
        }
        let transport = Topology.transport(listener.spec)
        let alike = served.map { topology.listeners[$0].spec }.filter { Topology.transport($0) == transport }
        let names = alike.map { $0.hostname ?? "*" } + servers.on(port).flatMap(\.hosts)
        return !names.contains(host) && names.contains { HostName.covers($0, host) }
      }
    }

    /// Returns the listeners whose port is not blocked by the node or by an Istio Gateway server.
    private func admitted(_ indices: [Int], to port: UInt16, _ findings: inout [Finding]) -> [Int] {
      indices.filter { index in
        let holder = servers.holder(of: port, against: topology.listeners[index])
        guard let owner = settings.nodePorts?.owner(of: port) ?? holder.map({ "a port of \($0)" }) else { return true }
        findings.append(conflict(index, "port \(port) is \(owner)"))
        return false
      }
    }

    /// Compiles the listeners that this gateway serves, by port and then by address. A listener is reported and left out if its
    /// port is taken, or if its routes exceed the budget of a shared port.
    func compile(findings: inout [Finding], _ destination: HTTPRouteCompiler.GatewayDestination) -> [GatewayListener] {
      let placed = topology.listeners.indices.filter { serves(topology.listeners[$0].gateway) }
      findings += placed.compactMap { topology.listeners[$0].missingCertificate }
      var result: [GatewayListener] = []
      let ports = Dictionary(grouping: placed) {
        GatewayBinding(port: openedPort($0), isUDP: topology.listeners[$0].spec.isUDP)
      }
      .sorted { ($0.key.port, $0.key.name) < ($1.key.port, $1.key.name) }
      for (place, all) in ports {
        let port = place.port
        let unblocked = admitted(all.filter { topology.listeners[$0].isServed }, to: port, &findings)
        if place.isUDP, XDSRole(labels: site.labels) != nil {
          for index in unblocked {
            findings.append(conflict(index, "port \(port) is UDP, which only a node's own gateway serves"))
          }
          continue
        }
        let plain = unblocked.filter { topology.listeners[$0].spec.protocol == "HTTP" }
        let excess = SharedPortBudget.excess(among: plain, topology, room: CompilerLimits.sharedRouteBytesMax / ports.count)
        for index in excess.sorted() {
          findings.append(conflict(index, "its routes × the hosts of older Gateways on port \(port) compile to too much"))
        }
        let served = unblocked.filter { !excess.contains($0) }
        for (bind, indices) in byAddress(served + closedListeners(among: all, beside: served, port: port)) {
          let isAtVIP = indices.contains { gatewayVIPs($0).contains(bind ?? "") }
          for var listener in listeners(indices, port: port, &findings, destination) {
            listener.bind = bind
            listener.isAtVIP = isAtVIP
            result.append(listener)
          }
        }
      }
      return result
    }

    private func conflict(_ index: Int, _ reason: String, hosts: [String] = []) -> Finding {
      topology.listeners[index].unserved(reason, hosts: hosts)
    }

    /// Gateways on one workload share its ports. The oldest Gateway's listener determines each port's protocol.
    private func listeners(
      _ indices: [Int], port: UInt16, _ findings: inout [Finding], _ destination: HTTPRouteCompiler.GatewayDestination
    ) -> [GatewayListener] {
      guard let first = indices.first else { return [] }
      let isTLS: (Int) -> Bool = { ["HTTPS", "TLS"].contains(topology.listeners[$0].spec.protocol) }
      let kind = topology.listeners[first].spec.protocol
      let same = indices.filter { isTLS(first) ? isTLS($0) : topology.listeners[$0].spec.protocol == kind }
      for index in Set(indices).subtracting(same).sorted() {
        findings.append(conflict(index, "port \(port) speaks \(kind) for \(topology.listeners[first].gateway)"))
      }
      if kind == "HTTP" { return [httpListener(same, port: port, destination)] }
      if kind == "TCP" { return [listener(first, role: .tcp(connectionRoutes(of: [first], destination)))] }
      if kind == "UDP" {
        for index in same.dropFirst() {
          findings.append(conflict(index, "UDP port \(port) is one of \(topology.listeners[first].gateway)"))
        }
        return [listener(first, role: .udp(connectionRoutes(of: [first], destination)))]
      }
      return secureListeners(same, port: port, &findings, destination)
    }

    // MARK: HTTP

    private func httpListener(
      _ indices: [Int], port: UInt16, _ destination: HTTPRouteCompiler.GatewayDestination
    ) -> GatewayListener {
      var result = listener(indices[0], role: .http)
      let gateways = indices.map { topology.listeners[$0].gateway }.removingRepeats()
      (result.table, result.owners) = table(indices, of: gateways, port: port, destination)
      result.gateways = gateways.map(name)
      result.classes = gateways.map(className)
      result.podLabels = gateways.map(podLabels)
      result.plainHosts = indices.map { topology.listeners[$0].spec.hostname ?? "*" }
      return result
    }

    /// Virtual hosts of listeners that share a port. A host belongs to the listener that names it most specifically, and to no other.
    ///
    /// - Parameter gateways: the Gateways that the listeners belong to.
    /// - Returns: the table and, if there are several Gateways, each route's owner as an index into `gateways`, by virtual host.
    private func table(
      _ indices: [Int], of gateways: [ObjectKey] = [], port: UInt16, _ destination: HTTPRouteCompiler.GatewayDestination
    ) -> (RouteTable, owners: [[Int]]) {
      let listenersByHost = Dictionary(grouping: indices) { topology.listeners[$0].spec.hostname ?? "*" }
      let wildcardsOfListeners = listenersByHost.keys.filter { $0.hasPrefix("*") }.sorted(by: HostName.isMoreSpecific)
      var hosts = Set(listenersByHost.keys)
      for item in attachments(of: indices) { hosts.formUnion(item.hostnames) }
      var attachmentsByHost: [String: [Int]] = [:]
      for attachment in indices.filter({ topology.listeners[$0].isServed }).flatMap({ topology.listeners[$0].attachments }) {
        for name in topology.attachments[attachment].hostnames { attachmentsByHost[name, default: []].append(attachment) }
      }
      let wildcardsOfRoutes = attachmentsByHost.keys.filter { $0.hasPrefix("*") }
      var virtualHosts = VirtualHostTable()
      var ownersByHost: [[Int]] = []
      for host in hosts.sorted(by: HostName.isMoreSpecific) {
        let closestName: String? =
          listenersByHost[host] != nil ? host : wildcardsOfListeners.first { HostName.covers($0, host) }
        guard let closestName, let listenersOfHost = listenersByHost[closestName] else { continue }
        // The host gets those routes of its listeners that name it, or a wildcard above it.
        let names = [host] + wildcardsOfRoutes.filter { HostName.covers($0, host) }
        let covering = names.flatMap { attachmentsByHost[$0] ?? [] }.filter {
          listenersOfHost.contains(topology.attachments[$0].listener)
        }
        let candidates = candidates(among: covering, host)
        let writtenPort: UInt16 = listenersOfHost.first.map { topology.listeners[$0].spec.port } ?? port
        let routes = compiler.routes(candidates, port: writtenPort, destination)
        virtualHosts.add(name: "\(host):\(port)", domains: [host], content: Lazy(HostRoutes(routes)))
        if gateways.count > 1 { ownersByHost.append(routes.map { owner(of: $0, among: candidates, gateways) }) }
      }
      return (RouteTable(ports: [virtualHosts.portTable(port)], fallback: .notFound), ownersByHost)
    }

    private func owner(
      of route: SnapshotModel.Route, among candidates: [HTTPRouteCompiler.Candidate], _ gateways: [ObjectKey]
    ) -> Int {
      let written = candidates.first { RouteOrigin($0.route.key, rule: route.origin?.rule ?? 0) == route.origin }
      return written?.gateway.flatMap { gateways.firstIndex(of: $0) } ?? 0
    }

    private func attachments(of listeners: [Int]) -> [Topology.Attachment] {
      listeners.flatMap { topology.listeners[$0].attachments }.sorted().map { topology.attachments[$0] }
    }

    /// The routes of these attachments that take the host, in the order of age.
    private func candidates(among attachments: [Int], _ host: String) -> [HTTPRouteCompiler.Candidate] {
      var seen: Set<Int> = []
      return attachments.sorted().map { topology.attachments[$0] }.compactMap { item in
        let names = item.hostnames.filter { HostName.covers($0, host) }
        guard let best = names.min(by: HostName.isMoreSpecific), seen.insert(item.route).inserted else { return nil }
        return (topology.routes[item.route], best, topology.listeners[item.listener].gateway)
      }
    }

    // MARK: TLS and TCP

    private func secureListeners(
      _ indices: [Int], port: UInt16, _ findings: inout [Finding], _ destination: HTTPRouteCompiler.GatewayDestination
    ) -> [GatewayListener] {
      var claimed: Set<String> = []
      var result: [GatewayListener] = []
      for index in indices {
        let spec = topology.listeners[index].spec
        let host = spec.hostname ?? "*"
        guard claimed.insert(host).inserted else {
          findings.append(conflict(index, "an earlier listener of port \(port) has the host \(host)", hosts: [host]))
          continue
        }
        var one: GatewayListener
        if !topology.listeners[index].isServed {
          one = listener(index, role: .https(ServerTLS(sources: [.missing("the listener is not served")])))
        } else if spec.protocol == "HTTPS" {
          one = listener(index, role: .https(serverTLS(index)))
          one.table = table([index], port: port, destination).0
        } else if let tls = spec.tls, tls.isPassthrough {
          let isAuto =
            tls.isAutoPassthrough || topology.placements[topology.listeners[index].gateway]?.autoPassthroughPort == spec.port
          one = listener(index, role: isAuto ? .autoPassthrough([:]) : .passthrough(serverNames(index, destination)))
        } else {
          one = listener(index, role: .tls(serverTLS(index), connectionRoutes(of: [index], destination)))
        }
        one.serverNames = [ServerNamePattern(host)]
        result.append(one)
      }
      return result
    }

    private func serverTLS(_ index: Int) -> ServerTLS {
      let listener = topology.listeners[index]
      if listener.spec.tls?.isIstioMutual == true { return ServerTLS(sources: [.workload], clientCertificate: .required) }
      var tls = ServerTLS(
        sources: listener.certificates.map { secret in
          guard let chain = secret.certificateChain, let key = secret.privateKey else {
            return .missing("the Secret cannot be opened on this node")
          }
          return .material(certificate: chain, key: key)
        })
      if tls.sources.isEmpty { tls.sources = [.missing("the listener names no certificate")] }
      if let validation = listener.clientValidation {
        tls.clientCertificate = validation.allowsInsecureFallback ? .optional : .required
        tls.acceptsUnverified = validation.allowsInsecureFallback
        tls.authorities = .material(listener.clientAuthorities)
      }
      return tls
    }

    private func listener(_ index: Int, role: GatewayListener.Role) -> GatewayListener {
      let listener = topology.listeners[index]
      var result = GatewayListener(
        port: openedPort(index), gateways: [name(of: listener.gateway)], localWorkload: localWorkload,
        table: RouteTable(ports: [], fallback: .notFound))
      result.role = role
      result.classes = [className(of: listener.gateway)]
      result.podLabels = [podLabels(of: listener.gateway)]
      // Include the kind, because a ListenerSet may have the same name as a Gateway.
      let kind = listener.owner == listener.gateway ? "" : "\(listener.owner.kind.rawValue) "
      result.server = "\(kind)\(listener.owner.namespace)/\(listener.owner.name)/\(listener.spec.name)"
      return result
    }

    private func name(of gateway: ObjectKey) -> String { "\(gateway.namespace)/\(gateway.name)" }
    private func podLabels(of gateway: ObjectKey) -> [String: String] { topology.placements[gateway]?.podLabels ?? [:] }
    private func className(of gateway: ObjectKey) -> String { topology.placements[gateway]?.className ?? "" }

    /// The oldest route receives all of a listener's connections.
    private func connectionRoutes(of listeners: [Int], _ destination: HTTPRouteCompiler.GatewayDestination) -> [TCPRoute] {
      for item in attachments(of: listeners) {
        let gateway = topology.listeners[item.listener].gateway
        let routes = topology.connectionRoutes(topology.routes[item.route], at: .gateway) { destination($0, gateway) }
        if !routes.isEmpty { return routes }
      }
      return []
    }

    private func serverNames(_ index: Int, _ destination: HTTPRouteCompiler.GatewayDestination) -> [ServerNameRoute] {
      var result: [ServerNameRoute] = []
      for item in attachments(of: [index]) {
        let gateway = topology.listeners[index].gateway
        let rules = topology.connectionRoutes(topology.routes[item.route], at: .gateway) { destination($0, gateway) }
        guard let route = rules.first else { continue }
        result += item.hostnames.map { ServerNameRoute(pattern: ServerNamePattern($0), route: route) }
      }
      return TCPRouteCompiler.sorted(result)
    }
  }

  /// Compiles the mesh's HTTPRoutes and GRPCRoutes of a service for one client.
  struct MeshRouteCompiler {
    let topology: Topology
    let settings: MeshSettings
    let clientNamespace: String

    /// nil when no route is attached to the service's port. Routes of the client's own namespace come before those of the
    /// service's namespace; other namespaces' routes are for their own clients only (Gateway API, GAMMA).
    func routes(
      host: String, namespace: String, port: UInt16, _ destination: HTTPRouteCompiler.Destination
    ) -> [SnapshotModel.Route]? {
      let chosen = topology.attached(host: host, namespace: namespace, port: port, seenFrom: clientNamespace) {
        !$0.rules.isEmpty
      }
      if chosen.isEmpty { return nil }
      let compiler = HTTPRouteCompiler(topology, settings)
      return compiler.routes(chosen.map { ($0, "*", nil) }, port: port) { target, _ in destination(target) }
    }
  }
}
