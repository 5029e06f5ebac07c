import Membership
import Networking
import Primitives

/// Maps a member's primary address, which SWIM uses, to and from the address at which this node reaches it.
package struct PeerAddresses {
  private let local: NodeHosts
  private var byNode: [NodeName: NodeHosts] = [:]
  private var secondByFirst: [String: String] = [:]
  private var firstBySecond: [String: String] = [:]

  init(local: NodeHosts) { self.local = local }

  /// Takes the addresses that a node has now; nil forgets the node.
  mutating func update(_ node: NodeName, to hosts: NodeHosts?) {
    let dualStack = hosts?.second == nil ? nil : hosts
    guard byNode[node] != dualStack else { return }
    // Another node may have been given the addresses of one that is gone.
    let old = byNode.removeValue(forKey: node)
    if let old, let second = old.second, !byNode.values.contains(old) {
      if secondByFirst[old.first] == second { secondByFirst[old.first] = nil }
      if firstBySecond[second] == old.first { firstBySecond[second] = nil }
    }
    guard let dualStack, let second = dualStack.second else { return }
    byNode[node] = dualStack
    secondByFirst[dualStack.first] = second
    firstBySecond[second] = dualStack.first
  }

  /// Nil when this node has no address of the member's families.
  package func destination(for member: NodeAddress) -> SocketAddress? {
    let host = NodeHosts(member.host, second: secondByFirst[member.host]).reached(from: local)
    return host.flatMap { SocketAddress(NodeAddress(host: $0, port: member.port)) }
  }

  func member(at source: SocketAddress) -> NodeAddress? {
    NodeAddress(source).map { NodeAddress(host: firstBySecond[$0.host] ?? $0.host, port: $0.port) }
  }
}
