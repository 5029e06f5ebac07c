import Cluster
import Consensus
import MeshObjects
import Testing

@testable import MeshActors

struct IrreversibleChangeTests {
  private func transaction(_ puts: [ObjectPut]) -> ObjectTransaction {
    ObjectTransaction(puts: puts, expectedRevision: .zero, id: TransactionID(high: 0, low: 1), epoch: .zero, author: "test")
  }

  @Test(arguments: [200, 228, 231, 300], [true, false])
  func `a change warns if its rollback would not fit into an entry`(count: Int, isDeletion: Bool) {
    let stored: [ObjectPut] = (0..<count).map { number in
      let key = RecordKey(group: "", kind: "Secret", namespace: "shop", name: "s\(number)")
      return ObjectPut(key: key, bytes: [UInt8](repeating: 1, count: 9100))
    }
    var pending = PendingConfiguration()
    _ = pending.note(transaction(stored), at: LogIndex(5), over: ControlState())
    let decision = ConfigurationDecision(
      puts: isDeletion ? [] : stored.map { ObjectPut(key: $0.key, bytes: [2]) }, deletes: isDeletion ? stored.map(\.key) : [],
      reply: ConfigReply(isAccepted: true, revision: 5, changes: [], findings: []))
    let reply: ConfigReply = decision.warningOfNoReturn(from: pending.base(ControlState())).reply
    let fits: Bool = (try? ControlCommand.configuration(transaction(stored)).checkedBytes()) != nil
    #expect(fits == (count < 230))
    #expect(reply.isAccepted)
    #expect(reply.findings.map(\.code) == (fits ? [] : ["MESH0007"]))
  }
}
