import Membership
import Primitives

/// The registry rows of other nodes in `local.db`, a record each, so that a change costs the disk what it changes.
///
/// Records are found by their numbers, which are kept in memory: an index in the file would double the pages of each write.
struct RowStore {
  private struct Record {
    let id: UInt64
    let checksum: UInt32
  }

  private let database: Database
  private var records: [RowKey: Record] = [:]
  private var lastID: UInt64 = 0
  /// The registry's `changeMark` that the table is at; nil before the first write and after one that failed.
  private var mark: UInt64?

  init(_ database: Database) { self.database = database }

  /// Nil when there are none. A damaged record is left out: its row comes from a peer again.
  func saved() throws(StorageError) -> SavedRows? {
    var hasTable: Bool = false
    try database.execute("SELECT 1 FROM sqlite_master WHERE name = 'registry'") { _ in hasTable = true }
    guard hasTable else { return nil }
    var rows: [SignedRow] = []
    var latest: UInt64 = 0
    try scan { _, signed, savedAt in
      guard let signed else { return }
      rows.append(signed)
      latest = max(latest, savedAt)
    }
    return rows.isEmpty ? nil : SavedRows(rows: rows, savedAt: Int64(clamping: latest))
  }

  /// Writes the rows that have changed since the last call, in one transaction.
  ///
  /// - Parameter wallSeconds: now.
  mutating func keep(_ registry: Registry, wallSeconds: Int64) throws(StorageError) {
    let changed: Set<RowKey>? = mark.flatMap(registry.keysChanged(since:))?.filter { $0.owner != registry.owner }
    if changed?.isEmpty != true {
      mark = nil
      let database: Database = database
      try database.transaction { () throws(StorageError) in
        let keys: Set<RowKey> = if let changed { changed } else { try reindex().union(registry.keysOfOthers) }
        for key in keys.sorted() { try write(registry.signedRow(key), as: key, at: UInt64(max(0, wallSeconds))) }
      }
    }
    mark = registry.changeMark
  }

  /// Returns the keys in the table, which from now on is newer than the copy of `StoredFact.registryRows`.
  private mutating func reindex() throws(StorageError) -> Set<RowKey> {
    // Not at the start: the data directory of an earlier version has to open on a full disk, too.
    try database.execute(
      """
      CREATE TABLE IF NOT EXISTS registry(
        id INTEGER PRIMARY KEY, payload BLOB NOT NULL, signature BLOB NOT NULL, crc INTEGER NOT NULL, saved INTEGER NOT NULL)
      """)
    var found: [RowKey: Record] = [:]
    var damaged: [UInt64] = []
    var highest: UInt64 = 0
    try scan { id, signed, _ in
      highest = max(highest, id)
      guard let signed, let key = try? Row(payload: signed.payload).key, found[key] == nil else { return damaged.append(id) }
      found[key] = Record(id: id, checksum: Self.checksum(of: signed))
    }
    records = found
    lastID = highest
    for id in damaged { try delete(id) }
    try database.execute("DELETE FROM facts WHERE key = ?", [.text(StoredFact.registryRows)])
    return Set(found.keys)
  }

  private mutating func write(_ signed: SignedRow?, as key: RowKey, at wallSeconds: UInt64) throws(StorageError) {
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

  /// The row is nil where the record is damaged.
  private func scan(_ visit: (_ id: UInt64, _ row: SignedRow?, _ savedAt: UInt64) -> Void) throws(StorageError) {
    try database.execute("SELECT id, payload, signature, crc, saved FROM registry") { columns in
      guard case .integer(let id) = columns[0] else { return }
      guard case .blob(let payload) = columns[1], case .blob(let signature) = columns[2],
        case .integer(let savedAt) = columns[4]
      else { return visit(id, nil, 0) }
      let signed = SignedRow(payload: payload, signature: signature)
      visit(id, columns[3] == .integer(UInt64(Self.checksum(of: signed))) ? signed : nil, savedAt)
    }
  }

  private static func checksum(of signed: SignedRow) -> UInt32 { CRC32C.checksum(of: signed.payload + signed.signature) }
}
