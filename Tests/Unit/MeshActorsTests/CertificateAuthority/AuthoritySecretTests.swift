import Cluster
import Consensus
import MeshObjects
import Primitives
import Testing

@testable import MeshActors

@Suite struct AuthoritySecretTests {
  @Test func `the deletion of a Secret that was never usable is news`() throws {
    let secrets = SecretSeal(joinSecret: [UInt8](repeating: 7, count: 32), cluster: try DNSLabel("test"))
    var (state, secret) = (ControlState(), AuthoritySecret())
    func news(puts: [ObjectPut] = [], deletes: [RecordKey] = []) -> String {
      let index = state.revision.next
      let id = TransactionID(high: 0, low: index.number)
      state.applyPending(ObjectTransaction(puts: puts, deletes: deletes, id: id, epoch: .zero, author: "test"), at: index)
      return "\(secret.news(in: state, secrets: secrets, now: 0))"
    }
    #expect(news(puts: [ObjectPut(key: OperatorCA.secret, bytes: Array("{}".utf8))]).hasPrefix("unusable"))
    #expect(news(deletes: [OperatorCA.secret]) == "changed(nil)")
    #expect(news() == "same")
  }
}
