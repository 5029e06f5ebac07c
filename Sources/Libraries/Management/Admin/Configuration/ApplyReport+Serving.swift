import MeshActors
import MeshObjects
import Primitives

/// A node that a change did not reach.
public struct UnreachedNode: Codable, Sendable, Hashable {
  public var node: String
  /// `dead`: unreachable, and possibly still serving an older revision; `left`: stopped.
  public var state: String
}

/// A port of a changed Gateway or Sidecar that a node could not open.
public struct UnopenedPortInfo: Codable, Sendable, Hashable {
  public var node: String
  public var address: String
  public var gateways: [String]
  public var reason: String
}

extension ApplyReport {
  /// Records how the revision propagated. A node that failed to open a changed Gateway's port counts as not serving it.
  mutating func take(_ outcome: RevisionPropagation.Outcome) {
    let changed = Set(changes.filter { $0.kind == "Gateway" || $0.kind == "ListenerSet" }.map { "\($0.namespace)/\($0.name)" })
    let sidecars = changes.filter { $0.kind == "Sidecar" }.map { "\($0.namespace)/" }
    var failed: [UnopenedPortInfo] = []
    for (node, ports) in outcome.unopened.sorted(by: { $0.key < $1.key }) {
      for port in ports
      where !changed.isDisjoint(with: port.gateways) || sidecars.contains(where: (port.sidecarOf ?? "").hasPrefix) {
        failed.append(
          UnopenedPortInfo(node: node.string, address: port.address, gateways: port.gateways, reason: port.reason))
      }
    }
    let closed = Set(failed.map(\.node))
    serving = outcome.serving.map(\.string).filter { !closed.contains($0) }
    lagging = (outcome.lagging.map(\.string) + closed).sorted()
    unopened = failed.isEmpty ? nil : failed
    unreached =
      outcome.unreached.isEmpty ? nil : outcome.unreached.map { UnreachedNode(node: $0.node.string, state: "\($0.state)") }
  }

  /// For people: the nodes that do not serve the change, each with the reason.
  public var shortfalls: [String] {
    let closed = Set((unopened ?? []).map(\.node))
    let late = lagging.filter { !closed.contains($0) }
    return (late.isEmpty ? [] : ["not yet served by \(late.joined(separator: ", "))"])
      + (unopened ?? []).map {
        let owner = $0.gateways.isEmpty ? "a Sidecar" : "Gateway \($0.gateways.joined(separator: ", "))"
        return "\($0.node) cannot open \($0.address) for \(owner): \($0.reason)"
      }
      + (unreached ?? []).map { $0.state == "left" ? "\($0.node) has stopped" : "not reached: \($0.node) (\($0.state))" }
  }
}
