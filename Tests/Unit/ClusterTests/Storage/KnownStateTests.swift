import Consensus
import Networking
import Primitives
import Testing

@testable import Cluster

/// What a node keeps of the control state to serve from when it starts alone.
struct KnownStateTests {
  private func entry(_ index: UInt64, _ name: String) -> LogEntry {
    let change = ObjectTransaction(
      puts: [ObjectPut(key: RecordKey(group: "", kind: "Thing", namespace: "", name: name), bytes: Array("\(index)".utf8))],
      id: TransactionID(high: 0, low: index), epoch: .zero, author: "test")
    return LogEntry(index: LogIndex(index), term: Term(1), payload: .command(ControlCommand.configuration(change).encoded()))
  }

  @Test func `a digest is the same whether the core or OpenSSL computes it`() {
    for count in Array(0...200) + [4096, 5000] {
      let bytes = (0..<count).map { UInt8(truncatingIfNeeded: $0 &* 31) }
      #expect(Digest(of: bytes).bytes == SHA256.hash(bytes))
    }
  }

  @Test func `a whole state and what was applied since are one state again`() throws {
    let directory = try StorageTests.Directory()
    var state = ControlState()
    let entries = (1...9).map { entry($0, "v\($0 % 4)") }
    for entry in entries.prefix(4) { _ = try state.apply(entry) }
    do {
      let store = try LocalStore(directory: directory.path)
      #expect(try store.controlState() == nil)
      try store.keep(state.snapshot())
      try store.keep(Array(entries[4..<6]))
      // Some of it again, as after a pause.
      try store.keep(Array(entries[5...]))
    }
    for entry in entries[4...] { _ = try state.apply(entry) }
    #expect(try LocalStore(directory: directory.path).controlState() == state)
    let store = try LocalStore(directory: directory.path)
    try store.keep(state.snapshot())
    #expect(try store.controlState() == state)
  }

  @Test func `what cannot be read ends it early, at a state that there was`() throws {
    let directory = try StorageTests.Directory()
    let store = try LocalStore(directory: directory.path)
    let entries = (1...6).map { entry($0, "v\($0)") }
    try store.keep(ControlState().snapshot())
    try store.keep(Array(entries[..<3]))
    try store.keep(Array(entries[4...]))
    #expect(try store.controlState()?.applied.index == LogIndex(3), "the fourth is missing")
  }
}
