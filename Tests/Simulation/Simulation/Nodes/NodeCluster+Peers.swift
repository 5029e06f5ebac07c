import Consensus
import Membership
import Primitives

/// Whom a node dials, as `PeerDriver` has it.
extension NodeCluster {
  mutating func updatePeers(_ index: Int) {
    guard let process = nodes[index].process else { return }
    let (node, control) = (nodes[index], process.control)
    var known = AddressBook.Knowledge(local: node.name)
    known.listed = node.token == nil ? listed.compactMap(self.index).map(seed) : []
    known.contacts = node.contacts
    known.admitted = control.nodes.values.sorted { $0.name < $1.name }.map {
      Seed(name: $0.name, address: NodeAddress(host: $0.address, port: node.address.port))
    }
    known.members = process.swim.members
    known.trusted = Set(control.trust.anchors.map(\.node))
    known.departed = Set(control.desiredStates.filter { $0.value == .leaving || $0.value == .gone }.keys)
    known.hasLeader = knownLeader(index) != nil
    nodes[index].disk.addresses.update(known)
    let seeds = nodes[index].disk.addresses.seeds(known)
    if seeds != process.seeds {
      process.seeds = seeds
      feed(index, .join(seeds))
    }
    guard known.hasLeader, known.trusted.contains(node.name), control.desiredState(of: node.name) != .gone,
      control.nodes[node.name]?.address != node.address.host
    else { return }
    propose(.admitNode(AdmittedNode(name: node.name, address: node.address.host, locality: "", canIssue: true)), by: index)
  }

  func seed(_ index: Int) -> Seed { Seed(name: nodes[index].name, address: nodes[index].address) }

  /// Whether a node has the address at which another one is now.
  func canDial(_ from: Int, _ to: Int) -> Bool {
    guard let process = nodes[from].process else { return false }
    let (name, address) = (nodes[to].name, nodes[to].address)
    return process.swim.member(name)?.address == address || process.seeds.contains { $0.name == name && $0.address == address }
  }
}
