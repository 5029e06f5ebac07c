import Networking
import Primitives
import SnapshotModel
import Telemetry

/// A port of a workload on this node.
struct InboundTarget: Sendable, Hashable {
  /// Index into `MeshSnapshot.localWorkloads`.
  var localWorkload: Int
  var port: UInt16
  /// The service that targets this port, as an index into `MeshSnapshot.services`; nil if there is none.
  var service: Int?
  /// How the application is called.
  var `protocol`: PortProtocol
  /// The port's declared protocol for TCP connections; `auto` if it must be detected from the first bytes.
  var declared: PortProtocol
  /// The key that identifies the application in the connection pool.
  var endpoint: UInt64
  /// The index of the `MeshSnapshot.inbound` cluster with the port's address and limits; nil uses the registration.
  var cluster: Int?
  /// The workload registered after the call began, so the indices refer to the worker's latest state.
  var isNew = false
  /// Several services share the port, and the call does not identify one of them unambiguously.
  var isAmbiguous = false
  /// The services that target this port declare different HTTP versions, so the called service decides which is used.
  var hasSeveralVersions: Bool = false
  /// The workload has the label of `LegacyHTTP`.
  var isLegacyHTTP = false
  /// The workload was not registered with this port, so the kernel has to say whether it is the one that listens there.
  var isUndeclared: Bool = false

  /// The workload's side of a call, for metrics.
  ///
  /// - Parameters:
  ///   - source: the calling workload, as an index into the snapshot of `state`.
  ///   - state: the serving state with which the call began.
  func hop(from source: WorkloadIndex?, _ caller: DownstreamConnectionInfo?, in state: ServingState) -> Hop {
    Hop(
      reporter: .destination, localWorkload: isNew ? nil : localWorkload, isSecure: caller?.peer != nil || source != nil,
      source: source,
      sourcePrincipal: caller?.peer?.identity,
      destination: isNew ? nil : state.snapshot.localWorkloads[localWorkload].workload, service: service)
  }
}

/// The ports of this node's workloads, indexed by every name or address that a call can use for them.
struct InboundTargets: Sendable {
  /// By index into the snapshot's `localWorkloads`.
  private(set) var byWorkload: [[InboundTarget]] = []
  /// A hash of each workload's name, by the same index.
  private var nameHashes: [UInt64] = []
  private var byAddress: [SocketAddress: InboundTarget] = [:]
  /// Targets by port, for applications registered with a host address. Loopback is excluded, as its addresses may act as separate
  /// hosts.
  private(set) var byPort: [UInt16: InboundTarget] = [:]
  var isEmpty: Bool { byAddress.isEmpty }
  /// The template target for each workload's guarded undeclared ports, by server name and by workload index.
  private var othersByName: [[UInt8]: InboundTarget] = [:]
  private var othersByWorkload: [Int: InboundTarget] = [:]
  /// The indices of the workloads with guarded undeclared ports, by registered address.
  private var othersByAddress: [IPAddress: Int] = [:]
  private var byName: ByteTable<InboundTarget> = ByteTable([])
  /// The UDP ports, by their dedicated SNI names.
  private(set) var udp: [[UInt8]: InboundTarget] = [:]
  /// Maps each SNI name on the mesh port to the index of its local workload.
  private(set) var names: [(key: [UInt8], value: Int)] = []

  /// Makes a target of each port of each local workload, and indexes it by workload, by SNI name and by address.
  init(_ snapshot: MeshSnapshot) {
    var named: [(key: [UInt8], value: InboundTarget)] = []
    for (index, workload) in snapshot.localWorkloads.enumerated() {
      byWorkload.append([])
      nameHashes.append(0)
      guard snapshot.workloads.indices.contains(workload.workload) else { continue }
      let facts = snapshot.workloads[workload.workload]
      nameHashes[index] = UpstreamKey.endpoint(facts.key, 0)
      if let kind = OtherPorts(labels: facts.labels) { addOtherPorts(kind, of: workload, facts, at: index) }
      for (position, port) in workload.ports.enumerated() {
        let declared = workload.declaration(ofPort: position, behind: snapshot.services)
        var target = InboundTarget(
          localWorkload: index, port: port.port,
          service: workload.services.indices.contains(position) ? workload.services[position] : nil,
          protocol: declared.isHTTP2 ? declared : port.protocol, declared: declared,
          endpoint: poolKey(workload.address, port.port, ofLocal: index),
          cluster: workload.inbound.indices.contains(position) ? workload.inbound[position] : nil)
        let place = target.cluster.flatMap { snapshot.inbound[$0].endpoints.first }
        // When a Sidecar leads the port elsewhere, the connections to the former place must not be reused.
        if let place, place.address != workload.address || place.port != port.port {
          target.endpoint = target.endpoint &* 31 &+ UpstreamKey.endpoint(place.address, place.port)
        }
        target.isAmbiguous = workload.sharedPorts[port.port] != nil
        target.hasSeveralVersions = workload.versions[port.port] != nil
        target.isLegacyHTTP = LegacyHTTP.isSet(in: facts.labels)
        byWorkload[index].append(target)
        named.append((Self.serverName(port.port, facts), target))
        if let services = workload.udpServices[port.port] {
          var datagrams = target.overUDP
          datagrams.service = services.first
          datagrams.isAmbiguous = services.count > 1
          udp[Array(Endpoint.MeshRoute.udpPrefix.utf8) + Self.serverName(port.port, facts)] = datagrams
        }
        // The application is found at its registered address, and at the one to which a Sidecar leads the port.
        for (address, port) in [(workload.address, port.port), (place?.address ?? "", place?.port ?? 0)] {
          guard let place = SocketAddress(endpoint: address, port: port) else { continue }
          byAddress[Self.normal(place)] = target
          if let ip = place.ip, !ip.isLoopback { byPort[port] = target }
        }
      }
    }
    byName = ByteTable(named)
    let datagrams = udp.sorted { $0.key.lexicographicallyPrecedes($1.key) }
    let others = othersByName.sorted { $0.key.lexicographicallyPrecedes($1.key) }
    names = (named + datagrams + others).map { ($0.key, $0.value.localWorkload) }
  }

  private mutating func addOtherPorts(
    _ kind: OtherPorts, of workload: LocalWorkload, _ facts: WorkloadFacts, at index: Int
  ) {
    // Units share an address, so the pool key includes the workload: one must not reuse a connection made to another.
    var target = InboundTarget(
      localWorkload: index, port: OtherPorts.number, service: workload.ownService, protocol: .auto,
      declared: OtherPorts.declaration(in: facts.labels),
      endpoint: UpstreamKey.endpoint("\(facts.key) \(workload.address)", OtherPorts.number))
    target.isAmbiguous = true
    target.isLegacyHTTP = LegacyHTTP.isSet(in: facts.labels)
    target.isUndeclared = true
    othersByWorkload[index] = target
    if let address = IPAddress(workload.address) { othersByAddress[address] = index }
    if kind != .guarded { othersByName[Self.serverName(OtherPorts.number, facts)] = target }
  }

  /// The target for an undeclared port; nil unless the node captures the workload's undeclared ports.
  func otherPort(_ port: UInt16, ofLocal index: Int) -> InboundTarget? {
    guard var target = othersByWorkload[index] else { return nil }
    target.port = port
    target.endpoint &+= UInt64(port)
    return target
  }

  /// - Parameter network: the address that stands for a container's network.
  func otherPort(_ port: UInt16, inNetwork network: IPAddress) -> InboundTarget? {
    othersByAddress[network].flatMap { otherPort(port, ofLocal: $0) }
  }

  static func serverName(_ port: UInt16, _ facts: WorkloadFacts) -> [UInt8] {
    Array(Endpoint.MeshRoute.serverName(port: port, workload: facts.name, namespace: facts.namespace).utf8)
  }

  subscript(serverName: [UInt8]) -> InboundTarget? {
    if let declared = byName[serverName] { return declared }
    guard !othersByName.isEmpty, let (port, name) = OtherPorts.split(serverName: serverName) else { return nil }
    return othersByName[name].flatMap { otherPort(port, ofLocal: $0.localWorkload) }
  }

  /// The target whose application listens at this address.
  func at(_ address: SocketAddress) -> InboundTarget? {
    byAddress.isEmpty ? nil : byAddress[Self.normal(address)]
  }

  /// Whether every application address here is also an application address in `other`.
  func isWithin(_ other: InboundTargets) -> Bool { byAddress.keys.allSatisfy { other.byAddress[$0] != nil } }

  private static func normal(_ address: SocketAddress) -> SocketAddress {
    guard case .ip(let ip, let port) = address else { return address }
    return .ip(ip.unmapped, port: port)
  }

  /// Two workloads may name one address. A connection that was checked for one of them must not serve the other.
  func poolKey(_ address: String, _ port: UInt16, ofLocal index: Int) -> UInt64 {
    UpstreamKey.endpoint(address, port) ^ nameHashes[index]
  }

  func isLegacyHTTP(ofLocal index: Int) -> Bool { byWorkload[index].first?.isLegacyHTTP ?? false }

  /// Returns the target for a workload's port, even if the workload did not declare that port.
  func port(_ port: UInt16, ofLocal index: Int, at address: String) -> InboundTarget {
    for target in byWorkload[index] where target.port == port { return target }
    return otherPort(port, ofLocal: index)
      ?? InboundTarget(
        localWorkload: index, port: port, service: nil, protocol: .auto, declared: .auto,
        endpoint: poolKey(address, port, ofLocal: index), isLegacyHTTP: isLegacyHTTP(ofLocal: index))
  }
}
