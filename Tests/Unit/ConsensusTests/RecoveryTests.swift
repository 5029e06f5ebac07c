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
