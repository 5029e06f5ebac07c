import Consensus
import Membership
import Primitives

/// Node-local durable state (`local.db`): the incarnation, the last applied control state and the registry entries.
///
/// Confined to whoever opened it.
final class LocalStore {
  private let database: Database
  private var registryStore: RegistryStore

  init(directory: String) throws(StorageError) {
    database = try Database(file: directory + "/local.db")
    registryStore = RegistryStore(database)
    try database.execute(
      "CREATE TABLE IF NOT EXISTS facts(key TEXT PRIMARY KEY, value BLOB NOT NULL, crc INTEGER NOT NULL) WITHOUT ROWID")
    try database.execute(
      "CREATE TABLE IF NOT EXISTS applied(idx INTEGER PRIMARY KEY, body BLOB NOT NULL, crc INTEGER NOT NULL)")
  }

  func value(_ key: String) throws(StorageError) -> [UInt8]? {
    var found: [UInt8]?
    try database.execute("SELECT value, crc FROM facts WHERE key = ?", [.text(key)]) { (row) throws(StorageError) in
      guard case .blob(let bytes) = row[0], row[1] == .integer(UInt64(CRC32C.checksum(of: bytes))) else {
        throw .corrupt(file: database.file, detail: "the checksum of '\(key)' does not match")
      }
      found = bytes
    }
    return found
  }

  /// Stores or, with nil, removes a value; on the disk when it returns.
  func set(_ key: String, _ value: [UInt8]?) throws(StorageError) {
    guard let value else { return try database.execute("DELETE FROM facts WHERE key = ?", [.text(key)]) }
    try database.execute(
      "INSERT OR REPLACE INTO facts(key, value, crc) VALUES(?, ?, ?)",
      [.text(key), .blob(value), .integer(UInt64(CRC32C.checksum(of: value)))])
  }

  /// Reads the whole file, so that damage shows at the start and not at some later write.
  func verify() throws(StorageError) {
    try database.execute("PRAGMA integrity_check(1)") { (row) throws(StorageError) in
      guard row == [.text("ok")] else { throw .corrupt(file: database.file, detail: "its pages do not fit together") }
    }
    for key in try keys() { _ = try value(key) }
    try database.execute("SELECT idx, body, crc FROM applied LIMIT 1")
    _ = try registryStore.saved()
    // A damaged header can make the file read-only.
    try database.execute("DELETE FROM facts WHERE 0")
  }

  func keys() throws(StorageError) -> [String] {
    var keys: [String] = []
    try database.execute("SELECT key FROM facts") { row in
      if case .text(let key) = row[0] { keys.append(key) }
    }
    return keys
  }

  // MARK: The registry

  func savedEntries() throws(StorageError) -> SavedRegistry? {
    if let whole = try value(StoredFact.registryEntries) { return SavedRegistry(bytes: whole) }
    return try registryStore.saved()
  }

  func keep(_ registry: Registry, wallSeconds: Int64) throws(StorageError) {
    try registryStore.keep(registry, wallSeconds: wallSeconds)
  }

  // MARK: The control state

  /// Returns the sizes of the stored state snapshot and of the entries after it, or nil if no state is stored.
  func controlBytes() throws(StorageError) -> (state: Int, entries: Int)? {
    var found: (state: Int, entries: Int)?
    try database.execute(
      "SELECT length(value), (SELECT ifnull(sum(length(body)), 0) FROM applied) FROM facts WHERE key = ?",
      [.text(StoredFact.controlState)]
    ) { row in
      if case .integer(let state) = row[0], case .integer(let entries) = row[1] { found = (Int(state), Int(entries)) }
    }
    return found
  }

  /// Replaces the stored control state with a full snapshot.
  func keep(_ state: [UInt8]) throws(StorageError) {
    try database.transaction { () throws(StorageError) in
      try set(StoredFact.controlState, state)
      try database.execute("DELETE FROM applied")
    }
  }

  /// Stores the entries that were applied since the last stored state.
  func keep(_ entries: [LogEntry]) throws(StorageError) {
    try database.transaction { () throws(StorageError) in
      for entry in entries {
        let body = entry.stored
        try database.execute(
          "INSERT OR REPLACE INTO applied(idx, body, crc) VALUES(?, ?, ?)",
          [.integer(entry.index.number), .blob(body), .integer(UInt64(CRC32C.checksum(of: body)))])
      }
    }
  }

  /// Loads the stored state. Replay stops at an unreadable entry, which yields a stale but consistent state.
  func controlState() throws(StorageError) -> ControlState? {
    guard let bytes = try value(StoredFact.controlState), var state = try? ControlState(restoring: bytes) else { return nil }
    var isWhole = true
    try database.execute("SELECT body, crc FROM applied WHERE idx > ? ORDER BY idx", [.integer(state.applied.index.number)]) {
      row in
      guard isWhole, case .blob(let body) = row[0], row[1] == .integer(UInt64(CRC32C.checksum(of: body))),
        let entry = LogEntry(stored: body), (try? state.apply(entry)) != nil
      else {
        isWhole = false
        return
      }
    }
    return state
  }
}

extension LogEntry {
  /// The encoded form that is stored in a database row.
  var stored: [UInt8] {
    var writer = ByteWriter(reserving: 64)
    writer.uint64(index.number)
    writer.uint64(term.number)
    payload.encode(to: &writer)
    return writer.bytes
  }

  init?(stored: [UInt8]) {
    var reader = ByteReader(stored)
    guard let index = try? reader.uint64(), let term = try? reader.uint64(), let payload = try? Payload(from: &reader),
      reader.isAtEnd
    else { return nil }
    self.init(index: LogIndex(index), term: Term(term), payload: payload)
  }
}
