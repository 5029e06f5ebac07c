import Consensus
import FoundationEssentials
import Primitives
import Testing

@testable import Cluster

/// SQLite ends the recovery of its write-ahead log at the first frame whose checksum does not match, and says nothing. The watermark
/// beside the database does.
struct LostTailTests {
  private let voters = ClusterConfiguration(voters: [name("n1"), name("n2"), name("n3")])

  private func entry(_ index: UInt64, _ term: UInt64) -> LogEntry {
    LogEntry(
      index: LogIndex(index), term: Term(term), payload: .command(ControlCommand.revokeToken(JoinTokenID(index)).encoded()))
  }
  private func members(_ configuration: ClusterConfiguration) -> LogEntry {
    LogEntry(index: LogIndex(1), term: Term(1), payload: .configuration(configuration))
  }
  private func store(in directory: String) throws -> RaftStore {
    try RaftStore(directory: directory, cluster: "c", node: name("n1"))
  }

  /// Entries up to the twelfth, of which the last was replaced, and a vote in the third term.
  private func write(_ configuration: ClusterConfiguration, to store: RaftStore) throws -> RecoveredState {
    try store.write(Persistence(hardState: HardState(term: Term(1), vote: name("n1")), entries: [members(configuration)]))
    for index in UInt64(2)...12 { try store.write(Persistence(entries: [entry(index, 1)])) }
    try store.write(Persistence(hardState: HardState(term: Term(2)), truncateFrom: LogIndex(12), entries: [entry(12, 2)]))
    try store.write(Persistence(hardState: HardState(term: Term(3), vote: name("n2"))))
    return try store.load()
  }

  /// What a voter leaves that was killed, copied from under a running store, or that was stopped.
  private func leave(
    _ configuration: ClusterConfiguration, in directory: StorageTests.Directory, isStopped: Bool = false
  ) throws -> RecoveredState {
    if isStopped { return try write(configuration, to: try store(in: directory.path)) }
    let live = try StorageTests.Directory()
    let running = try store(in: live.path)
    return try withExtendedLifetime(running) {
      let promised = try write(configuration, to: running)
      for file in try FileManager.default.contentsOfDirectory(atPath: live.path) {
        try FileManager.default.copyItem(atPath: "\(live.path)/\(file)", toPath: "\(directory.path)/\(file)")
      }
      return promised
    }
  }

  private func bytes(_ path: String) throws -> Data { try #require(FileManager.default.contents(atPath: path)) }

  @Test(arguments: [false, true])
  func `whatever bit rots, a voter never votes twice, and misses no entry in silence`(_ isStopped: Bool) throws {
    let original = try StorageTests.Directory()
    let promised = try leave(voters, in: original, isStopped: isStopped)
    #expect(promised.hardState == HardState(term: Term(3), vote: name("n2")) && promised.last.index == LogIndex(12))
    let files = isStopped ? ["raft.db", "raft.mark"] : ["raft.db", "raft.db-wal", "raft.mark"]
    var contents: [String: Data] = [:]
    for file in files { contents[file] = try bytes("\(original.path)/\(file)") }
    var generator = SeededGenerator(seed: 6)
    var outcomes: [String: Int] = [:]
    for file in files {
      let size = try #require(contents[file]).count
      // Every part of the file, at a place drawn anew.
      for part in 0..<Self.parts {
        let place = min(size - 1, part * size / Self.parts + generator.index(below: max(1, size / Self.parts)))
        let bit = UInt8(1) << UInt8(generator.below(8))
        let directory = try StorageTests.Directory()
        for (name, data) in contents { try data.write(to: URL(filePath: "\(directory.path)/\(name)")) }
        try Data().write(to: URL(filePath: "\(directory.path)/raft.initialised"))
        try directory.overwrite(file) { $0[place] ^= bit }
        let outcome = try judge(directory.path, promised, "\(file) at \(place)")
        outcomes[outcome, default: 0] += 1
      }
    }
    let (healed, whole) = (outcomes["heals", default: 0], outcomes["whole", default: 0])
    #expect(healed > 0 && whole > Self.parts / 2, "\(outcomes)")
  }

  private static let parts = 40

  /// What becomes of a damaged directory: it is refused, whole, or knows what it lacks.
  private func judge(_ directory: String, _ promised: RecoveredState, _ place: String) throws -> String {
    let found: RecoveredState
    do { found = try store(in: directory).load() } catch is StorageError { return "refused" }
    #expect(found.hardState == promised.hardState, "\(place): term or vote forgotten")
    if found.entries == promised.entries && found.healUntil == nil { return "whole" }
    #expect(found.healUntil == promised.last, "\(place): \(found.entries.count) entries, and nothing is said")
    let again = try store(in: directory).load()
    #expect(again == found, "\(place): the next start knows less")
    // The others give back what is missing.
    let missing = promised.entries.filter { $0.index > found.last.index || !found.entries.contains($0) }
    if let first = missing.first {
      try store(in: directory).write(
        Persistence(truncateFrom: first.index <= found.last.index ? first.index : nil, entries: missing))
    }
    let healed = try store(in: directory).load()
    #expect(healed == promised, "\(place): not whole again")
    return "heals"
  }

  @Test func `the only voter is refused when its log lost entries, until somebody accepts the loss`() throws {
    let directory = try StorageTests.Directory()
    _ = try leave(ClusterConfiguration(voters: [name("n1")]), in: directory)
    try directory.overwrite("raft.db-wal") { $0[$0.count / 2] ^= 4 }
    for _ in 0..<2 {
      do {
        _ = try store(in: directory.path).load()
        Issue.record("the loss was not noticed")
      } catch let error as StorageError {
        guard case .shortened(_, let last, 12) = error else { throw error }
        #expect(last < 12 && "\(error)".contains("mesh-node cluster recover-quorum"))
      }
      // Looking changes nothing of that.
      #expect(try OfflineRecovery.read(directory: directory.path, cluster: "c", node: name("n1")).log.healUntil != nil)
    }
    try directory.recover(name("n1"))
    let found = try store(in: directory.path).load()
    #expect(found.healUntil == nil && found.voters == [name("n1")] && found.hardState.term > Term(3))
  }

  /// What a node remembers apart from its log is decided, and may be all that is left of the end.
  @Test func `a survivor begins behind what it had applied, where its log ends before that`() throws {
    let directory = try StorageTests.Directory()
    let node = name("n1")
    var state = ControlState()
    for index in UInt64(1)...9 {
      _ = try state.apply(LogEntry(index: LogIndex(index), term: Term(1), payload: .noop))
    }
    do {
      try store(in: directory.path).write(Persistence(hardState: HardState(term: Term(1)), entries: [members(voters)]))
      try LocalStore(directory: directory.path).keep(state.snapshot())
    }
    #expect(try directory.recover(node) == state)
    let found = try store(in: directory.path).load()
    #expect(found.last.index > LogIndex(9) && found.voters == [node] && found.healUntil == nil)
  }

  @Test func `a log whose write-ahead log was deleted knows what it lacks`() throws {
    let directory = try StorageTests.Directory()
    let promised = try leave(voters, in: directory)
    try FileManager.default.removeItem(atPath: "\(directory.path)/raft.db-wal")
    let store = try store(in: directory.path)
    let found = try store.load()
    #expect(found.entries.isEmpty && found.healUntil == promised.last && found.hardState == promised.hardState)
    #expect(store.notes.count == 1 && store.notes[0].contains("had entry 12"))
  }

  @Test func `a crash between the database and its mark is no loss`() throws {
    let directory = try StorageTests.Directory()
    let first = Persistence(hardState: HardState(term: Term(1)), entries: [members(voters), entry(2, 1), entry(3, 1)])
    do { try store(in: directory.path).write(first) }
    let before = try bytes("\(directory.path)/raft.mark")
    do { try store(in: directory.path).write(Persistence(entries: [entry(4, 1)])) }
    try before.write(to: URL(filePath: "\(directory.path)/raft.mark"))
    let found = try store(in: directory.path).load()
    #expect(found.healUntil == nil && found.entries.count == 4)
  }

  @Test func `a log that got shorter, and ends lower than before, is no loss`() throws {
    let directory = try StorageTests.Directory()
    do {
      let store = try store(in: directory.path)
      try store.write(Persistence(hardState: HardState(term: Term(2)), entries: [members(voters), entry(2, 2), entry(3, 2)]))
      // The leader of a later term replaces entries of term 2 by older ones, before it has sent its own.
      let replaced = LogEntry(index: LogIndex(2), term: Term(1), payload: .noop)
      try store.write(Persistence(hardState: HardState(term: Term(5)), truncateFrom: LogIndex(2), entries: [replaced]))
    }
    let found = try store(in: directory.path).load()
    #expect(found.healUntil == nil && found.last == LogPosition(index: LogIndex(2), term: Term(1)))
  }

  /// Written by the first format, which had neither a mark nor the term of what is to be healed.
  @Test func `a data directory without a mark opens whole, and has one from then on`() throws {
    let directory = try StorageTests.Directory()
    let promised = try leave(voters, in: directory)
    try FileManager.default.removeItem(atPath: "\(directory.path)/raft.mark")
    #expect(try store(in: directory.path).load() == promised)
    try FileManager.default.removeItem(atPath: "\(directory.path)/raft.db")
    try Data("x".utf8).write(to: URL(filePath: "\(directory.path)/raft.db"))
    #expect(throws: StorageError.self) { try self.store(in: directory.path).load() }
  }

  @Test func `what a node stores is its owner's alone`() async throws {
    let directory = try StorageTests.Directory()
    let storage = try NodeStorage(directory: directory.path, cluster: "c", node: name("n1"))
    storage.write(Persistence(hardState: HardState(term: Term(1)))) { _ in }
    storage.set("incarnation", [7])
    for file in ["raft.db", "raft.db-wal", "local.db", "local.db-wal", "raft.mark"] {
      let attributes = try FileManager.default.attributesOfItem(atPath: "\(directory.path)/\(file)")
      #expect(attributes[.posixPermissions] as? Int == 0o600, "\(file)")
    }
    await withCheckedContinuation { done in storage.close { done.resume() } }
  }
}

private func name(_ text: String) -> NodeName {
  guard let name = try? NodeName(text) else { preconditionFailure("'\(text)' is not a name") }
  return name
}
