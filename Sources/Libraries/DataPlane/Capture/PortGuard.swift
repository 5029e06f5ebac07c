import Glibc
import Networking
import Primitives

/// Says who may reach the ports of a workload in the host's network around the node, however the workload was started.
///
/// At a restricted port, that is only root and the application itself. Every other connection passes through the node, and is
/// refused while no node serves the workload.
public struct PortGuard: Hashable, Sendable, Codable {
  public internal(set) var declared: [UInt16]
  /// Where the application listens at its declared ports. A listener at all addresses counts too.
  var addresses: [IPAddress]
  /// The application's users.
  let users: [uid_t]
  private let restriction: Restriction
  private let strictPorts: PortSet
  /// Nil for a workload whose own calls are not captured.
  public let capture: HostCaptureSettings?
  /// False for an attached unit that has stopped.
  public var isServed: Bool = true
  /// The present id of the workload's control group. nftables refuses a rule that names a group which does not exist.
  var groupID: UInt64?

  private enum CodingKeys: CodingKey { case declared, addresses, users, restriction, strictPorts, capture }

  /// Nil if there is nothing to guard.
  public init?(
    _ ports: [UInt16], at address: IPAddress?, users: Set<uid_t>, _ restriction: Restriction, strictPorts: PortSet = .empty,
    capture: HostCaptureSettings?
  ) {
    let failsClosed: Bool = capture?.failsClosed == true
    let excluded: [UInt16] = capture?.exclusions.inboundPorts ?? []
    declared = Set(ports).filter { (failsClosed || restriction.ports.contains($0)) && !excluded.contains($0) }.sorted()
    addresses = [address].compactMap(\.self).filter { !$0.isUnspecified }
    self.users = users.sorted()
    self.restriction = restriction
    self.strictPorts = strictPorts
    self.capture = capture
    guard guardsInbound || closesOutbound else { return nil }
  }

  /// Whether the node has to take connections in the application's place.
  public var guardsInbound: Bool { !declared.isEmpty || (capture?.guardedGroup != nil && !restriction.ports.isEmpty) }
  public var refusesPlainText: Bool { isServed && !strictPorts.isEmpty }
  /// Whether the workload's calls are refused while no node runs.
  var closesOutbound: Bool { capture.map { $0.failsClosed || restriction.isRegistryOnly } ?? false }
  var exclusions: Exclusions { capture?.exclusions ?? .none }

  /// Selects the workload's processes; nil if no rule can.
  var selector: ProcessSelector? { capture?.selector.controlGroup != nil && groupID == nil ? nil : capture?.selector }

  /// The connections that pass through the node, unless the workload's capture takes them anyway.
  var remote: [InboundScope] { scopes(at: restriction.ports, isLocal: false) }
  /// The connections of other hosts that need mutual TLS.
  var strict: [InboundScope] { isServed ? scopes(at: strictPorts, isLocal: false) : [] }

  /// The connections of this host's programs that pass through the node.
  var local: [InboundScope] {
    let own: [CallerTag] = [.privileged] + users.map(CallerTag.user) + [groupID.map(CallerTag.group)].compactMap(\.self)
    return scopes(at: restriction.ports, isLocal: true).map { $0.ofLocalCallers(besides: own) }
  }

  /// The connections that are refused unless the node has taken them.
  var closed: [InboundScope] { (capture?.failsClosed == true ? scopes(at: .all, isLocal: false) : remote) + local }

  private func scopes(at ports: PortSet, isLocal: Bool) -> [InboundScope] {
    let group: ControlGroup? = groupID == nil ? nil : capture?.guardedGroup
    // Such a capture takes the calls of other hosts at every address.
    let isEverywhere: Bool = !isLocal && capture.map { $0.address == nil && !$0.inboundPorts.isEmpty } == true
    return InboundScope.all(
      of: capture?.selector.controlGroup, group.flatMap { InboundScope(listenersOf: $0, at: ports, exclusions) },
      declared: declared.filter(ports.contains), at: isEverywhere ? nil : addresses, exclusions)
  }

  /// The guard for the host as it is now.
  public var located: PortGuard {
    var located: PortGuard = self
    located.groupID = capture?.selector.controlGroup?.id
    return located
  }

  /// The application's other addresses. Some programs, such as PostgreSQL, listen at a list of them.
  ///
  /// - Parameter taken: where other workloads and the node itself listen.
  public func furtherAddresses(among listeners: [ListenerTable.Entry], besides taken: Set<SocketAddress>) -> Set<IPAddress> {
    guard capture?.guardedGroup == nil else { return [] }
    let atPorts = listeners.filter { declared.contains($0.port) && !$0.address.isUnspecified }
    let known = atPorts.filter { addresses.contains($0.address) }
    let further = atPorts.filter { listener in
      !taken.contains(.ip(listener.address, port: listener.port))
        && known.contains(where: listener.isOfSameProgram)
    }
    return Set(further.map(\.address)).subtracting(addresses)
  }

  public func covering(_ further: Set<IPAddress>) -> PortGuard {
    var wider: PortGuard = self
    wider.addresses += further.subtracting(addresses).sorted { "\($0)" < "\($1)" }
    return wider
  }
}

extension [PortGuard] {
  /// Joins the guards that differ only in their ports, so that the rules do not grow with the number of such workloads.
  var merged: [PortGuard] {
    var positions: [PortGuard: Int] = [:]
    var result: [PortGuard] = []
    for one in self {
      var shape: PortGuard = one
      shape.declared = []
      if let position = positions[shape] {
        result[position].declared = Set(result[position].declared + one.declared).sorted()
      } else {
        positions[shape] = result.count
        result.append(one)
      }
    }
    return result
  }
}
