import Consensus
import Membership
import Networking
import Primitives

@testable import ActorCluster
@testable import Cluster
@testable import Transport

// What other nodes send. An input is a series of messages, and one core takes those that can be read.

extension [UInt8] {
  /// Cut at a mark instead of by lengths, so that a mutation spoils one message only.
  var messages: [[UInt8]] { split(separator: [0xFE, 0xED, 0x0A]).prefix(32).map(Array.init) }
}

/// For values that are made of constants.
func fixture<Value>(_ make: () throws -> Value) -> Value {
  do { return try make() } catch { fatalError("a fixture is wrong: \(error)") }
}

private let (local, peer, third) = fixture { (try NodeName("n1"), try NodeName("n2"), try NodeName("n3")) }
private let cluster = fixture { try DNSLabel("fuzz") }

private func time(_ step: Int) -> Instant { Instant.zero + .seconds(1 + 2 * step) }

func fuzzGossip(_ bytes: [UInt8]) {
  let secret = [UInt8](repeating: 7, count: 32)
  let sender = GossipSeal(joinSecret: secret, cluster: cluster, life: 1)
  let receiver = GossipSeal(joinSecret: secret, cluster: cluster, life: 1)
  promise(receiver.open(bytes[...]) == nil, "what was not sealed is not opened")
  let own = MemberRecord(name: local, address: NodeAddress(host: "10.0.0.1", port: 15010), incarnation: 1)
  var core = SWIM(local: own, seed: 1, at: .zero)
  var effects: [SWIM.Effect] = []
  for (step, text) in bytes.messages.enumerated() {
    let datagram = sender.seal(text, at: time(step)) ?? []
    guard let message = receiver.open(datagram[...]) else { continue }
    promise(receiver.open(datagram[...]) == nil, "a datagram is taken once")
    promise((try? SWIMMessage(decoding: message.encoded())) == message, "a message that is written can be read")
    core.handle(.stream(message, from: message.sender), at: time(step), into: &effects)
    core.handle(.datagram(message, from: NodeAddress(host: "10.0.0.2", port: 15010)), at: time(step), into: &effects)
    core.handle(.tick, at: time(step), into: &effects)
  }
  core.handle(.tick, at: time(1_000), into: &effects)
  for effect in effects {
    switch effect {
    case .sendDatagram(let message, _), .sendStream(let message, _, _):
      promise((try? SWIMMessage(decoding: message.encoded())) == message, "others can read what is passed on")
    default: break
    }
  }
}

func fuzzRegistry(_ bytes: [UInt8]) {
  var registry = Registry(owner: local, incarnation: 1, seed: 1, at: .zero)
  var effects: [Registry.Effect] = []
  let sign: Registry.Sign = { _ in [1] }
  registry.peersChanged([peer, third], at: .zero)
  _ = try? registry.publish(node: NodeRegistryEntry(certificates: [[1]]), sign: sign, at: .zero, into: &effects)
  for (step, text) in bytes.messages.enumerated() {
    // An entry by itself has no length that a mutation would have to keep right.
    let entry = (try? RegistryEntry(payload: text)).map { _ in
      RegistryMessage.entries([SignedEntry(payload: text, signature: [1])], continuations: [])
    }
    guard let message = (try? RegistryMessage(decoding: text)) ?? entry else { continue }
    registry.handle(message, from: peer, verify: { _, _, _ in true }, at: time(step), into: &effects)
    registry.tick(at: time(step), into: &effects)
  }
  _ = registry.workloads(live: [peer])
  try? registry.compact(sign: sign, at: time(100), into: &effects)
  for case .send(let message, _) in effects {
    promise((try? RegistryMessage(decoding: message.encoded())) == message, "others can read what is passed on")
  }
  var restarted = Registry(owner: local, incarnation: 2, seed: 1, at: .zero)
  restarted.restore(registry.keysOfOthers.compactMap(registry.signedEntry), verify: { _, _, _ in true }, at: .zero)
}

func fuzzProgress(_ bytes: [UInt8]) {
  guard let message = try? ProgressMessage(decoding: bytes) else { return }
  promise((try? ProgressMessage(decoding: message.encoded())) == message, "others can read what is passed on")
}

/// The first byte says whether the messages meet a follower or a leader.
func fuzzRaft(_ bytes: [UInt8]) {
  let tag = ClusterTag(1)
  var raft = Raft(
    local: local, cluster: tag, recovered: RecoveredState(),
    configuration: ClusterConfiguration(voters: [local, peer, third], learners: []), seed: 1, now: .zero)
  var effects: [RaftEffect] = []
  raft.handle(.historyKnown, at: .zero, into: &effects)
  var now = time(0)
  if bytes.first == 1 {
    now = time(30)
    raft.handle(.tick, at: now, into: &effects)
    for body in [RaftMessage.Body.preVoteReply(granted: true), .voteReply(granted: true)] {
      raft.handle(.received(RaftMessage(cluster: tag, term: Term(1), body: body), from: peer), at: now, into: &effects)
    }
  }
  for text in Array(bytes.dropFirst()).messages {
    guard let message = try? RaftMessage(decoding: text) else { continue }
    promise((try? RaftMessage(decoding: message.encoded())) == message, "a message that is written can be read")
    now = now + .milliseconds(50)
    raft.handle(.received(message, from: peer), at: now, into: &effects)
    raft.handle(.tick, at: now, into: &effects)
  }
  raft.handle(.tick, at: time(1_000), into: &effects)
  for case .send(let message, _) in effects {
    promise((try? RaftMessage(decoding: message.encoded())) == message, "others can read the answers")
  }
}

func fuzzCatchUp(_ bytes: [UInt8]) {
  var (observer, server, state) = (Observer(local: local, seed: 1), StateServer(), ControlState())
  func handle(_ input: Observer.Input, at now: Instant) {
    var effects: [Observer.Effect] = []
    observer.handle(input, state: state, voters: [peer], believesAnyone: true, at: now, into: &effects)
    for effect in effects {
      switch effect {
      case .apply(let entries): for entry in entries { _ = try? state.apply(entry) }
      case .install(let new, _): state = new
      default: break
      }
    }
  }
  handle(.peers([peer]), at: .zero)
  for (step, text) in bytes.messages.enumerated() {
    guard let message = try? CatchUpMessage(decoding: text) else { continue }
    promise((try? CatchUpMessage(decoding: message.encoded())) == message, "a message that is written can be read")
    if case .pullState(let index, let offset) = message {
      _ = server.answer(at: index, offset: offset, state: state, now: time(0))
    }
    let now = time(0) + .milliseconds(100 * step)
    handle(.received(message, from: peer), at: now)
    handle(.tick, at: now)
  }
}

/// A leader and a follower of the sender take each message.
func fuzzHealthPoll(_ bytes: [UInt8]) {
  var raft = Raft(
    local: local, cluster: ClusterTag(clusterName: "fuzz"), recovered: RecoveredState(),
    configuration: ClusterConfiguration(voters: [local]), seed: 1, now: .zero)
  let following = raft.status.following(leader: peer, configuration: ClusterConfiguration(voters: [local, peer, third]))
  var election: [RaftEffect] = []
  raft.handle(.tick, at: time(0), into: &election)
  var state = ControlState()
  for case .apply(let entries) in election {
    for entry in entries { _ = try? state.apply(entry) }
  }
  let report = MemberReport(head: state.head, revisionServed: 0, sync: .zero, fault: nil)
  for status in [raft.status, following] {
    let situation = HealthPoll.Situation(
      raft: status, state: state, recent: RecentEntries(after: state.head), report: report, live: [peer, third])
    var core = HealthPoll(at: time(0))
    var effects: [HealthPoll.Effect] = []
    for (step, text) in bytes.messages.enumerated() {
      guard let message = try? HealthPollMessage(decoding: text) else { continue }
      promise((try? HealthPollMessage(decoding: message.encoded())) == message, "a message that is written can be read")
      for input in [.tick, .received(message, from: peer), HealthPoll.Input.tick] {
        core.handle(input, in: situation, at: time(step), into: &effects)
      }
      _ = core.health(in: situation, at: time(step))
    }
    for case .send(let message, _) in effects {
      promise((try? HealthPollMessage(decoding: message.encoded())) != nil, "what is passed on can be read")
    }
  }
}

func fuzzControlCommands(_ bytes: [UInt8]) {
  var state = ControlState()
  apply(bytes.messages, to: &state)
}

/// A snapshot without its checksum, and commands that follow it.
func fuzzControlState(_ bytes: [UInt8]) {
  let body = bytes.messages.first ?? []
  guard var state = try? ControlState(restoring: body + Digest(of: body).bytes) else { return }
  _ = state.freeAddresses(for: ["new.example"])
  for revision in state.revisions.all { _ = state.objects(at: revision.previous) }
  // Nothing follows the last index that a log may have.
  apply(state.applied.index.number < 1 << 60 ? Array(bytes.messages.dropFirst()) : [], to: &state)
}

private func apply(_ commands: [[UInt8]], to state: inout ControlState) {
  for text in commands {
    guard let command = try? ControlCommand(decoding: text) else { continue }
    promise((try? ControlCommand(decoding: command.encoded())) == command, "a command that is written can be read")
    let entry = LogEntry(index: state.applied.index.next, term: state.applied.term, payload: .command(text))
    promise((try? state.apply(entry)) != nil, "a command that can be read can be applied")
  }
  // A node that could not would never start again.
  let snapshot = state.snapshot()
  promise((try? ControlState(restoring: snapshot))?.snapshot() == snapshot, "a state can be restored from its snapshot")
}

/// The first byte of each message is the kind of its frame.
func fuzzLinkHandshake(_ bytes: [UInt8]) {
  let identity = fixture { try SPIFFEID.node(trustDomain: "cluster.local", name: peer) }
  let own = LocalNode(
    name: local, cluster: cluster, incarnation: 1, trustDomain: "cluster.local", address: .ip(.loopback, port: 1))
  for isTrusted in [true, false] {
    let channel = LinkHandshake.Channel(
      role: .server, exporter: [1], identity: isTrusted ? .success(identity) : .failure(.unknownAuthority),
      identityUnder: { _ in .success(identity) })
    var handshake = LinkHandshake(
      LinkHandshake.Local(node: own, authorities: [[1]], joinSecret: [7], wallSeconds: { 1_800_000_000 }), channel)
    for text in bytes.messages {
      let frame = Frame(kind: text.first.flatMap(FrameKind.init) ?? .hello, lane: .urgent, body: Array(text.dropFirst()))
      for effect in handshake.receive(frame, admit: { _ in nil }) {
        switch effect {
        case .established(let other): promise(isTrusted && other.node == peer, "only a certificate or a proof makes a link")
        case .send(let answer): promise(answer.body.count <= answer.kind.bodyBytesMax, "an answer fits its frame")
        default: break
        }
      }
    }
  }
}
