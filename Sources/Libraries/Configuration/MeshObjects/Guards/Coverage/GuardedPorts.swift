import Primitives
import SnapshotModel

/// A port whose traffic an access control selects.
struct GuardedPort: Hashable {
  enum Traffic: Hashable {
    case requests
    /// The protocol is detected from each connection's first bytes.
    case undeclared
    case connections
    case datagrams
  }

  /// The display name of the port's owner, such as `default/db` or `the Gateway default/door`.
  let owner: String
  /// The port number that policies match on.
  let number: UInt16
  /// The port number that callers use.
  let servicePort: UInt16
  let traffic: Traffic
  var isOfGateway: Bool = false

  var isOpaque: Bool { traffic == .connections || traffic == .datagrams }
  var words: String { "\(traffic == .datagrams ? "UDP" : "TCP") port \(number) of \(owner)" }
}

extension GuardedPort.Traffic {
  fileprivate init(_ spoken: PortProtocol) {
    self = if spoken == .auto { .undeclared } else if spoken.isHTTP { .requests } else { .connections }
  }

  fileprivate init(_ port: KubernetesService.Port) {
    let spoken: PortProtocol = ProtocolSelection.select(appProtocol: port.appProtocol, name: port.name, number: port.port)
    self = port.isUDP ? .datagrams : Self(spoken)
  }
}

/// Lists the ports of the workloads, Services and Gateways that an access control targets.
final class GuardedPorts {
  private typealias Workload = PolicyTargets.Workload
  private let targets: PolicyTargets
  private var byWorkload: [Workload: [GuardedPort]] = [:]

  init(_ targets: PolicyTargets) { self.targets = targets }

  /// Returns the ports that the target selects, sorted by owner and number.
  func selected(by target: PolicyTarget, in namespace: String) -> [GuardedPort] {
    let found: [GuardedPort] =
      target.references.isEmpty
      ? ports(selectedBy: target, in: namespace) : target.references.flatMap { ports(of: $0, in: namespace) }
    return found.removingRepeats().sorted {
      ($0.owner, $0.number, $0.servicePort, $0.words) < ($1.owner, $1.number, $1.servicePort, $1.words)
    }
  }

  private func ports(selectedBy target: PolicyTarget, in namespace: String) -> [GuardedPort] {
    let workloads: [Workload] = targets.workloads(seenFrom: namespace).filter { target.selects($0.labels) }
    var found: [GuardedPort] = workloads.flatMap { ports(of: $0) }
    if found.isEmpty {
      found = targets.services(expecting: target.matchLabels ?? [:], in: namespace).flatMap { ports(declaredBy: $0.object) }
    }
    for gateway in targets.gateways(selectedBy: target, of: namespace) {
      found += ports(ofGateway: gateway, onlyOf: targets.isGuest(namespace, at: gateway) ? namespace : nil)
    }
    return found + targets.placements(selectedBy: target, of: namespace).flatMap { ports(of: $0) }
  }

  private func ports(of reference: PolicyTarget.Reference, in namespace: String) -> [GuardedPort] {
    switch reference.kind {
    case "GatewayClass":
      guard namespace == targets.rootNamespace else { return [] }
      return targets.placements.filter { targets[$0.gateway]?.classKey?.name == reference.name }.flatMap { ports(of: $0) }
    case "Gateway":
      return targets.placements.filter { $0.gateway.namespace == namespace && $0.gateway.name == reference.name }.flatMap {
        ports(of: $0)
      }
    case "ServiceEntry":
      let key = ObjectKey(kind: .serviceEntry, namespace: namespace, name: reference.name)
      guard case .serviceEntry(let entry)? = targets[key]?.spec else { return [] }
      return entry.ports.map { port in
        let spoken: PortProtocol = ProtocolSelection.select(appProtocol: port.protocol, name: port.name, number: port.number)
        let traffic: GuardedPort.Traffic =
          if port.protocol == "UDP" { .datagrams } else if spoken.isDeclaredHTTP { .requests } else { .connections }
        return GuardedPort(owner: "the \(key)", number: port.number, servicePort: port.number, traffic: traffic)
      }
    default:
      let own: [Workload] = targets.workloads(seenFrom: namespace).filter { $0.namespace == namespace }
      guard let service = targets[ObjectKey(kind: .service, namespace: namespace, name: reference.name)] else {
        return own.filter { isRegistered($0, for: reference.name) }.flatMap { ports(of: $0) }
      }
      let found: [GuardedPort] = own.flatMap { ports(of: $0, behind: service) }
      return found.isEmpty ? ports(declaredBy: service) : found
    }
  }

  // MARK: Workloads

  private func ports(of workload: Workload) -> [GuardedPort] {
    if let known = byWorkload[workload] { return known }
    var found: [GuardedPort] = targets.services(in: workload.namespace).flatMap { ports(of: workload, behind: $0.object) }
    let described: Set<UInt16> = Set(found.filter { $0.traffic != .datagrams }.map(\.number))
    found += workload.ports.filter { !described.contains($0.port) }.map { port in
      // Registrations default to `http`, so that value does not count as a declared protocol.
      GuardedPort(
        owner: "\(workload.namespace)/\(workload.service)", number: port.port, servicePort: port.servicePort ?? port.port,
        traffic: GuardedPort.Traffic(port.protocol == .http ? .auto : port.protocol))
    }
    byWorkload[workload] = found
    return found
  }

  private func isRegistered(_ workload: Workload, for service: String) -> Bool {
    workload.service == service || workload.labels[FailoverLabels.key(ofService: service)] != nil
  }

  private func ports(of workload: Workload, behind object: MeshObject) -> [GuardedPort] {
    guard case .service(let service) = object.spec else { return [] }
    var isSelected: Bool { !service.selector.isEmpty && Labels.match(service.selector, workload.labels) }
    guard isRegistered(workload, for: object.key.name) || isSelected else { return [] }
    if workload.ports.isEmpty { return ports(declaredBy: object) }
    return service.ports.compactMap { port in
      guard let own = workload.port(behind: port, isOnlyOne: service.ports.count == 1) else { return nil }
      let traffic = GuardedPort.Traffic(port)
      return GuardedPort(
        owner: "\(object.key.namespace)/\(object.key.name)", number: own.port, servicePort: port.port,
        traffic: traffic == .undeclared && !own.protocol.isHTTP ? .connections : traffic)
    }
  }

  /// The ports that a Service declares, for use when its workloads are unknown.
  private func ports(declaredBy object: MeshObject) -> [GuardedPort] {
    guard case .service(let service) = object.spec else { return [] }
    return service.ports.map { port in
      let number: UInt16 = if case .int(let target)? = port.targetPort { UInt16(clamping: target) } else { port.port }
      return GuardedPort(
        owner: "\(object.key.namespace)/\(object.key.name)", number: number, servicePort: port.port,
        traffic: GuardedPort.Traffic(port))
    }
  }

  // MARK: Gateways

  /// - Parameter namespace: the only namespace whose Gateways count, or nil for all.
  private func ports(ofGateway workload: Workload, onlyOf namespace: String? = nil) -> [GuardedPort] {
    func counts(_ gateway: ObjectKey) -> Bool { namespace == nil || gateway.namespace == namespace }
    let scope = GatewayScope(targets[GatewayScope.key])
    let site: GatewaySite = workload.site(at: [])
    var found: [GuardedPort] = targets.placements.filter { counts($0.gateway) && serves(workload, $0) }.flatMap {
      ports(of: $0, at: workload)
    }
    for stored in targets.all(.gateway) where counts(stored.key) {
      guard case .gateway(let gateway) = stored.object.spec,
        scope.selects(gateway, stored.key, namespace: workload.namespace, labels: workload.labels),
        site.mayBeConfigured(from: stored.key.namespace, teams: targets.settings.teams)
      else { continue }
      found += gateway.servers.map { server in
        GuardedPort(
          owner: "the \(stored.key)",
          number: site.port(ofServer: server.port, behind: targets.services(in: workload.namespace)),
          servicePort: server.port, traffic: server.carriesRequests ? .requests : .connections, isOfGateway: true)
      }
    }
    return found
  }

  private func serves(_ workload: Workload, _ placement: GatewayAPI.Placement) -> Bool {
    let hasOwn: Bool = targets.settings.gateways.contains { placement.owns(namespace: $0.namespace, labels: $0.labels) }
    return placement.isServed(by: workload.site(at: placement.addresses), hasOwnGateways: hasOwn)
  }

  private func ports(of placement: GatewayAPI.Placement) -> [GuardedPort] {
    let serving: [Workload] = targets.settings.gateways.filter { serves($0, placement) }
    return serving.isEmpty ? ports(of: placement, at: nil) : serving.flatMap { ports(of: placement, at: $0) }
  }

  private func ports(of placement: GatewayAPI.Placement, at workload: Workload?) -> [GuardedPort] {
    let key: ObjectKey = placement.gateway
    guard case .kubernetesGateway(let gateway)? = targets[key]?.spec else { return [] }
    var listeners: [GatewayAPI.Listener] = gateway.listeners
    for stored in targets.all(.listenerSet) {
      guard case .listenerSet(let set) = stored.object.spec, set.parentKey(from: stored.key.namespace) == key else { continue }
      listeners += set.listeners
    }
    let site: GatewaySite? = workload?.site(at: [])
    return listeners.map { listener in
      let traffic: GuardedPort.Traffic =
        if listener.carriesRequests { .requests } else if listener.isUDP { .datagrams } else { .connections }
      return GuardedPort(
        owner: "the Gateway \(key.namespace)/\(key.name)",
        number: site.map { placement.port(listener.port, at: $0) } ?? listener.port,
        servicePort: listener.port, traffic: traffic, isOfGateway: true)
    }
  }
}

extension ReferenceRules.Settings.Workload {
  /// The workload port for a Service port, matched by registration, name or target port, or because each has only one.
  fileprivate func port(behind written: KubernetesService.Port, isOnlyOne: Bool) -> Port? {
    if let registered = ports.first(where: { $0.servicePort == written.port }) { return registered }
    if !written.name.isEmpty, let named = ports.first(where: { $0.name == written.name }) { return named }
    let target: IntOrString = written.targetPort ?? .int(Int(written.port))
    if let meant = ports.first(where: { target == .int(Int($0.port)) || target == .string($0.name) }) { return meant }
    return isOnlyOne && ports.count == 1 ? ports.first : nil
  }

  fileprivate func site(at hosts: [String]) -> GatewaySite {
    let targetPorts: [(UInt16, UInt16)] = ports.compactMap { port in port.servicePort.map { ($0, port.port) } }
    return GatewaySite(
      name: service, namespace: namespace, labels: labels, hosts: hosts,
      targetPorts: Dictionary(targetPorts) { first, _ in first })
  }
}

extension Gateway.Server {
  var carriesRequests: Bool {
    if self.protocol.isPlaintextHTTP { return true }
    return self.protocol == .https && tls?.mode != .passthrough && tls?.mode != .autoPassthrough
  }
}

extension GatewayAPI.Listener {
  var carriesRequests: Bool { self.protocol.hasPrefix("HTTP") }
}
