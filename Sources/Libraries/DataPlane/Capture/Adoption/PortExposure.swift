/// Who can reach a port of this host without the mesh.
public struct PortExposure: Sendable {
  enum Verdict { case open, closed, unknown }

  /// Whether the port is on loopback or on a container engine's bridge, which no other host reaches.
  public var isLocal: Bool = false
  public var isOpenToSomeNode: Bool = false
  public var isTriedByAllNodes: Bool = false
  public var closedToNodes: [String] = []
  public var closedToContainers: [String] = []
  public var isOpenToContainers: Bool = false

  public init() {}

  var verdict: Verdict {
    if isOpenToSomeNode { return .open }
    return isLocal || !closedToNodes.isEmpty ? .closed : .unknown
  }

  /// Without a container to try it, a port counts as closed to containers if it is known to be closed to other hosts.
  var admitsContainers: Bool { isOpenToContainers || (verdict != .closed && closedToContainers.isEmpty) }

  /// Each note completes a sentence that begins like "port 80".
  var notes: [String] {
    var notes: [String] = []
    var gaining: [String] = admitsContainers ? closedToContainers : []
    switch verdict {
    case .closed:
      let others = admitsContainers ? "" : " and to containers"
      notes.append("is closed to the other nodes\(others), and stays so until an ALLOW policy applies")
    case .unknown:
      notes.append("could not be tried from another node, so it is private until an ALLOW policy applies")
    case .open:
      gaining = closedToNodes + closedToContainers
      if !isTriedByAllNodes {
        notes.append("could not be tried from all other nodes; the mesh leads all workloads there, past any firewall")
      }
    }
    if !gaining.isEmpty {
      notes.append("is closed to \(AdoptionPlanner.list(gaining)) today; the mesh leads their workloads past the firewall")
    }
    return notes
  }
}
