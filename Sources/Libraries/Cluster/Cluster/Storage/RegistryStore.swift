import Membership
import Primitives

/// Stores other nodes' registry entries in `local.db`, one record each, so that only changed entries are written.
///
/// Records are found by their numbers, which are kept in memory: an index in the file would double the pages of each write.
struct RegistryStore {
  private struct Record {
    let id: UInt64
    let checksum: UInt32
  }

  private let database: Database
  private var records: [RegistryKey: Record] = [:]
  private var lastID: UInt64 = 0
  /// The registry's `changeMark` as of the last write. Nil before the first write and after a failed one.
  private var mark: UInt64?

  init(_ database: Database) { self.database = database }

  /// Returns nil if nothing is saved. Damaged records are skipped, and fetched from a peer again.
  func saved() throws(StorageError) -> SavedRegistry? {
    var hasTable: Bool = false
    try database.execute("SELECT 1 FROM sqlite_master WHERE name = 'registry'") { _ in hasTable = true }
    guard hasTable else { return nil }
    var entries: [SignedEntry] = []
    var latest: UInt64 = 0
    try scan { _, signed, savedAt in
      guard let signed else { return }
      entries.append(signed)
      latest = max(latest, savedAt)
    }
    return entries.isEmpty ? nil : SavedRegistry(entries: entries, savedAt: Int64(clamping: latest))
  }

  /// Writes the registry entries that changed since the last call, in one transaction.
  ///
  /// - Parameter wallSeconds: the current Unix time, which is saved with each written entry.
  mutating func keep(_ registry: Registry, wallSeconds: Int64) throws(StorageError) {
    // Nil means that the changes are unknown, so that the whole table has to be compared with the registry.
    let changed: Set<RegistryKey>? = mark.flatMap(registry.keysChanged(since:))?.filter { $0.owner != registry.owner }
    let isUpToDate: Bool = changed?.isEmpty ?? false
    if !isUpToDate {
      // If the transaction throws, the mark stays nil, and the next call compares everything.
      mark = nil
      let database: Database = database
      try database.transaction { () throws(StorageError) in
        let keys: Set<RegistryKey> = if let changed { changed } else { try reindex().union(registry.keysOfOthers) }
        for key in keys.sorted() { try write(registry.signedEntry(key), as: key, at: UInt64(max(0, wallSeconds))) }
      }
    }
    mark = registry.changeMark
  }

  /// Returns the keys in the table, which from now on supersedes the legacy copy in `StoredFact.registryEntries`.
  private mutating func reindex() throws(StorageError) -> Set<RegistryKey> {
    // Do this here and not at start-up, so that an older version's data directory opens even on a full disk.
    try database.execute(
      """
      CREATE TABLE IF NOT EXISTS registry(
        id INTEGER PRIMARY KEY, payload BLOB NOT NULL, signature BLOB NOT NULL, crc INTEGER NOT NULL, saved INTEGER NOT NULL)
      """)
    var found: [RegistryKey: Record] = [:]
    var damaged: [UInt64] = []
    var highest: UInt64 = 0
    try scan { id, signed, _ in
      highest = max(highest, id)
      guard let signed, let key = try? RegistryEntry(payload: signed.payload).key, found[key] == nil else {
        return damaged.append(id)
      }
      found[key] = Record(id: id, checksum: Self.checksum(of: signed))
    }
    records = found
    lastID = highest
    for id in damaged { try delete(id) }
    try database.execute("DELETE FROM facts WHERE key = ?", [.text(StoredFact.registryEntries)])
    return Set(found.keys)
  }

  private mutating func write(_ signed: SignedEntry?, as key: RegistryKey, at wallSeconds: UInt64) throws(StorageError) {
    guard let signed else {
      if let old = records.removeValue(forKey: key) { try delete(old.id) }
      return
    }
    let checksum: UInt32 = Self.checksum(of: signed)
    guard records[key]?.checksum != checksum else { return }
    let id: UInt64 = records[key]?.id ?? lastID &+ 1
    try database.execute(
      "INSERT OR REPLACE INTO registry(id, payload, signature, crc, saved) VALUES(?, ?, ?, ?, ?)",
      [.integer(id), .blob(signed.payload), .blob(signed.signature), .integer(UInt64(checksum)), .integer(wallSeconds)])
    records[key] = Record(id: id, checksum: checksum)
    lastID = max(lastID, id)
  }

  private func delete(_ id: UInt64) throws(StorageError) {
    try database.execute("DELETE FROM registry WHERE id = ?", [.integer(id)])
  }

  /// Visits every stored registry entry, passing nil for a corrupt one.
  private func scan(_ visit: (_ id: UInt64, _ entry: SignedEntry?, _ savedAt: UInt64) -> Void) throws(StorageError) {
    try database.execute("SELECT id, payload, signature, crc, saved FROM registry") { columns in
      guard case .integer(let id) = columns[0] else { return }
      guard case .blob(let payload) = columns[1], case .blob(let signature) = columns[2],
        case .integer(let savedAt) = columns[4]
      else { return visit(id, nil, 0) }
      let signed = SignedEntry(payload: payload, signature: signature)
      visit(id, columns[3] == .integer(UInt64(Self.checksum(of: signed))) ? signed : nil, savedAt)
    }
  }

  private static func checksum(of signed: SignedEntry) -> UInt32 { CRC32C.checksum(of: signed.payload + signed.signature) }
}
