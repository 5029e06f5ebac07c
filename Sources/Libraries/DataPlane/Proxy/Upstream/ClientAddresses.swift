import Networking
import SnapshotModel

/// The source addresses from which this node calls its applications, where they are not the kernel's choice.
struct ClientAddresses: Sendable {
  /// For each of `localWorkloads`, the application's address if connections to it can preserve the client's source address.
  private var transparent: [(address: IPAddress, network: PrivateNetwork?)?] = []
  /// The host's address as each container sees it, by index into `localWorkloads`.
  private var hosts: [Int: IPAddress] = [:]
  /// Fixed source addresses for applications on loopback, so that they do not treat every caller as local.
  private var fixed: [SocketAddress: IPAddress] = [:]

  /// - Parameter captured: `namespace/name` of the workloads whose replies to other hosts' addresses are routed to this node.
  init(_ snapshot: MeshSnapshot, transparent captured: Set<String>) {
    transparent = Array(repeating: nil, count: snapshot.localWorkloads.count)
    for (index, local) in snapshot.localWorkloads.enumerated() where snapshot.workloads.indices.contains(local.workload) {
      let facts = snapshot.workloads[local.workload]
      guard let registered = IPAddress(local.address) else { continue }
      let network = PrivateNetworks.at(registered)
      let listening = network?.application ?? registered
      let choice = ClientAddress(labels: facts.labels)
      let isCaptured = network != nil || captured.contains("\(facts.namespace)/\(facts.name)")
      if choice != .local, isCaptured, !listening.isLoopback { transparent[index] = (listening, network) }
      if network?.container != nil, transparent[index] != nil {
        hosts[index] =
          (try? Socket.datagrams(to: .ip(listening, port: 1)).localAddress?.ip)
          ?? TransparentProxy.standIn(isV6: listening.isV6)
      }
      guard choice == .caller else { continue }
      let own = facts.nodeAddresses.compactMap { IPAddress($0) }
      // A Sidecar's `defaultEndpoint` may lead to loopback, too.
      let redirected = local.inbound.compactMap { $0.flatMap { snapshot.inbound[$0].endpoints.first } }
      let places =
        local.ports.map { SocketAddress.ip(registered, port: $0.port) }
        + redirected.compactMap { SocketAddress(endpoint: $0.address, port: $0.port) }
      for place in places {
        guard let address = place.ip == registered ? listening : place.ip, address.isLoopback else { continue }
        fixed[place] = own.first { $0.isV6 == address.isV6 } ?? own.first
      }
    }
  }

  /// The client address to use as the source towards `target`; nil if it cannot be preserved.
  func client(of caller: DownstreamConnectionInfo, at target: InboundTarget) -> IPAddress? {
    let isFromOutside = caller.port.isMeshInbound || caller.port.isCapturedInbound
    guard isFromOutside || caller.ownAddress != nil, !target.isNew, let server = transparent[target.localWorkload],
      let client = isFromOutside ? caller.address.ip?.unmapped : caller.ownAddress, !client.isLoopback
    else { return hosts.isEmpty || target.isNew || caller.port.isInContainer ? nil : hosts[target.localWorkload] }
    let standIn = TransparentProxy.standIn(isV6: server.address.isV6)
    guard let container = server.network?.container else {
      guard client.isV6 == server.address.isV6 else { return isFromOutside || caller.port.isInContainer ? standIn : nil }
      return isFromOutside || client != server.address ? client : nil
    }
    guard !isFromOutside, let own = caller.port.network.flatMap(PrivateNetworks.at)?.container else { return client }
    return own == container ? nil : own.address(seenBy: container, preferring: client) ?? standIn
  }

  func source(for application: SocketAddress) -> IPAddress? { fixed.isEmpty ? nil : fixed[application] }
}
