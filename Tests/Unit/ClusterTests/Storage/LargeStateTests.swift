import Dispatch
import FoundationEssentials
import Primitives
import Testing

@testable import Cluster
@testable import Consensus

struct LargeStateTests {
  private let directory: StorageTests.Directory
  private let state = [UInt8](repeating: 7, count: ClusterLimits.inlineSnapshotBytesMax + 1)

  init() throws { directory = try StorageTests.Directory() }

  private func storage() throws -> NodeStorage {
    try NodeStorage(directory: directory.path, cluster: "c", node: NodeName("n1"))
  }
  private func store() throws -> RaftStore { try RaftStore(directory: directory.path, cluster: "c", node: NodeName("n1")) }
  private func files() throws -> [String] {
    try FileManager.default.contentsOfDirectory(atPath: directory.path).filter { $0.contains("snapshot") }
  }
  private func compaction(_ index: UInt64) -> Persistence {
    let position = LogPosition(index: LogIndex(index), term: Term(1))
    return Persistence(
      hardState: HardState(term: Term(1)),
      snapshot: Snapshot(position: position, configuration: ClusterConfiguration(), state: state))
  }
  private func write(_ persistence: Persistence, to storage: NodeStorage) async {
    let error = await withCheckedContinuation { done in storage.write(persistence) { done.resume(returning: $0) } }
    #expect(error == nil)
  }
  private func stage(_ index: UInt64, in storage: NodeStorage) async {
    await withCheckedContinuation { done in
      storage.stageSnapshot(at: LogIndex(index), encode: { [state] in state }, completion: { _, _ in done.resume() })
    }
  }
  private func close(_ storage: NodeStorage) async { await withCheckedContinuation { done in storage.close { done.resume() } } }

  /// Leaves the directory as a crash does while snapshot 9 is written, after snapshot 5.
  private func crash() throws {
    let store = try store()
    for index: UInt64 in [5, 9] { try store.snapshotFiles.write(state, at: LogIndex(index)) }
    store.staged = (LogIndex(5), Digest(of: state))
    try store.write(compaction(5))
  }

  @Test func `the log is written while a snapshot is made`() async throws {
    let (storage, written) = (try storage(), DispatchSemaphore(value: 0))
    let encode: @Sendable () -> [UInt8] = { written.wait(timeout: .now() + 60) == .success ? [1] : [] }
    let made: [UInt8] = await withCheckedContinuation { done in
      storage.stageSnapshot(at: LogIndex(1), encode: encode) { bytes, _ in done.resume(returning: bytes) }
      storage.write(Persistence(hardState: HardState(term: Term(1)))) { _ in written.signal() }
    }
    #expect(made == [1])
    await close(storage)
  }

  @Test func `a large snapshot stays out of the database`() async throws {
    let storage = try storage()
    for index: UInt64 in [5, 9] {
      await stage(index, in: storage)
      await write(compaction(index), to: storage)
    }
    await stage(12, in: storage)
    #expect(try files().sorted() == ["raft.snapshot.12", "raft.snapshot.9"])
    let written = try #require(FileManager.default.contents(atPath: directory.path + "/raft.db-wal"))
    #expect(written.count < state.count / 2)
    await close(storage)
    #expect(try store().load().snapshot == compaction(9).snapshot)
  }

  @Test func `after a crash the snapshot that the log names is read, and others are removed`() async throws {
    try crash()
    let storage = try storage()
    #expect(storage.recovered.snapshot == compaction(5).snapshot)
    #expect(try files() == ["raft.snapshot.5"])
    await close(storage)
  }

  @Test func `a damaged or missing snapshot file is refused`() throws {
    try crash()
    try directory.overwrite("raft.snapshot.5") { $0[100] ^= 1 }
    #expect(throws: StorageError.self) { try store().load() }
    try FileManager.default.removeItem(atPath: directory.path + "/raft.snapshot.5")
    #expect(throws: StorageError.self) { try store().load() }
  }

  @Test func `objects are listed in the order of their keys`() {
    var random = SeededGenerator(seed: 1)
    let fields = ["", "\0", "a", "a\0", "abcdefg", "abcdefgh", "abcdefghi", "\u{E9}", "e\u{301}", "\u{10FFFF}"]
    func field() -> String { fields[random.index(below: fields.count)] }
    var table = ObjectTable()
    for _ in 0..<2_000 {
      table[RecordKey(group: field(), kind: field(), namespace: field(), name: field())] = ObjectRecord(
        bytes: [], created: .zero, version: .zero)
    }
    #expect(table.inKeyOrder { _ in true }.map(\.key) == table.keys.sorted())
  }
}
