import Cluster
import Consensus
import Membership
import Primitives
import Telemetry

/// Detects nodes that have joined. Every node sees them, but only the Raft leader logs them, so each is logged once.
struct NewMembers {
  private var known: Set<NodeName>

  /// - Parameter remembered: the control state from before the restart.
  init(after remembered: ControlState?) { known = Self.members(remembered) }

  mutating func tell(_ view: ClusterView, on node: NodeName, to audit: AuditLog?) {
    let members = Self.members(view.control)
    defer { known = members }
    guard view.raft.leader == node, let audit, members != known else { return }
    for name in members.subtracting(known).sorted() {
      let token = view.control.tokens.first { $0.joined.contains(name) }
      let address = view.member(name)?.address.host ?? ""
      audit.note("membership") { line in
        line.add("action", "join")
        line.add("name", name.string)
        line.add("address", address)
        line.add("token", token.map { "\($0.id)" } ?? "")
      }
    }
  }

  private static func members(_ control: ControlState?) -> Set<NodeName> { control?.trust.nodes ?? [] }
}
