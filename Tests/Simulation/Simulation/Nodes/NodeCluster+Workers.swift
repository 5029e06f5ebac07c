import Consensus
import Membership
import Primitives

/// Tokens, and the worker nodes that some of them let in.
extension NodeCluster {
  /// Running nodes that are no worker nodes.
  var controlNodes: [Int] { up.filter { !nodes[$0].isWorker } }

  /// A node that no file names comes with a token that an operator made.
  mutating func join() {
    guard let contact = controlNodes.first(where: isRunning) else { return }
    let isWorker = faults.operators == .workers && generator.chance(0.7)
    join(with: createToken(by: contact, forWorker: isWorker), through: contact, asWorker: isWorker)
  }

  mutating func createToken(by contact: Int, forWorker: Bool = false) -> JoinTokenID {
    let (id, created) = (JoinTokenID(generator.next()), wall(contact))
    let token = JoinToken(
      id: id, verifier: [UInt8](repeating: 7, count: 32), createdAt: created, expiresAt: created + 40_000_000, uses: 1,
      author: "operator")
    guard forWorker || nodes[contact].process?.control.rights.demandsSignatures == true else {
      propose(.createToken(token), by: contact)
      return id
    }
    if forWorker { propose(.changeRights(.expectWorkers(controlKey: [1], listed: listed)), by: contact) }
    let grant = WorkerGrant(WorkerGrant.Entry(parsing: "default").map { [$0] } ?? [])
    let terms = TokenTerms(publicKey: [2], sealedAnswerSeed: [3], grant: forWorker ? grant : nil)
    propose(.changeRights(.createToken(token, terms)), by: contact)
    return id
  }

  mutating func join(with token: JoinTokenID, through contact: Int, asWorker: Bool = false) {
    guard let name = try? NodeName("j\(nodes.count)") else { return }
    let index = addHost(name)
    nodes[index].token = token
    nodes[index].isWorker = asWorker
    let live = nodes[contact].process?.swim.members.filter { $0.state.isLive && !isWorker($0.name, at: contact) } ?? []
    nodes[index].contacts = live.map { Seed(name: $0.name, address: $0.address) }
    queue.add(.story(.joined(index)), at: now + .milliseconds(500))
  }

  /// By the log of the node at that index.
  func isWorker(_ name: NodeName, at index: Int) -> Bool { nodes[index].process?.control.rights.isWorker(name) == true }

  func knows(_ index: Int, _ peer: Int) -> Bool {
    nodes[index].process?.control.trust.anchors.contains { $0.certificate == nodes[peer].disk.authority } == true
  }

  /// The frames of a node with a signed token wait until the receiver's log has admitted it.
  func awaitsAdmission(_ sender: Int, at receiver: Int) -> Bool {
    guard let token = nodes[sender].token, !knows(receiver, sender) else { return false }
    return nodes[receiver].process?.control.rights.admissions.terms[token] != nil
  }

  /// With worker nodes, a datagram is sealed with a key of the two nodes' CAs.
  func canOpenDatagram(of sender: Int, at receiver: Int) -> Bool {
    guard nodes[sender].process?.swim.classes != nil else { return nodes[receiver].process?.swim.classes == nil }
    return knows(sender, receiver) && knows(receiver, sender)
  }

  /// Tells gossip and registry whose word counts, as `ClusterCore` does.
  mutating func classify(_ index: Int) {
    guard let process = nodes[index].process, !process.control.rights.admissions.controlKey.isEmpty else { return }
    let control = process.control
    let workers = control.rights.workers.map { name, grant in
      (name, NodeClasses.WorkerNode(host: control.nodes[name]?.address ?? "", grants: Set(grant.entries.map(\.description))))
    }
    let classes = NodeClasses(
      controlNodes: Set(control.trust.anchors.map(\.node)).subtracting(control.rights.workers.keys),
      workerNodes: Dictionary(workers) { $1 })
    process.swim.classes = classes
    _ = process.registry.classify(classes)
  }

  mutating func checkWorkers() {
    for worker in nodes.filter(\.isWorker).map(\.name) {
      for index in up {
        guard let process = nodes[index].process else { continue }
        let (control, name) = (process.control, nodes[index].name)
        if process.raft.status.configuration.contains(worker) || !control.roles.roles(heldBy: worker).isEmpty {
          checker.note("a worker never votes or holds a role", "\(name) has \(worker) in \(control.configuration) or a role")
        }
        if control.trust.anchors.contains(where: { $0.node == worker }), !control.rights.isWorker(worker) {
          checker.note("a worker is never a control node", "\(name) trusts \(worker) as one")
        }
      }
    }
  }
}
