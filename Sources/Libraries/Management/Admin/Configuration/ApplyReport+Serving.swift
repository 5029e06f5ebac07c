import MeshActors
import MeshObjects
import Primitives

/// A node that a change did not reach.
public struct UnreachedNode: Codable, Sendable, Hashable {
  public var node: String
  /// dead: nobody hears of it, and it may still serve an older revision; left: it has stopped.
  public var state: String
}

/// A port of a changed Gateway that a node could not open.
public struct UnopenedPortInfo: Codable, Sendable, Hashable {
  public var node: String
  public var address: String
  public var gateways: [String]
  public var reason: String
}

extension ApplyReport {
  /// Takes what became of the revision. A node that could not open a port of this change's Gateways does not serve the change.
  mutating func take(_ outcome: RevisionPropagation.Outcome) {
    let changed = Set(changes.filter { $0.kind == "Gateway" || $0.kind == "ListenerSet" }.map { "\($0.namespace)/\($0.name)" })
    var failed: [UnopenedPortInfo] = []
    for (node, ports) in outcome.unopened.sorted(by: { $0.key < $1.key }) {
      for port in ports where !changed.isDisjoint(with: port.gateways) {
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
        "\($0.node) cannot open \($0.address) for Gateway \($0.gateways.joined(separator: ", ")): \($0.reason)"
      }
      + (unreached ?? []).map { $0.state == "left" ? "\($0.node) has stopped" : "not reached: \($0.node) (\($0.state))" }
  }
}
