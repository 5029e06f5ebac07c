import Primitives

/// The hosts that a change affects, so that a dry run can skip the objects of all other hosts.
package struct ChangedHosts {
  /// Names and wildcards.
  package let names: Set<String>
  private let changed: [MeshObject]
  private let index: ConfigurationIndex

  /// - Parameter changed: the objects before and after the change.
  package init(_ changed: [MeshObject], in index: ConfigurationIndex) {
    self.index = index
    self.changed = changed
    let keys = Set(changed.map(\.key))
    let users = keys.filter { $0.kind == .secret }.flatMap { index.users(of: .secret($0.name)) }
    let objects = changed.filter { $0.key.kind != .secret } + users.compactMap { index[$0]?.object }
    names = Set(objects.flatMap { Self.hosts(of: $0, index, besides: keys) })
  }

  /// Returns the hosts that an object can claim, release or protect, or `*` if it does not list them. A policy has the hosts of
  /// its targets.
  ///
  /// - Parameter countedKeys: objects whose hosts the caller counts anyway, so that they add none as targets.
  private static func hosts(of object: MeshObject, _ index: ConfigurationIndex, besides countedKeys: Set<ObjectKey> = [])
    -> [String]
  {
    let namespace = object.key.namespace
    let route = GatewayAPI.Topology.route(StoredObject(object, created: 0))?.common
    var names = route?.hostnames ?? []
    // The objects that a policy attaches to. Nil is a target that is no Gateway, which may affect any host.
    var targets: [ObjectKey?] = []
    switch object.spec {
    case .virtualService(let service): names = service.hosts.map { $0.lowercased() }
    // A ListenerSet may add any host to a Gateway.
    case .gateway, .kubernetesGateway:
      if !index.users(of: .object(object.key)).contains(where: { $0.kind == .listenerSet }) {
        names = Exposure.hosts(of: object)
      }
    case .securityPolicy(let policy):
      targets = policy.targets.map { ObjectKey(kind: $0.kind, namespace: namespace, name: $0.name) }
    default:
      targets = (object.policyTarget?.references ?? []).map {
        $0.kind == "Gateway" ? ObjectKey(kind: .kubernetesGateway, namespace: namespace, name: $0.name) : nil
      }
    }
    // A short name expands to a service's host, so treat it as possibly affecting any host.
    if targets.isEmpty {
      let hasShortName = names.contains { !$0.contains(".") }
      return names.isEmpty || hasShortName ? ["*"] : names
    }
    return targets.flatMap { key -> [String] in
      if let key, countedKeys.contains(key) { return [] }
      return key.flatMap { index[$0] }.map { hosts(of: $0.object, index) } ?? ["*"]
    }
  }

  /// Leaves out the routes, Gateways, policies and Secrets that are only for other hosts.
  package func narrowing(_ objects: [StoredObject]) -> [StoredObject] {
    if names.contains("*") { return objects }
    let wildcards = names.filter { $0.hasPrefix("*") }
    func isConcerned(_ host: String) -> Bool {
      names.contains(host) || (host.hasPrefix("*") ? names : wildcards).contains { HostName.overlap($0, host) }
    }
    var ports: Set<[String]> = []
    var gatewaysDecidingPorts: Set<ObjectKey> = []
    for stored in objects.filter({ $0.key.kind == .kubernetesGateway }).sorted(by: StoredObject.isOlder) {
      guard case .kubernetesGateway(let gateway) = stored.object.spec else { continue }
      // The oldest listener determines a port's protocol, so its Gateway is always kept.
      for listener in gateway.listeners {
        let portKey: [String] = ["\(listener.port)", listener.protocol] + gateway.askedAddresses
        if ports.insert(portKey).inserted { gatewaysDecidingPorts.insert(stored.key) }
      }
    }
    // A renewed certificate affects only the handshakes of Istio's servers, so the Istio Gateways of other hosts can be left out,
    // unless there are also Gateway API listeners.
    let isRenewal = changed.allSatisfy { $0.key.kind == .secret && !$0.key.name.hasSuffix("-cacert") }
    let keepsServers = !isRenewal || !gatewaysDecidingPorts.isEmpty
    // The partition moves the objects that are only for other hosts behind `split`.
    var all = objects
    let split = all.partition { stored in
      let isNeeded = gatewaysDecidingPorts.contains(stored.key) || (keepsServers && stored.key.kind == .gateway)
      return !isNeeded && !Self.hosts(of: stored.object, index).contains(where: isConcerned)
    }
    let kept = all[..<split]
    let secretsOfOtherHosts = Set(all[split...].flatMap(\.object.secretNames))
    let unusedSecrets = secretsOfOtherHosts.subtracting((kept.map(\.object) + changed).flatMap(\.secretNames))
    return kept.filter { $0.key.kind != .secret || !unusedSecrets.contains($0.key.name) }
  }
}
