import AdminProtocol
import MeshActors
import MeshObjects
import Primitives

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
    lagging = (outcome.lagging.map(\.string) + closed + outcome.unstored.keys.map(\.string)).sorted()
    unstored = UnstoredChange.list(outcome.unstored)
    unopened = failed.isEmpty ? nil : failed
    unreached =
      outcome.unreached.isEmpty ? nil : outcome.unreached.map { UnreachedNode(node: $0.node.string, state: "\($0.state)") }
  }
}
