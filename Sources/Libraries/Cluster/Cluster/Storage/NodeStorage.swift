import Consensus
import Glibc
import Membership
import Networking
import Primitives
import Synchronization

/// All of a node's persistent state, in one locked data directory. One thread writes the Raft log, and another the rest.
public final class NodeStorage: Sendable {
  private struct Stores {
    let lock: DirectoryLock
    let raft: RaftStore
  }

  /// The Raft state that was persisted before this start.
  public let recovered: RecoveredState
  /// Warnings for the operator about the files that were found, one line each.
  public let notes: [String]
  /// The open stores, or nil once closed. Only the storage thread takes the lock, except before it has any work.
  private let stores: Mutex<Stores?>
  private let executor: StorageExecutor
  private let local: Mutex<LocalStore?>
  private let snapshotFiles: SnapshotFiles
  /// The thread for writes whose size grows with the mesh, so that they never delay Raft log appends.
  private let background: StorageExecutor

  /// Opens or creates the stores of `node` in an existing directory and verifies them; blocks while it reads.
  public init(directory: String, cluster: String, node: NodeName) throws(StorageError) {
    // Make a write beyond `ulimit -f` fail with an error instead of killing the process.
    signal(SIGXFSZ, SIG_IGN)
    let lock = try DirectoryLock(directory: directory)
    let raft = try RaftStore(directory: directory, cluster: cluster, node: node)
    recovered = try raft.load()
    let kept = recovered.snapshot?.position.index
    snapshotFiles = raft.snapshotFiles
    snapshotFiles.remove { $0 != kept }
    let repair = try LocalStoreRepair(directory: directory).run()
    local = Mutex(try LocalStore(directory: directory))
    notes = raft.notes + [repair].compactMap(\.self)
    stores = Mutex(Stores(lock: lock, raft: raft))
    background = StorageExecutor()
    executor = StorageExecutor()
  }

  /// Writes on the storage thread; `completion` runs there when the write is on the disk, or cannot be. Writes are done
  /// in the order of the calls.
  public func write(_ persistence: Persistence, completion: @escaping @Sendable ((any Error)?) -> Void) {
    executor.run {
      let error = self.stores.withLock { stores in Self.attempt(stores) { try $0.raft.write(persistence) } }
      if error == nil, let index = persistence.snapshot?.position.index {
        self.background.run { self.snapshotFiles.remove { $0 < index } }
      }
      completion(error)
    }
  }

  /// Probes the Raft log's disk with an fsync, queued in order with `write` calls. It changes no data.
  func probe(writing: Bool, completion: @escaping @Sendable ((any Error)?) -> Void) {
    executor.run { completion(self.stores.withLock { Self.attempt($0) { try $0.raft.probe(writing: writing) } }) }
  }

  /// Encodes the state of a snapshot and, if it is large, writes it ahead, so that `write` only has to refer to it.
  func stageSnapshot(
    at index: LogIndex, encode: @escaping @Sendable () -> [UInt8], completion: @escaping @Sendable ([UInt8], Digest) -> Void
  ) {
    background.run {
      let state = encode()
      let digest = Digest(bytes: SHA256.hash(state)) ?? Digest(of: state)
      // Without a file the state goes into the database, whose write reports a full or failing disk.
      if state.count > ClusterLimits.inlineSnapshotBytesMax, (try? self.snapshotFiles.write(state, at: index)) != nil {
        self.stores.withLock { $0?.raft.staged = (index, digest) }
      }
      completion(state, digest)
    }
  }

  /// After a disk-full error, reloads the persisted Raft state once there is space, and yields nil until then. `completion` runs
  /// on the storage thread.
  public func recover(completion: @escaping @Sendable (Result<RecoveredState?, StorageError>) -> Void) {
    executor.run {
      completion(
        Result { () throws(StorageError) in
          // The result is nil in two ways, which the caller treats alike: the store is closed, or the disk has no room.
          let state = try self.withRaftStore { (store) throws(StorageError) in try store.hasRoom() ? try store.load() : nil }
          return state.flatMap { $0 }
        })
    }
  }

  /// Stores a node-local fact, or removes it with nil, like `write`.
  public func set(_ key: String, _ value: [UInt8]?, completion: @escaping @Sendable ((any Error)?) -> Void = { _ in }) {
    background.run { completion(self.withLocalStore { try $0.set(key, value) }) }
  }

  /// Saves a full `ControlState.snapshot` to serve from after a restart.
  public func keep(_ state: [UInt8]) async throws { try await writeInBackground { try $0.keep(state) } }

  /// Saves the entries applied since the last saved state.
  public func keep(_ entries: [LogEntry]) async throws { try await writeInBackground { try $0.keep(entries) } }

  /// Saves other nodes' registry entries that changed since the last call. A failed write is retried with the next call.
  public func keep(_ registry: Registry, wallSeconds: Int64) async {
    try? await writeInBackground { try $0.keep(registry, wallSeconds: wallSeconds) }
  }

  private func writeInBackground(_ body: @escaping @Sendable (LocalStore) throws -> Void) async throws {
    let failure: (any Error)? = await withCheckedContinuation { done in
      background.run { done.resume(returning: self.withLocalStore(body)) }
    }
    if let failure { throw failure }
  }

  /// Loads the saved registry entries. It blocks, so use it only at start-up.
  public func savedEntries() throws(StorageError) -> SavedRegistry? {
    try local.withLock { (store) throws(StorageError) in try store?.savedEntries() }
  }

  /// Returns the sizes of the saved control state and of the entries after it. It blocks, so use it only at start-up.
  public func controlBytes() throws(StorageError) -> (state: Int, entries: Int)? {
    try local.withLock { (store) throws(StorageError) in try store?.controlBytes() }
  }

  /// The control state as last kept; blocks, so it is for starting up.
  public func controlState() throws(StorageError) -> ControlState? {
    try local.withLock { (store) throws(StorageError) in try store?.controlState() }
  }

  /// Runs `body` on the Raft store, between two writes; nil once closed. Blocks.
  func withRaftStore<Answer: Sendable>(
    _ body: @Sendable (RaftStore) throws(StorageError) -> Answer
  ) throws(StorageError) -> Answer? {
    try stores.withLock { (stores) throws(StorageError) in
      guard let stores else { return nil }
      return try body(stores.raft)
    }
  }

  /// Whether the stopped node with this data directory has left its cluster.
  public static func hasDeparted(from directory: String) -> Bool {
    fileExists("\(directory)/local.db") && (try? LocalStore(directory: directory).value(StoredFact.departure)) != nil
  }

  /// Reads a node-local fact; blocks, so it is for starting up.
  public func value(_ key: String) throws(StorageError) -> [UInt8]? {
    try local.withLock { (store) throws(StorageError) in try store?.value(key) }
  }

  /// Closes the files and frees the directory after the writes handed over before; later ones fail.
  public func close(completion: @escaping @Sendable () -> Void = {}) {
    executor.run {
      self.background.run {
        self.local.withLock { $0 = nil }
        self.stores.withLock { $0 = nil }
        completion()
      }
      self.background.stop()
    }
    executor.stop()
  }

  private func withLocalStore(_ body: @Sendable (LocalStore) throws -> Void) -> (any Error)? {
    let error = local.withLock { Self.attempt($0, body) }
    // The next start repairs this file, so do not tell the operator to treat the disk as lost.
    if case .corrupt(let file, let detail)? = error as? StorageError { return StorageError.io(file: file, detail: detail) }
    return error
  }

  private static func attempt<Store>(_ store: Store?, _ body: @Sendable (Store) throws -> Void) -> (any Error)? {
    guard let store else { return StorageError.io(file: "the data directory", detail: "it is closed") }
    do { try body(store) } catch { return error }
    return nil
  }
}
