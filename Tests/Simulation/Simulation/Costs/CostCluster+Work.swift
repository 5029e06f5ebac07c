import Membership
import Primitives

/// What a node does for each job, and what it is charged for that.
extension CostCluster {
  private static let entryBytes: Int = 600

  func perform(_ job: Job, on index: Int) {
    let node: Node = nodes[index]
    switch job {
    case .start: start(index)
    case .timer: tick(index)
    case .meet:
      chooseNeighbours(index)
      feed(index, .registryDigest(node.registry.digestHash))
    case .handshake: charge(.handshake)
    case .renew: for peer in node.links.keys.sorted() { renewLink(to: peer) }
    case .linkReset(let peer): feed(index, .linkDown(nodes[peer].name, .reset))
    case .publishWorkload(let name): publish(workload: name, on: index)
    case .compile: compile(index)
    case .append: append()
    case .ask(let question): ask(question, from: index)
    case .datagram(let message, let sender):
      charge(.frame)
      feed(index, .datagram(message, from: nodes[sender].address))
    case .frame(let frame, let bytes, let sender):
      if sender != index { charge(.frame) }
      charge(.kilobyte, times: bytes / 1_024)
      receive(frame, from: sender, on: index)
    }
  }

  private func start(_ index: Int) {
    let node: Node = nodes[index]
    charge(.start)
    node.swim = SWIM(local: node.swim.local, seed: generator.next(), at: now)
    node.nextSecond = now
    feed(index, .join(Self.voters.map { Seed(name: nodes[$0].name, address: nodes[$0].address) }))
    publishNode(index)
    // Its admission, and its address.
    for _ in 0..<2 { post(.append, to: 0, after: costs[.start]) }
    send(.certify, bytes: 400, from: index, to: 0)
  }

  private func tick(_ index: Int) {
    let node: Node = nodes[index]
    charge(.timer)
    feed(index, .tick)
    if node.registry.nextDeadline <= now { withRegistry(index) { $0.tick(at: now, into: &$1) } }
    guard node.nextSecond <= now else { return }
    node.nextSecond = now + .seconds(1)
    charge(.rest)
    closeUnusedLinks(of: index)
    let second: UInt64 = now.nanoseconds / 1_000_000_000
    // Housekeeping, and pings on links at rest.
    if index == 0 || second % 5 == 0 { charge(.member, times: node.swim.liveCount) }
    if second % 10 == 0 { charge(.frame, times: 2 * node.links.count) }
    if index == 0, second % 3 == 0 { announce() }
  }

  private func receive(_ frame: Frame, from sender: Int, on index: Int) {
    let node: Node = nodes[index]
    switch frame {
    case .swim(let message): feed(index, .stream(message, from: nodes[sender].name))
    case .registry(let message):
      withRegistry(index) { registry, effects in
        registry.handle(message, from: nodes[sender].name, verify: { self.verify($2, on: node) }, at: now, into: &effects)
      }
    case .head(let last): if last > node.applied { send(.pull, from: index, to: sender) }
    case .pull: send(.entries(through: node.applied), bytes: Self.entryBytes, from: index, to: sender)
    case .entries(let last): apply(through: last, on: index)
    case .progress: break
    case .certify:
      charge(.verify)
      charge(.sign)
      send(.certificate, bytes: 1_000, from: index, to: sender)
    case .certificate:
      charge(.chain)
      charge(.write)
      node.certificate += 1
      // With the certificate, and with its issuer.
      for _ in 0..<2 { publishNode(index) }
      post(
        .renew, to: index, after: node.swim.linked == nil ? .milliseconds(250) : generator.duration(in: .zero ... .seconds(120))
      )
    case .question(let question, let group): receive(question, for: group, from: sender, on: index)
    case .answer(let isRelays): answered(isByRelay: isRelays, on: index)
    }
  }

  private func renewLink(to peer: Int) {
    charge(.handshake)
    post(.handshake, to: peer)
  }

  // MARK: Membership and registry

  private func feed(_ index: Int, _ input: SWIM.Input) {
    var effects: [SWIM.Effect] = []
    nodes[index].swim.handle(input, at: now, into: &effects)
    var (isChanged, isLivenessChanged): (Bool, Bool) = (false, false)
    for case .memberChanged(let change) in effects {
      isChanged = true
      isLivenessChanged = isLivenessChanged || change.old?.state.isLive != change.new?.state.isLive
      if let new = change.new, new.state == .dead, change.old != nil, numbers[new.name].map({ nodes[$0].isUp }) == true {
        falseDeaths += 1
      }
    }
    if isLivenessChanged { chooseNeighbours(index) }
    if isChanged { compileSoon(index) }
    for effect in effects {
      switch effect {
      case .sendDatagram(let message, let address): if let to = addresses[address] { send(message, from: index, to: to) }
      case .sendStream(let message, let name, _):
        if let to = numbers[name] { send(.swim(message), bytes: message.encoded().count, from: index, to: to) }
      case .incarnationRaised: charge(.write)
      case .registryDiffers(let name, let digest):
        withRegistry(index) { $0.heard(digest: digest, from: name, at: now, into: &$1) }
      case .memberChanged, .claimRejected, .leaveCompleted: break
      }
    }
  }

  private func chooseNeighbours(_ index: Int) {
    let node: Node = nodes[index]
    let live: [NodeName] = node.swim.members.filter { $0.state.isLive && $0.name != node.name }.map(\.name)
    let near: Neighbourhood? = Neighbourhood(of: node.name, live: live, known: [], voters: Self.voters.map { nodes[$0].name })
    charge(.member, times: live.count)
    // The address book.
    charge(.write)
    (node.swim.linked, node.registry.neighbourhood) = (near?.linked, near)
    node.registry.peersChanged(live, at: now)
    for peer in (near?.linked ?? live).compactMap({ numbers[$0] }) { open(index, peer) }
  }

  private func withRegistry(_ index: Int, _ body: (inout Registry, inout [Registry.Effect]) throws -> Void) {
    let node: Node = nodes[index]
    var effects: [Registry.Effect] = []
    do { try body(&node.registry, &effects) } catch { preconditionFailure("\(node.name) cannot publish: \(error)") }
    for effect in effects {
      switch effect {
      case .send(let message, let name):
        if let to = numbers[name] { send(.registry(message), bytes: message.encoded().count, from: index, to: to) }
      case .changed:
        compileSoon(index)
        guard now - node.entriesSavedAt >= .seconds(1) else { break }
        node.entriesSavedAt = now
        charge(.write)
      case .rejected, .compactionDue: break
      }
    }
    if !effects.isEmpty { feed(index, .registryDigest(node.registry.digestHash)) }
  }

  private func verify(_ certificates: [[UInt8]], on node: Node) -> Bool {
    if node.chains.insert(certificates.first ?? []).inserted { charge(.chain) }
    charge(.verify)
    return true
  }

  private func sign(_ payload: [UInt8]) -> [UInt8]? {
    charge(.sign)
    entriesWritten += 1
    return [1]
  }

  /// The certificate is short, so that a thousand registries fit one process.
  func nodeEntry(of node: Node) -> NodeRegistryEntry {
    NodeRegistryEntry(certificates: [Array("\(node.name) \(node.certificate)".utf8)])
  }

  private func publishNode(_ index: Int) {
    let entry: NodeRegistryEntry = nodeEntry(of: nodes[index])
    withRegistry(index) { try $0.publish(node: entry, sign: sign, at: now, into: &$1) }
  }

  /// It starts, gets a certificate, and is healthy.
  private func publish(workload name: String, on index: Int) {
    for item in [CostTable.Item.sign, .verify, .chain, .write] { charge(item) }
    for health in [WorkloadHealth.starting, .healthy] {
      withRegistry(index) { registry, effects in
        let label: DNSLabel = try DNSLabel(name)
        let entry: WorkloadRegistryEntry = WorkloadRegistryEntry(
          name: label, namespace: label, service: label, serviceAccount: label, address: "10.1.0.1",
          ports: [.init(name: "http", port: 9080, appProtocol: "http")], health: health)
        try registry.publish(workload: entry, sign: sign, at: now, into: &effects)
      }
    }
  }

  // MARK: The log and snapshots

  private func append() {
    apply(through: nodes[0].applied + 1, on: 0)
    for voter in Self.voters.dropFirst() {
      send(.entries(through: nodes[0].applied), bytes: Self.entryBytes, from: 0, to: voter)
    }
    announce()
  }

  private func announce() {
    for peer in nodes.indices.dropFirst(Self.voters.count) where nodes[0].swim.member(nodes[peer].name)?.state.isLive == true {
      send(.head(nodes[0].applied), from: 0, to: peer)
    }
  }

  private func apply(through last: Int, on index: Int) {
    guard last > nodes[index].applied else { return }
    nodes[index].applied = last
    charge(.write)
    charge(.member, times: nodes[index].swim.liveCount)
    compileSoon(index)
  }

  /// Changes that come during the wait for a processor share one snapshot.
  private func compileSoon(_ index: Int) {
    if !exchange(&nodes[index].isCompiling, with: true) { post(.compile, to: index, after: .milliseconds(1)) }
  }

  private func compile(_ index: Int) {
    let node: Node = nodes[index]
    node.isCompiling = false
    charge(.snapshot)
    charge(.member, times: node.swim.liveCount)
    guard exchange(&node.served, with: node.applied) != node.applied else { return }
    for voter in Self.voters where voter != index { send(.progress, from: index, to: voter) }
    for waiter in node.waiting where waiter.revision <= node.served { confirmServing(to: waiter.asker, from: index) }
    node.waiting.removeAll { $0.revision <= node.served }
  }

  // MARK: Questions

  private func ask(_ question: Question, from index: Int) {
    let node: Node = nodes[index]
    let live: [NodeName] = node.swim.members.filter { $0.state.isLive && $0.name != node.name }.map(\.name)
    let tree: RelayTree = RelayTree(asking: live + [node.name], from: node.name, relays: node.swim.linked == nil ? [] : live)
    charge(.member, times: live.count)
    openAnswers = tree.direct.count + tree.groups.count
    for peer in tree.direct.compactMap({ numbers[$0] }) { send(.question(question, nodes: []), from: index, to: peer) }
    for group in tree.groups {
      guard let relay = numbers[group.relay] else { continue }
      send(.question(question, nodes: group.nodes.compactMap { numbers[$0] }), from: index, to: relay)
    }
  }

  private func receive(_ question: Question, for group: [Int], from asker: Int, on index: Int) {
    guard group.isEmpty else {
      nodes[index].relaying = (asker, group.count)
      for peer in group { send(.question(question, nodes: []), from: index, to: peer) }
      return
    }
    switch question {
    case .traffic:
      charge(.report)
      send(.answer(isRelays: false), bytes: 1_024, from: index, to: asker)
    case .serving(let revision) where nodes[index].served < revision: nodes[index].waiting.append((asker, revision))
    case .serving: confirmServing(to: asker, from: index)
    }
  }

  /// With the second call, for the ports that could not be opened.
  private func confirmServing(to asker: Int, from index: Int) {
    charge(.frame, times: 2)
    send(.answer(isRelays: false), from: index, to: asker)
  }

  private func answered(isByRelay: Bool, on index: Int) {
    let node: Node = nodes[index]
    // At worst no two nodes have a call in common, and a relay's sum is as long as its parts.
    charge(.report, times: isByRelay ? min(node.swim.liveCount / 4, TopologyLimits.relayedMax) : 1)
    guard node.relaying.open > 0 else { return openAnswers -= 1 }
    node.relaying.open -= 1
    if node.relaying.open == 0 { send(.answer(isRelays: true), bytes: 32 << 10, from: index, to: node.relaying.asker) }
  }
}
