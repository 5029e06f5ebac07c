import Consensus
import Primitives
import Testing

struct RecoveryTests {
  private let voters: [NodeName] = ["n1", "n2", "n3"].map(name)

  /// Four entries for the voters, and one for each value of an object.
  private func log(_ values: [String]) -> [LogEntry] {
    let anchors: [ControlCommand] = voters.map { .addTrustAnchor(node: $0, certificate: Array($0.string.utf8)) }
    let changes = values.enumerated().map { change(["policy": $1], request: UInt64($0), epoch: 0) }
    let payloads: [LogEntry.Payload] =
      [.configuration(ClusterConfiguration(voters: voters))] + (anchors + changes).map { .command($0.encoded()) }
    return payloads.enumerated().map { LogEntry(index: LogIndex(UInt64($0 + 1)), term: Term(1), payload: $1) }
  }

  private func state(_ values: String...) throws -> ControlState {
    try log(values).reduce(into: ControlState()) { _ = try $0.apply($1) }
  }

  @Test func `a state of another history is recognised without its entries, and the lost revisions are named`() throws {
    let own = try state("a", "deny")
    let other = try state("a", "allow", "c")
    #expect(try state("a", "deny", "c").continues(own))
    #expect(!other.continues(own))
    #expect(own.revisions(lostIn: other).map(\.number) == [LogIndex(6)])
  }

  @Test func `a recovery begins with the newest of the own log and the survivors' states`() throws {
    var own = RecoveredState()
    own.entries = log(["a", "b"])
    #expect(try QuorumRecovery(log: own, states: [state("a")]).newest == state("a", "b"))
    #expect(try QuorumRecovery(log: own, states: [state("a", "b", "c"), state("a")]).newest == state("a", "b", "c"))
  }

  @Test func `a recovery shuts the former voters out, and outranks whatever they write`() throws {
    let recovered = try QuorumRecovery(log: RecoveredState(), states: [state("a")]).state(of: voters[0])
    let former = try state("a", "b", "c", "d", "e", "f", "g", "h")
    #expect(recovered.generation == Generation(1) && recovered.configuration.voters == [voters[0]])
    #expect(QuorumRecovery.unforgotten(in: recovered) == [voters[1], voters[2]])
    #expect(QuorumRecovery.formerAuthorities(of: voters[1], in: recovered) == [Array("n2".utf8)])
    #expect(recovered.outranks(former) && !former.outranks(recovered))
  }

  private func apply(_ command: ControlCommand, to state: inout ControlState) throws {
    _ = try state.apply(
      LogEntry(index: state.applied.index.next, term: state.applied.term, payload: .command(command.encoded())))
  }

  @Test(arguments: 0..<3) func `every survivor of a cluster without an id chooses the same one`(survivor: Int) throws {
    let id = try #require(try state().pendingID)
    var recovered = try QuorumRecovery(log: RecoveredState(), states: [state("a")]).state(of: voters[survivor])
    #expect(recovered.pendingID == id)
    for node in QuorumRecovery.unforgotten(in: recovered) { try apply(.forgetNode(node), to: &recovered) }
    #expect(recovered.trust.nodes == [voters[survivor]])
    #expect(recovered.pendingID == id)
  }

  @Test func `nodes that join do not change the id that a cluster is going to get`() throws {
    var grown = try state()
    let id = try #require(grown.pendingID)
    try apply(.addTrustAnchor(node: name("a0"), certificate: [1]), to: &grown)
    #expect(grown.pendingID == id)
  }

  @Test func `each cluster that is restored from a backup gets an id of its own`() throws {
    let backup = try QuorumRecovery(log: RecoveredState(), states: [state("a")]).state(of: voters[0])
    var ids = [backup.pendingID]
    for certificate: [UInt8] in [[1], [2]] {
      var restored = backup.restored(on: voters[0]) { $1 }
      #expect(restored.pendingID == nil)
      try apply(.addTrustAnchor(node: voters[0], certificate: certificate), to: &restored)
      ids.append(restored.pendingID)
    }
    #expect(Set(ids).count == 3)
  }

  @Test func `a node whose log contradicts the leader's begins anew even where their states are equal`() throws {
    let own = try state("a")
    var server = StateServer()
    var observer = Observer(local: voters[1], seed: 1)
    var effects: [Observer.Effect] = []
    let answer = server.answer(at: nil, offset: 0, state: own, now: .zero)
    for input: Observer.Input in [.diverged(from: voters[0]), .received(answer, from: voters[0])] {
      observer.handle(input, state: own, voters: voters, believesAnyone: false, at: .zero, into: &effects)
    }
    #expect(effects.last == .install(own, diverged: true))
  }
}
