import Primitives
import SnapshotModel

extension GatewayAPI {
  /// `status` of the objects of this API, as a controller would write it. Computed from the configuration alone.
  public struct Status: Sendable {
    private let byKey: [ObjectKey: YAMLNode]
    /// The transition time of each condition. Pass it in when computing the next status.
    public let times: ConditionTimes

    /// Findings for listeners that some gateway does not serve because an Istio Gateway or an Ingress has taken their port.
    public let displacements: [Finding]
    /// Gateways and ListenerSets with a listener that no gateway serves, because another has its port or host.
    public let displaced: Set<ObjectKey>

    /// The API groups whose objects get a status.
    public static let groups: Set<String> = [GatewayAPI.group, ObjectKind.backendTrafficPolicy.group]

    /// The status of one object; nil when this mesh has nothing to say about it.
    public func status(of key: ObjectKey) -> YAMLNode? { byKey[key] }

    /// - Parameters:
    ///   - services: the mesh's services, as a snapshot lists them.
    ///   - address: where this mesh's gateways are reached.
    ///   - secondAddress: the gateways' address in the other IP family.
    ///   - fleet: the gateway workloads. If nil, one gateway at these addresses is assumed to serve every listener.
    ///   - times: the transition times of the previous status.
    ///   - seconds: the current time, in seconds since 1970.
    public init(
      objects: [StoredObject], services: ChunkedArray<Service>, domain: String, address: String, secondAddress: String? = nil,
      fleet: Fleet? = nil, teams: Set<String> = [],
      after times: ConditionTimes = ConditionTimes(), at seconds: Int64 = 0
    ) {
      let ordered = CompileBudget.fitting(objects, domain: domain).sorted(by: StoredObject.isOlder)
      let own = [address, secondAddress].compactMap(\.self)
      let topology = Topology(objects: ordered, services: services, domain: domain, teams: teams)
      var writer = StatusWriter(
        topology: topology, ownAddresses: own, usable: Set(fleet?.nodes.joined().flatMap(\.addresses) ?? own),
        occupancy: fleet.map { Occupancy(topology, $0, objects: ordered, domain: domain, teams: teams) },
        ownerships: fleet?.holdings,
        stamps: Dictionary(objects.map { ($0.key, $0.object.meta.stamp) }) { first, _ in first },
        clock: ConditionClock(before: times, seconds: seconds))
      // If an object gets a status from several of these, that of `logins` wins, and then that of `all`.
      var statuses: [ObjectKey: YAMLNode] = writer.all()
      let ofResponsePolicies = writer.status(of: ResponsePolicyAttachments(ordered))
      statuses.merge(ofResponsePolicies) { earlier, _ in earlier }
      let ofLogins = writer.logins(LoginAttachments(ordered, teams: teams))
      statuses.merge(ofLogins) { _, ofLogin in ofLogin }
      byKey = statuses
      self.times = writer.clock.times
      let losses: [Occupancy.Loss] = writer.occupancy?.displaced ?? []
      displacements = losses.map { topology.listeners[$0.seat.listener].unserved("port \($0.port) is a port of \($0.taker)") }
        .removingRepeats()
      displaced = Set((writer.occupancy?.excluded ?? []).map { topology.listeners[$0].owner })
    }
  }
}

/// Renders a topology as Gateway API status fields.
private struct StatusWriter {
  typealias Condition = GatewayAPI.Condition

  let topology: GatewayAPI.Topology
  let ownAddresses: [String]
  /// The addresses of all gateways.
  let usable: Set<String>
  let occupancy: GatewayAPI.Occupancy?
  let ownerships: [VIPOwnership]?
  let stamps: [ObjectKey: ObjectStamp]
  var clock: GatewayAPI.ConditionClock

  mutating func all() -> [ObjectKey: YAMLNode] {
    var result: [ObjectKey: YAMLNode] = [:]
    for (key, accepted) in topology.classes { result[key] = .map([("conditions", conditions([accepted], of: key))]) }
    for (key, spec) in topology.gateways { result[key] = gateway(key, spec) }
    for (key, _) in topology.listenerSets { result[key] = listenerSet(key) }
    for (key, parents) in Dictionary(grouping: topology.parents, by: \.route) {
      result[key] = .map([("parents", .list(parents.map { parent($0) }))])
    }
    for policy in topology.policies { result[policy.key] = self.policy(policy) }
    return result
  }

  private mutating func gateway(_ key: ObjectKey, _ spec: GatewayAPI.Gateway) -> YAMLNode {
    let accepted = topology.acceptance(of: key)
    let sets = topology.listenerSets.filter { $0.gateway == key && topology.acceptance(of: $0.key).isTrue }.map(\.key)
    let isServed = ([key] + sets).contains(where: isProgrammed)
    let asked = spec.askedAddresses
    let vips = topology.placements[key]?.vips ?? []
    let usable = usable.union(vips)
    let missing = asked.filter { !usable.contains($0) }
    let programmed =
      if !accepted.isTrue {
        Condition("Programmed", false, "Invalid", "the Gateway is not accepted")
      } else if !missing.isEmpty {
        Condition("Programmed", false, "AddressNotUsable", "no gateway has \(missing.joined(separator: ", "))")
      } else if let occupancy, occupancy.addresses[key] == nil {
        Condition("Programmed", false, "AddressNotAssigned", "no gateway serves it; see: mesh-node gateway list")
      } else if let displacement = displacement(of: key) {
        displacement
      } else if isServed, !vips.isEmpty, let ownerships {
        Condition.programmed(at: vips, ownerships)
      } else {
        isServed ? Condition.programmed : Condition("Programmed", false, "Invalid", "no listener is served")
      }
    var all = [acceptance(of: key), programmed]
    if let references = references(of: key) { all.append(references) }
    if spec.frontend.allowsInsecureFallback {
      all.append(
        Condition(
          "InsecureFrontendValidationMode", true, "ConfigurationChanged",
          "clients without a valid certificate are served, too (AllowInsecureFallback)"))
    }
    // A Gateway that requests no address has those of its gateways, or this node's if the gateways are unknown.
    let assigned: [String] = occupancy.map { $0.addresses[key] ?? [] } ?? ownAddresses
    let addresses = asked.isEmpty ? assigned : asked.filter(usable.contains)
    return .map([
      (
        "addresses",
        .list(addresses.map { YAMLNode.map([("type", .text(GatewayAPI.Address.ip)), ("value", .text($0))]) })
      ),
      ("attachedListenerSets", .number(sets.count)), ("conditions", conditions(all, of: key)),
      ("listeners", listeners(of: key)),
    ])
  }

  /// The `ResolvedRefs` condition, if the Gateway has references of its own or a listener has an unresolved one.
  private func references(of key: ObjectKey) -> Condition? {
    let own = topology.gatewayReferences[key]
    if let own, !own.isTrue { return own }
    let unresolved = topology.listeners(of: key).filter { !$0.resolved.isTrue }.map(\.spec.name)
    if unresolved.isEmpty { return own }
    return Condition("ResolvedRefs", false, "ListenersNotResolved", "of the listeners \(unresolved.joined(separator: ", "))")
  }

  private mutating func listenerSet(_ key: ObjectKey) -> YAMLNode {
    let accepted = topology.acceptance(of: key)
    let programmed =
      if !accepted.isTrue {
        Condition(
          "Programmed", false, accepted.reason == "ParentNotAccepted" ? "ParentNotProgrammed" : accepted.reason,
          accepted.message)
      } else if let displacement = displacement(of: key) {
        displacement
      } else if isProgrammed(key) {
        Condition.programmed
      } else {
        Condition("Programmed", false, "ListenersNotValid", "no listener is served")
      }
    return .map([("conditions", conditions([acceptance(of: key), programmed], of: key)), ("listeners", listeners(of: key))])
  }

  /// `Programmed` for a Gateway or ListenerSet that lost a port. Its other listeners might only redirect to that port.
  private func displacement(of owner: ObjectKey) -> Condition? {
    for index in topology.ownListeners[owner] ?? 0..<0 {
      guard let taker = occupancy?.taker(from: index) else { continue }
      let name = topology.listeners[index].spec.name
      return Condition("Programmed", false, "PortUnavailable", "\(taker) has the port of the listener \(name)")
    }
    return nil
  }

  private func acceptance(of owner: ObjectKey) -> Condition {
    let own = topology.acceptance(of: owner)
    guard own.isTrue, displacement(of: owner) != nil, let all = topology.ownListeners[owner] else { return own }
    let refused = all.filter { !accepted(listener: $0).isTrue }.map { topology.listeners[$0].spec.name }
    return .listenersNotValid(refused, of: all.count)
  }

  private func accepted(listener index: Int) -> Condition {
    guard let taker = occupancy?.taker(from: index) else { return topology.listeners[index].accepted }
    return Condition("Accepted", false, "PortUnavailable", "\(taker) has this port")
  }

  /// Whether some listener of a Gateway or ListenerSet is served.
  private func isProgrammed(_ owner: ObjectKey) -> Bool {
    topology.ownListeners[owner]?.contains { programmed(listener: $0).isTrue } ?? false
  }

  private func programmed(listener index: Int) -> Condition {
    let own = topology.listeners[index].programmed
    guard own.isTrue, let obstacle = occupancy?.obstacle(to: index) else { return own }
    return Condition("Programmed", false, "Pending", obstacle)
  }

  private mutating func listeners(of owner: ObjectKey) -> YAMLNode {
    .list(
      (topology.ownListeners[owner] ?? 0..<0).map { index in
        let listener = topology.listeners[index]
        let all = [accepted(listener: index), listener.conflicted, programmed(listener: index), listener.resolved]
        let kinds = listener.supportedKinds.map { YAMLNode.map([("group", .text($0.group)), ("kind", .text($0.kind))]) }
        return .map([
          ("attachedRoutes", .number(listener.attachedRoutes.count)),
          ("conditions", conditions(all, of: owner, at: listener.spec.name)), ("name", .text(listener.spec.name)),
          ("supportedKinds", .list(kinds)),
        ])
      })
  }

  private mutating func parent(_ parent: GatewayAPI.Topology.ParentStatus) -> YAMLNode {
    let reference = parent.reference
    let place =
      "\(reference.kind) \(reference.namespace ?? "")/\(reference.name)/\(reference.sectionName ?? "")/\(reference.port ?? 0)"
    return .map([
      ("conditions", conditions([parent.accepted, parent.resolved], of: parent.route, at: place)),
      ("controllerName", .text(GatewayAPI.controllerName)),
      ("parentRef", Self.reference(reference, own: parent.route.namespace)),
    ])
  }

  private static func reference(_ reference: GatewayAPI.ObjectReference, own: String) -> YAMLNode {
    var entries: [(String, YAMLNode)] = [
      ("group", .text(reference.group)), ("kind", .text(reference.kind)), ("name", .text(reference.name)),
      ("namespace", .text(reference.namespace ?? own)),
    ]
    if let port = reference.port { entries.append(("port", .number(Int(port)))) }
    if let section = reference.sectionName { entries.append(("sectionName", .text(section))) }
    return .map(entries)
  }

  mutating func logins(_ attachments: LoginAttachments) -> [ObjectKey: YAMLNode] {
    var result: [ObjectKey: YAMLNode] = [:]
    for (index, policy) in attachments.policies.enumerated() {
      result[policy.key] = status(ofPolicy: policy.key, at: attachments.conditions(of: index))
    }
    return result
  }

  /// Renders a BackendTLSPolicy's status, with one ancestor for each Gateway that routes to one of its targets.
  private mutating func policy(_ policy: GatewayAPI.BackendPolicy) -> YAMLNode {
    let targets = Set(policy.targets.map(\.service))
    var ancestors: Set<ObjectKey> = []
    for item in topology.attachments {
      let route = topology.routes[item.route]
      let backends = route.rules.flatMap(\.backends) + route.connectionRules.flatMap(\.backends)
      let leads = backends.contains {
        targets.contains("\($0.reference.name).\($0.reference.namespace ?? route.key.namespace)")
      }
      if leads { ancestors.insert(topology.listeners[item.listener].gateway) }
    }
    return status(ofPolicy: policy.key, at: ancestors.sorted().map { ($0, policy.accepted) }, adding: [policy.resolved])
  }

  /// One ancestor for each Gateway of a policy's targets, with the first problem that the policy has there.
  mutating func status(of attachments: ResponsePolicyAttachments) -> [ObjectKey: YAMLNode] {
    var result: [ObjectKey: YAMLNode] = [:]
    for (policy, ancestors) in attachments.ancestors {
      result[policy] = status(ofPolicy: policy, at: ancestors.sorted { $0.key < $1.key }.map { ($0.key, $0.value) })
    }
    return result
  }

  private mutating func status(
    ofPolicy policy: ObjectKey, at ancestors: [(ObjectKey, Condition)], adding others: [Condition] = []
  ) -> YAMLNode {
    let list: [YAMLNode] = ancestors.map { key, accepted in
      let ancestor = GatewayAPI.ObjectReference(group: key.kind.group, kind: key.kind.documentKind, name: key.name)
      return .map([
        ("ancestorRef", Self.reference(ancestor, own: key.namespace)),
        ("conditions", conditions([accepted] + others, of: policy, at: key.description)),
        ("controllerName", .text(GatewayAPI.controllerName)),
      ])
    }
    return .map([("ancestors", .list(list))])
  }

  /// - Parameter place: the part of the object's status that the conditions belong to, such as a listener's name.
  private mutating func conditions(_ conditions: [Condition], of key: ObjectKey, at place: String = "") -> YAMLNode {
    let stamp = stamps[key] ?? ObjectStamp()
    return .list(
      conditions.map { item in
        let since = clock.since(item, at: "\(key)/\(place)/\(item.type)", changed: stamp.changed)
        return .map([
          ("lastTransitionTime", .text(UTCTime.text(seconds: since))), ("message", .text(item.message)),
          ("observedGeneration", .number(stamp.generation)), ("reason", .text(item.reason)),
          ("status", .text(item.isTrue ? "True" : "False")), ("type", .text(item.type)),
        ])
      })
  }
}
