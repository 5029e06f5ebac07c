import Networking
import SnapshotModel

/// Tells a workload's sockets from the others of the host's network.
public struct SocketOwnership: Sendable {
  /// Whether a listening socket belongs to the workload and its port is not excluded from capture.
  let owns: @Sendable (ListenerTable.Entry) -> Bool
  /// Whether all the workload's listeners are in its cgroup, with no systemd socket unit outside it.
  let isComplete: Bool

  public init(isComplete: Bool = false, _ owns: @escaping @Sendable (ListenerTable.Entry) -> Bool) {
    self.isComplete = isComplete
    self.owns = owns
  }
}

/// Who listens at an undeclared port of a host.
public enum PortOwner: Codable, Sendable, Hashable {
  /// By `WorkloadFacts.key`.
  case workload(String)
  case otherProgram
  case nobody

  public var workload: String? { if case .workload(let key) = self { key } else { nil } }
}

/// Finds the sockets behind the undeclared ports of this node's workloads. It asks the kernel each time, so it knows a port from the
/// moment when that opens.
struct OtherPortListeners: Sendable {
  private struct Unit {
    let key: String
    let sockets: SocketOwnership
    /// The addresses at which the mesh calls the unit. A server on loopback or a bridge stays unreachable from other hosts.
    let addresses: [IPAddress]
  }

  /// The workloads in the host's network, by index into the snapshot's `localWorkloads`.
  private var units: [Int: Unit] = [:]

  /// - Parameter owners: by `namespace/name`.
  init(_ snapshot: MeshSnapshot, owners: [String: SocketOwnership]) {
    guard !owners.isEmpty else { return }
    for (index, local) in snapshot.localWorkloads.enumerated() where snapshot.workloads.indices.contains(local.workload) {
      let facts = snapshot.workloads[local.workload]
      guard let sockets = owners["\(facts.namespace)/\(facts.name)"] else { continue }
      let addresses = ([local.address] + facts.nodeAddresses + facts.floatingAddresses).compactMap { IPAddress($0) }
      units[index] = Unit(key: facts.key, sockets: sockets, addresses: addresses.filter { !$0.isLoopback })
    }
  }

  func owner(at address: SocketAddress) -> PortOwner {
    guard let ip = address.ip, let port = address.port else { return .nobody }
    let listeners = ListenerTable.listeners(at: ip, among: ListenerTable.ofThisHost.entries(port: port) ?? [])
    if listeners.isEmpty { return .nobody }
    return units.values.first { listeners.allSatisfy($0.sockets.owns) }.map { .workload($0.key) } ?? .otherProgram
  }

  /// Whether a program other than the workload listens on the workload's port number at this address.
  func isOfOtherServer(_ address: SocketAddress, thanLocal index: Int) -> Bool {
    guard let sockets = units[index]?.sockets, sockets.isComplete, let port = address.port else { return false }
    let bound = (ListenerTable.ofThisHost.entries(port: port) ?? []).filter {
      $0.address == address.ip && !$0.address.isLoopback && !$0.address.isUnspecified
    }
    return !bound.isEmpty && !bound.contains(where: sockets.owns)
  }

  /// The address at which the workload listens on this port; nil if there is none, so that no call reaches another program.
  func address(ofPort port: UInt16, of workload: LocalWorkload, at index: Int) -> String? {
    if let network = workload.containerNetwork { return network.application.isLoopback ? nil : workload.address }
    guard let unit = units[index], let open = ListenerTable.ofThisHost.entries(port: port) else { return nil }
    let own = unit.addresses.first { address in
      let listeners = ListenerTable.listeners(at: address, among: open)
      return !listeners.isEmpty && listeners.allSatisfy(unit.sockets.owns)
    }
    return own?.description
  }
}
