import SnapshotModel

extension GatewayAPI {
  /// The resolved Gateway API objects: their listeners, their route attachments and the reasons for any rejections.
  package struct Topology: Sendable {
    /// A route's attachment to a listener.
    package struct Attachment: Sendable {
      package let route: Int
      package let listener: Int
      /// The intersection of the route's and the listener's host names. `*` matches every host.
      package let hostnames: [String]
    }

    /// A mesh route that is attached to a Service.
    package struct MeshAttachment: Sendable {
      package let route: Int
      /// nil: every port.
      package let port: UInt16?
    }

    /// A route's status for one of its parents.
    struct ParentStatus {
      let route: ObjectKey
      let reference: ObjectReference
      var accepted: Condition
      var resolved: Condition
    }

    package struct Route: Sendable {
      package let key: ObjectKey
      package let common: RouteParents
      /// HTTPRoute and GRPCRoute.
      package let rules: [HTTPRule]
      /// TLSRoute, TCPRoute and UDPRoute.
      package let connectionRules: [ConnectionRule]

      /// Its backends, and the services that its filters call.
      var references: [ObjectReference] {
        let backends = rules.flatMap(\.backends) + connectionRules.flatMap(\.backends)
        return backends.map(\.reference) + (rules.flatMap(\.filters) + backends.flatMap(\.filters)).compactMap(\.backend)
      }
    }

    package let references: ReferenceTable
    package let teams: Set<String>
    package private(set) var gateways: [(key: ObjectKey, gateway: Gateway)] = []
    package private(set) var placements: [ObjectKey: Placement] = [:]
    package private(set) var created: [ObjectKey: UInt64] = [:]
    /// The gateway VIPs, with those of the oldest Gateway first.
    package private(set) var gatewayVIPs: [GatewayVIP] = []
    /// A Gateway's own listeners, then those of its ListenerSets.
    package private(set) var listeners: [ServedListener] = []
    /// Oldest first, then by name.
    package private(set) var routes: [Route] = []
    package private(set) var attachments: [Attachment] = []
    /// The routes that are attached to services, by the service's host.
    package private(set) var meshAttachments: [String: [MeshAttachment]] = [:]
    private(set) var parents: [ParentStatus] = []
    /// The ListenerSets of the served Gateways.
    private(set) var listenerSets: [(key: ObjectKey, gateway: ObjectKey)] = []
    /// The Gateways and ListenerSets that are rejected for a reason other than their listeners.
    private(set) var refusals: [ObjectKey: Condition] = [:]
    /// Indices of listeners by the Gateway or ListenerSet that they are written in.
    private(set) var ownListeners: [ObjectKey: Range<Int>] = [:]
    /// The indices of the listeners, keyed by Gateway and port.
    private var listenersOnPort: [PortPlace: [Int]] = [:]
    private(set) var gatewayReferences: [ObjectKey: Condition] = [:]
    /// The client certificates that Gateways present to TLS backends.
    package private(set) var backendCertificates: [ObjectKey: BackendCertificate] = [:]
    /// The hosts whose ports the routes depend on, whether or not such services exist.
    package private(set) var namedHosts: Set<String> = []
    package private(set) var policies: [BackendPolicy] = []
    /// The `Accepted` condition of each of this mesh's GatewayClasses.
    private(set) var classes: [ObjectKey: Condition] = [:]

    private struct PortPlace: Hashable {
      let gateway: ObjectKey
      let port: UInt16
      let isUDP: Bool

      init(of listener: ServedListener) {
        gateway = listener.gateway
        port = listener.spec.port
        isUDP = listener.spec.isUDP
      }
    }

    /// - Parameter objects: oldest first.
    package init(objects: [StoredObject], services: ChunkedArray<Service>, domain: String, teams: Set<String> = []) {
      self.teams = teams
      references = ReferenceTable(objects: objects, services: services, domain: domain, teams: teams)
      findGateways(objects)
      for (key, gateway) in gateways {
        refusals[key] = refusal(of: gateway, key)
        add(gateway.listeners, owner: key, gateway: (key, gateway))
        backendCertificates[key] = BackendCertificate(gateway, key, references)
        gatewayReferences[key] = backendCertificates[key]?.resolved
      }
      for stored in objects {
        if case .listenerSet(let set) = stored.object.spec { add(set, stored.key) }
      }
      routes = objects.compactMap(Self.route)
      for index in routes.indices { attach(index) }
      policies = BackendPolicy.resolve(objects, references)
    }

    // MARK: Gateways and listeners

    /// Finds the classes that this mesh serves, and then their Gateways, with the placement and the VIPs of each.
    private mutating func findGateways(_ objects: [StoredObject]) {
      let adopted = AdoptedClasses(among: objects).names
      var names = adopted.union([GatewayAPI.className])
      for stored in objects {
        guard case .gatewayClass(let item) = stored.object.spec else { continue }
        if item.controllerName == GatewayAPI.controllerName {
          names.insert(stored.key.name)
          classes[stored.key] = item.parameters.flatMap { references.problem(ofParameters: $0, from: "") } ?? .accepted
        } else if adopted.contains(stored.key.name) {
          // A class taken over from another controller has parameters meant for that controller, so ignore them.
          classes[stored.key] = .accepted
        } else {
          names.remove(stored.key.name)
        }
      }
      let pools = AddressPools(among: objects, teams: teams)
      let named = objects.filter {
        [.gatewayClass, .configMap, .service, .namespace, .kubernetesGateway].contains($0.key.kind)
      }
      let byKey = Dictionary(named.map { ($0.key, $0.object) }) { first, _ in first }
      func find(_ key: ObjectKey) -> MeshObject? { byKey[key] }
      for stored in objects {
        guard case .kubernetesGateway(let gateway) = stored.object.spec, names.contains(gateway.className) else { continue }
        gateways.append((stored.key, gateway))
        var placement = Placement(gateway, stored.key, of: stored.object, among: find)
        placement.isOfTeam = teams.contains(stored.key.namespace)
        placement.vips = pools.vips(of: placement, among: find)
        placements[stored.key] = placement
        created[stored.key] = stored.created
      }
      gatewayVIPs = pools.addresses(of: gateways.compactMap { placements[$0.key] }, among: find)
    }

    /// Returns the condition that rejects a Gateway for a reason other than its listeners, if any.
    private func refusal(of gateway: Gateway, _ key: ObjectKey) -> Condition? {
      let name = ObjectKey(kind: .gatewayClass, namespace: "", name: gateway.className)
      if let accepted = classes[name], !accepted.isTrue {
        return Condition("Accepted", false, accepted.reason, "its GatewayClass is not accepted: \(accepted.message)")
      }
      if let problem = gateway.parameters.flatMap({ references.problem(ofParameters: $0, from: key.namespace) }) {
        return problem
      }
      return gateway.addresses.first { !$0.isSupported }.map { other in
        Condition("Accepted", false, "UnsupportedAddress", "addresses of type \(other.type) are not known here")
      }
    }

    /// Returns the `Accepted` condition of a Gateway or ListenerSet.
    func acceptance(of owner: ObjectKey) -> Condition {
      if let refusal = refusals[owner] { return refusal }
      let own = listeners(of: owner)
      // A ListenerSet is nothing but its listeners, so one of them has to be usable.
      let isUnusable = owner.kind == .listenerSet && !own.contains { $0.accepted.isTrue && $0.resolved.isTrue }
      let refused = own.filter { isUnusable || !$0.accepted.isTrue }
      if refused.isEmpty { return .accepted }
      return .listenersNotValid(refused.map(\.spec.name), of: own.count)
    }

    /// The listeners that this Gateway or ListenerSet itself defines.
    package func listeners(of owner: ObjectKey) -> [ServedListener] { ownListeners[owner].map { Array(listeners[$0]) } ?? [] }

    private mutating func add(_ set: ListenerSet, _ key: ObjectKey) {
      let namespace = set.parent.namespace ?? key.namespace
      guard set.parent.group == GatewayAPI.group, set.parent.kind == "Gateway",
        let parent = gateways.first(where: { $0.key.namespace == namespace && $0.key.name == set.parent.name })
      else { return }
      listenerSets.append((key, parent.key))
      let isOfOtherTeam = teams.contains(key.namespace) && key.namespace != namespace
      if isOfOtherTeam || !references.isSelected(key.namespace, by: parent.gateway.allowedListeners, own: namespace) {
        refusals[key] = Condition("Accepted", false, "NotAllowed", "the Gateway does not allow this ListenerSet")
      } else if !acceptance(of: parent.key).isTrue {
        refusals[key] = Condition("Accepted", false, "ParentNotAccepted", "the Gateway itself is not accepted")
      } else {
        add(set.listeners, owner: key, gateway: parent)
      }
    }

    private mutating func add(_ written: [Listener], owner: ObjectKey, gateway: (key: ObjectKey, gateway: Gateway)) {
      let own = listeners.count..<(listeners.count + written.count)
      for spec in written { add(spec, owner: owner, gateway: gateway) }
      ownListeners[owner] = own
      for index in own {
        listenersOnPort[PortPlace(of: listeners[index]), default: []].append(index)
      }
      // Listeners of earlier objects win the port.
      reject(own, conflictingWith: 0..<own.lowerBound)
      // If the remaining listeners of this object conflict with each other, none wins.
      reject(own, conflictingWith: own)
    }

    /// Rejects each candidate that conflicts with a rival. Both ranges are indices into `listeners`.
    private mutating func reject(_ candidates: Range<Int>, conflictingWith rivals: Range<Int>) {
      // A rejected listener no longer competes, so find all conflicts before rejecting any.
      let conflicts = candidates.compactMap { index in conflict(of: index, with: rivals).map { (index, $0) } }
      for (index, conflict) in conflicts {
        listeners[index].conflicted = conflict
        listeners[index].accepted = Condition("Accepted", false, conflict.reason, conflict.message)
        if conflict == Self.mixedTermination { listeners[index].supportedKinds = [] }
      }
    }

    /// Appends one listener, with its route kinds, its certificates and the CAs for its clients resolved.
    private mutating func add(_ spec: Listener, owner: ObjectKey, gateway: (key: ObjectKey, gateway: Gateway)) {
      var listener = ServedListener(owner: owner, gateway: gateway.key, spec: spec)
      listener.isGatewayAccepted = refusals[gateway.key] == nil
      let known = Self.kinds(ofProtocol: spec.protocol, tls: spec.tls)
      if known.isEmpty {
        listener.accepted = Condition(
          "Accepted", false, "UnsupportedProtocol", "the protocol \(spec.protocol) is not served")
      }
      listener.supportedKinds = known
      if !spec.allowedKinds.isEmpty {
        listener.supportedKinds = spec.allowedKinds.filter(known.contains)
        if listener.supportedKinds.count != spec.allowedKinds.count && !known.isEmpty {
          listener.resolved = Condition(
            "ResolvedRefs", false, "InvalidRouteKinds", "a \(spec.protocol) listener cannot take every kind that is allowed")
        }
      }
      if let tls = spec.tls, !tls.isPassthrough, !tls.isIstioMutual, ["HTTPS", "TLS"].contains(spec.protocol) {
        resolveCertificates(tls, &listener)
        let frontend = gateway.gateway.frontend
        var validation = spec.protocol == "HTTPS" ? frontend.ports[spec.port] ?? frontend.byDefault : nil
        if tls.isMutual {
          // Unless the Gateway names CAs, clients are verified with the `ca.crt` in the listener's first Secret.
          var firstSecret = Array(tls.certificates.prefix(1))
          for index in firstSecret.indices where firstSecret[index].namespace == nil {
            firstSecret[index].namespace = owner.namespace
          }
          validation = ClientValidation(authorities: validation?.authorities ?? firstSecret, allowsInsecureFallback: false)
        }
        if let validation { resolveClients(validation, &listener) }
      }
      listeners.append(listener)
    }

    private func resolveCertificates(_ tls: ListenerTLS, _ listener: inout ServedListener) {
      for reference in tls.certificates {
        do throws(ReferenceProblem) {
          listener.certificates.append(
            try references.certificate(reference, from: listener.owner.namespace, invalid: "InvalidCertificateRef"))
        } catch {
          listener.resolved = Condition("ResolvedRefs", false, error.reason, error.message)
        }
      }
    }

    private func resolveClients(_ validation: ClientValidation, _ listener: inout ServedListener) {
      listener.clientValidation = validation
      for reference in validation.authorities {
        do throws(ReferenceProblem) {
          listener.clientAuthorities += try references.authorities(
            reference, kind: "Gateway", from: listener.gateway.namespace)
        } catch {
          let reason = error.reason == "InvalidKind" ? "InvalidCACertificateKind" : error.reason
          listener.resolved = Condition("ResolvedRefs", false, reason, error.message)
        }
      }
      if listener.clientAuthorities.isEmpty {
        listener.accepted = Condition(
          "Accepted", false, "NoValidCACertificate", "there is no authority to verify clients with")
      }
    }

    package static func kinds(ofProtocol name: String, tls: ListenerTLS?) -> [RouteKind] {
      let names: [String]
      switch name {
      case "HTTP", "HTTPS": names = ["HTTPRoute", "GRPCRoute"]
      case "TLS": names = tls?.isPassthrough == true ? ["TLSRoute"] : ["TLSRoute", "TCPRoute"]
      case "TCP": names = ["TCPRoute"]
      case "UDP": names = ["UDPRoute"]
      default: names = []
      }
      return names.map { RouteKind(group: GatewayAPI.group, kind: $0) }
    }

    /// Why a listener cannot share its port with others of its Gateway (Gateway API, "Handling indistinct Listeners").
    private func conflict(of index: Int, with rivals: Range<Int>) -> Condition? {
      let own = listeners[index]
      func competesForPort(_ listener: ServedListener) -> Bool {
        !listener.conflicted.isTrue && listener.accepted.reason != "UnsupportedProtocol"
      }
      guard competesForPort(own) else { return nil }
      let place = PortPlace(of: own)
      func firstRival(where conflicts: (Listener) -> Bool) -> Listener? {
        let found = listenersOnPort[place]?.first {
          $0 != index && rivals.contains($0) && conflicts(listeners[$0].spec) && competesForPort(listeners[$0])
        }
        return found.map { listeners[$0].spec }
      }
      let transport = Self.transport(own.spec)
      if let other = firstRival(where: { Self.transport($0) != transport }) {
        return Condition(
          "Conflicted", true, "ProtocolConflict", "port \(own.spec.port) speaks \(other.protocol) for \(other.name)")
      }
      guard let other = firstRival(where: { $0.hostname == own.spec.hostname }) else { return nil }
      let areBothTLS: Bool = other.protocol == "TLS" && own.spec.protocol == "TLS"
      if areBothTLS, other.tls?.isPassthrough != own.spec.tls?.isPassthrough { return Self.mixedTermination }
      return Condition("Conflicted", true, "HostnameConflict", "the listener \(other.name) has this port and host")
    }

    /// The conflict between terminating and passthrough listeners. Such listeners support no route kinds.
    private static let mixedTermination = Condition(
      "Conflicted", true, "ProtocolConflict", "TLS for one port and host cannot be both terminated and passed through")

    package static func transport(_ listener: Listener) -> String {
      listener.protocol == "HTTPS" ? "TLS" : listener.protocol
    }

    // MARK: Routes

    static func route(_ stored: StoredObject) -> Route? {
      let key = stored.key
      switch stored.object.spec {
      case .httpRoute(let route):
        return Route(key: key, common: route.common, rules: route.rules, connectionRules: [])
      case .grpcRoute(let route):
        return Route(key: key, common: route.common, rules: route.rules, connectionRules: [])
      case .connectionRoute(let route):
        return Route(key: key, common: route.common, rules: [], connectionRules: route.rules)
      default: return nil
      }
    }

    private mutating func attach(_ index: Int) {
      let route = routes[index]
      namedHosts.formUnion(
        (route.references + route.common.parents).flatMap { references.hosts(of: $0, from: route.key.namespace) })
      for parent in route.common.parents {
        let isGateway = parent.group == GatewayAPI.group && (parent.kind == "Gateway" || parent.kind == "ListenerSet")
        let accepted = isGateway ? attach(index, toListenersOf: parent) : attach(index, toService: parent)
        guard let accepted else { continue }
        let resolved = resolution(of: route, at: isGateway ? .gateway : .mesh)
        parents.append(ParentStatus(route: route.key, reference: parent, accepted: accepted, resolved: resolved))
      }
    }

    /// Attaches a route to the parent's listeners that accept it, and returns its `Accepted` condition. Nil if this mesh does
    /// not serve the parent, which then gets no status.
    private mutating func attach(_ index: Int, toListenersOf parent: ObjectReference) -> Condition? {
      let route = routes[index]
      let namespace = parent.namespace ?? route.key.namespace
      let kind: ObjectKind = parent.kind == "Gateway" ? .kubernetesGateway : .listenerSet
      let owner = ObjectKey(kind: kind, namespace: namespace, name: parent.name)
      if kind == .listenerSet, refusals[owner] != nil {
        return Condition("Accepted", false, "NoMatchingParent", "the ListenerSet itself is not accepted")
      }
      guard let own = ownListeners[owner] else { return nil }
      let named = own.filter { candidate in
        (parent.sectionName.map { $0 == listeners[candidate].spec.name } ?? true)
          && (parent.port.map { $0 == listeners[candidate].spec.port } ?? true)
      }
      guard !named.isEmpty else {
        return Condition("Accepted", false, "NoMatchingParent", "no listener has this name and port")
      }
      let allowed = named.filter { allows(listeners[$0], route) }
      guard !allowed.isEmpty else {
        return Condition("Accepted", false, "NotAllowedByListeners", "no listener takes this kind from this namespace")
      }
      let shared = allowed.map { (listener: $0, hostnames: hostnames(of: route, at: listeners[$0])) }
        .filter { !$0.hostnames.isEmpty }
      guard !shared.isEmpty else {
        return Condition("Accepted", false, "NoMatchingListenerHostname", "no listener serves the route's hostnames")
      }
      for item in shared {
        listeners[item.listener].attachedRoutes.insert(route.key)
        listeners[item.listener].attachments.append(attachments.count)
        attachments.append(Attachment(route: index, listener: item.listener, hostnames: item.hostnames))
      }
      return .accepted
    }

    private func hostnames(of route: Route, at listener: ServedListener) -> [String] {
      guard teams.contains(route.key.namespace), listener.gateway.namespace != route.key.namespace else {
        return Self.shared(listener.spec.hostname, route.common.hostnames)
      }
      let all = listenersOnPort[PortPlace(of: listener)] ?? []
      return listener.spec.hostnames(forTeam: route, among: all.map { listeners[$0].spec })
    }

    private func allows(_ listener: ServedListener, _ route: Route) -> Bool {
      let namespace = route.key.namespace
      if teams.contains(namespace), listener.gateway.namespace != namespace {
        guard listener.spec.allowedNamespaces.names(namespace), route.callsOnlyServices else { return false }
      }
      return listener.supportedKinds.contains(RouteKind(group: GatewayAPI.group, kind: route.key.kind.documentKind))
        && references.isSelected(route.key.namespace, by: listener.spec.allowedNamespaces, own: listener.owner.namespace)
    }

    /// The intersection of the host names. A listener or route without host names matches all.
    package static func shared(_ listener: String?, _ route: [String]) -> [String] {
      guard let listener else { return route.isEmpty ? ["*"] : route }
      if route.isEmpty { return [listener] }
      return route.compactMap { HostName.narrower($0, listener) }
    }

    /// Attaches a mesh route to the parent's hosts, and returns its `Accepted` condition. Nil if the parent is no service.
    private mutating func attach(_ index: Int, toService parent: ObjectReference) -> Condition? {
      let isMesh = (parent.group.isEmpty && parent.kind == "Service") || parent.kind == "ServiceEntry"
      guard isMesh else { return nil }
      let route = routes[index]
      guard route.key.kind != .udpRoute else {
        return Condition("Accepted", false, "UnsupportedValue", "the mesh carries UDP only from gateways: name a Gateway")
      }
      guard let hosts = references.meshHosts(parent, from: route.key.namespace) else {
        return Condition("Accepted", false, "NoMatchingParent", "\(parent.kind) \(parent.name) is not found")
      }
      let ports = hosts.flatMap { references.knownPorts(of: $0, from: route.key.namespace) ?? [] }
      if let port = parent.port, !ports.contains(port) {
        return Condition("Accepted", false, "NoMatchingParent", "\(parent.kind) \(parent.name) has no port \(port)")
      }
      for host in hosts { meshAttachments[host, default: []].append(MeshAttachment(route: index, port: parent.port)) }
      return .accepted
    }

    /// Returns the route's `ResolvedRefs` condition, which reports its first unresolved reference.
    private func resolution(of route: Route, at parent: ReferenceTable.Parent) -> Condition {
      for reference in route.references {
        do throws(ReferenceProblem) {
          _ = try references.backend(reference, of: route.key, at: parent)
        } catch {
          return Condition("ResolvedRefs", false, error.reason, error.message)
        }
      }
      return .resolved
    }
  }
}

extension GatewayAPI.Filter {
  /// The backend that this filter itself calls, if any.
  fileprivate var backend: GatewayAPI.ObjectReference? {
    switch self {
    case .mirror(let mirror): mirror.backend
    case .externalAuth(let authorizer): authorizer.backend
    case .requestHeaders, .responseHeaders, .redirect, .rewrite, .cors, .unsupported: nil
    }
  }
}
