import Consensus
import Testing

@testable import MeshActors

/// A change that was planned on one revision is made on no other.
struct PlannedRevisionTests {
  private func isRefused(planned revision: UInt64?, id: UInt64, on state: ControlState) -> Bool {
    let change = ConfigChange(
      .rollBack(to: 0), author: "test", expectedRevision: revision, id: TransactionID(high: 0, low: id))
    return ConfigurationDecision.outdated(change, state).map { !$0.reply.isAccepted } ?? false
  }

  @Test func `another change that came between is not overwritten, and a second copy is no other change`() {
    var pending = PendingConfiguration()
    let put = ObjectPut(key: RecordKey(group: "", kind: "Thing", namespace: "", name: "a"), bytes: [1])
    let made = ObjectTransaction(
      puts: [put], expectedRevision: .zero, id: TransactionID(high: 0, low: 1), epoch: .zero, author: "test")
    _ = pending.note(made, at: LogIndex(5), over: ControlState())
    let state = pending.base(ControlState())
    #expect(state.revision == LogIndex(5))
    #expect(isRefused(planned: 0, id: 2, on: state))
    #expect(!isRefused(planned: 0, id: 1, on: state))
    #expect(!isRefused(planned: 5, id: 2, on: state))
    #expect(!isRefused(planned: nil, id: 2, on: state))
  }
}
