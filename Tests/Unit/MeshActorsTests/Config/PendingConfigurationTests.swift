import Consensus
import Primitives
import Testing

@testable import MeshActors

/// Changes are decided on what those before them lead to, before the log has decided any of them.
struct PendingConfigurationTests {
  private let key = RecordKey(group: "", kind: "Thing", namespace: "", name: "a")

  private func change(_ text: String, on revision: LogIndex) -> ObjectTransaction {
    ObjectTransaction(
      puts: [ObjectPut(key: key, bytes: Array(text.utf8))], expectedRevision: revision,
      id: TransactionID(high: 0, low: UInt64(text.utf8.count)), epoch: .zero, author: "test")
  }

  private func text(_ state: ControlState) -> String? {
    state.objects[key].map { String(decoding: $0.bytes, as: UTF8.self) }
  }

  @Test func `without a change under way the state is the present one`() {
    var pending = PendingConfiguration()
    let current = ControlState()
    #expect(pending.base(current).revision == .zero)
    let noted = pending.note(change("a", on: .zero), at: LogIndex(5), over: current)
    pending.settle(noted)
    #expect(pending.base(current).revision == .zero && text(pending.base(current)) == nil)
  }

  @Test func `each change is decided on what those before it lead to`() {
    var pending = PendingConfiguration()
    let current = ControlState()
    _ = pending.note(change("a", on: .zero), at: LogIndex(5), over: current)
    #expect(pending.base(current).revision == LogIndex(5) && text(pending.base(current)) == "a")
    _ = pending.note(change("bb", on: LogIndex(5)), at: LogIndex(6), over: current)
    #expect(pending.base(current).revision == LogIndex(6) && text(pending.base(current)) == "bb")
    #expect(current.revision == .zero)
  }

  @Test func `the configuration stays pending until the last change under way stands, in whatever order they are told`() {
    var pending = PendingConfiguration()
    let current = ControlState()
    let noted = [
      pending.note(change("a", on: .zero), at: LogIndex(5), over: current),
      pending.note(change("bb", on: LogIndex(5)), at: LogIndex(6), over: current),
    ]
    pending.settle(noted[1])
    #expect(text(pending.base(current)) == "bb")
    pending.settle(noted[0])
    #expect(text(pending.base(current)) == nil)
  }

  @Test func `a change that was decided on something else ends what is foreseen until all under way are settled`() {
    var pending = PendingConfiguration()
    let current = ControlState()
    let first = pending.note(change("a", on: .zero), at: LogIndex(5), over: current)
    let second = pending.note(change("bb", on: LogIndex(3)), at: LogIndex(6), over: current)
    #expect(pending.base(current).revision == .zero)
    // A third one builds on what is there, which is not what the two will leave: it is not foreseen either.
    let third = pending.note(change("ccc", on: .zero), at: LogIndex(7), over: current)
    #expect(pending.base(current).revision == .zero)
    for noted in [first, second, third] { pending.settle(noted) }
    _ = pending.note(change("a", on: .zero), at: LogIndex(8), over: current)
    #expect(pending.base(current).revision == LogIndex(8))
  }

  @Test func `what is told of changes before a disappointment counts for nothing after it`() {
    var pending = PendingConfiguration()
    let current = ControlState()
    let before = pending.note(change("a", on: .zero), at: LogIndex(5), over: current)
    pending.forget()
    #expect(pending.base(current).revision == .zero)
    let after = pending.note(change("bb", on: .zero), at: LogIndex(9), over: current)
    pending.settle(before)
    #expect(text(pending.base(current)) == "bb")
    pending.settle(after)
    #expect(text(pending.base(current)) == nil)
  }
}
