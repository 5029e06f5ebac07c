import Networking
import Primitives

/// Mesh calls arrive at the node's port, and so pass the host's firewall by. This decides which of a unit's ports stay private.
public struct PortFindings: Sendable {
  /// Stands for the ports that the unit may open later. A probe tries a port that nobody uses in its place.
  public static let laterPorts: UInt16 = 0
  /// The most ports recorded in labels: half of a workload's label limit.
  static let labelsMax: Int = 32

  /// The labels of the workload.
  public private(set) var labels: [String: String] = [:]
  public private(set) var notes: [String] = []

  /// Where to try each port that the mesh would make reachable, declared or not, and then the later ports.
  ///
  /// - Parameter address: where the node connects to the `declared` ports.
  public static func places(
    of listeners: [SocketAddress], declared: [UInt16], at address: IPAddress, nodeAddress: IPAddress
  ) -> [SocketAddress] {
    func ports(at address: IPAddress) -> Set<UInt16> {
      Set(listeners.filter { $0.ip?.isLoopback == false && $0.ip?.accepts(at: address) == true }.compactMap(\.port))
    }
    let own: IPAddress = address.isUnspecified ? nodeAddress : address
    let atNode: Set<UInt16> = ports(at: nodeAddress)
    let places: [SocketAddress] = atNode.union(ports(at: own)).union(declared).sorted().map {
      .ip(atNode.contains($0) ? nodeAddress : own, port: $0)
    }
    return places + [.ip(nodeAddress, port: laterPorts)]
  }

  /// - Parameters:
  ///   - isRunning: false for a stopped unit, whose undeclared ports nobody knows.
  ///   - probe: gives the exposure of each place, in their order.
  public init(of places: [SocketAddress], isRunning: Bool = true, probe: ([SocketAddress]) -> [PortExposure]) {
    let all: [(port: UInt16, exposure: PortExposure)] = zip(places.compactMap(\.port), probe(places)).map { ($0, $1) }
    let known = all.filter { $0.port != Self.laterPorts }
    let later: PortExposure? = all.first { $0.port == Self.laterPorts }?.exposure
    let unknown = known.filter { $0.exposure.verdict == .unknown }
    let closed = known.filter { $0.exposure.verdict == .closed } + unknown.filter { !$0.exposure.admitsContainers }
    let closedLabels: [(String, String)] = closed.map {
      ("\(PrivatePortLabel.prefix)\($0.port)", PrivatePortLabel.value(admitsContainers: $0.exposure.admitsContainers))
    }
    let open: [UInt16] = known.filter { $0.exposure.verdict == .open }.map(\.port)
    let openLabels: [(String, String)] = open.map { ("\(PrivatePortLabel.openPrefix)\($0)", "true") }
    // What is unknown never counts as open. Later ports do only for a running unit, behind a firewall that passes unused ports.
    let keepsOthersPrivate: Bool =
      !isRunning || later.map { $0.verdict != .open } == true || !unknown.isEmpty || closed.count > Self.labelsMax
    let recorded: [(String, String)] = keepsOthersPrivate ? openLabels + closedLabels : closedLabels + openLabels
    labels = Dictionary(recorded.prefix(Self.labelsMax)) { first, _ in first }
    let remarks: [(String, [String])] = known.flatMap { port, exposure in exposure.notes.map { ($0, ["\(port)"]) } }
    notes = Dictionary(remarks, uniquingKeysWith: +).map { "port \($0.value.joined(separator: ", ")) \($0.key)" }.sorted()
    guard keepsOthersPrivate else { return }
    let admitsContainers: Bool = later?.admitsContainers == true || unknown.contains { $0.exposure.admitsContainers }
    labels[PrivatePortLabel.othersKey] = PrivatePortLabel.value(admitsContainers: admitsContainers)
    let surplus: [String] = open.dropFirst(Self.labelsMax).map { "\($0)" }
    let also: String = surplus.isEmpty ? "" : "port \(AdoptionPlanner.list(surplus)), for which no label is left, and "
    notes.append("\(also)the ports that it opens later are private, except to its replicas, until an ALLOW policy applies")
  }
}
