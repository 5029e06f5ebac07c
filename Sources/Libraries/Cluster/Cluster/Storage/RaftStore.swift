import Consensus
import Glibc
import Networking
import Primitives

/// The durable state of a Raft server: term, vote, log and snapshot, in the SQLite file `raft.db`.
///
/// Every row of that state has a checksum, which is verified on loading. A large snapshot's contents may be in a separate file
/// (`SnapshotFiles`). A `Watermark`, stored beside the database, reveals whether the database has lost its latest writes. The
/// store is not thread-safe: only its owner may use it.
final class RaftStore {
  private static let format: UInt64 = 1
  /// The format version used while the snapshot's state is in a separate file.
  private static let formatWithSnapshotFile: UInt64 = 2
  let snapshotFiles: SnapshotFiles
  /// The snapshot whose file was written last.
  var staged: (index: LogIndex, digest: Digest)?
  let database: Database
  private let marks: WatermarkFile
  /// The high-water mark of everything written.
  private var mark = Watermark()
  /// Warnings for the operator about the loaded state.
  private(set) var notes: [String] = []
  private var file: String { database.file }

  /// Opens or creates the store of `node` in `cluster`; the directory's lock is held by the caller.
  init(directory: String, cluster: String, node: NodeName) throws(StorageError) {
    let file = directory + "/raft.db"
    let marker = directory + "/raft.initialised"
    let isUsed = access(marker, F_OK) == 0
    // SQLite takes an empty file for a new database; a server that forgot its vote could vote twice.
    if isUsed && Self.byteCount(of: file) == 0 { throw .missing(file: file) }
    database = try Database(file: file)
    snapshotFiles = SnapshotFiles(directory: directory)
    marks = try WatermarkFile(directory: directory)
    try createTables()
    try checkIdentity(isNew: !isUsed, cluster: cluster, node: node)
    if !isUsed {
      try database.checkpoint()
      try Self.create(marker)
    }
    mark = marks.latest ?? Watermark()
  }

  private static func byteCount(of file: String) -> Int {
    var status = stat()
    return stat(file, &status) == 0 ? Int(status.st_size) : 0
  }

  private static func create(_ marker: String) throws(StorageError) {
    let descriptor = open(marker, O_WRONLY | O_CREAT | O_CLOEXEC, 0o600)
    defer { if descriptor >= 0 { close(descriptor) } }
    guard descriptor >= 0, fsync(descriptor) == 0 else {
      throw .io(file: marker, detail: String(cString: strerror(errno)))
    }
    do { try syncDirectory(of: marker) } catch { throw .io(file: marker, detail: "\(error)") }
  }

  private func createTables() throws(StorageError) {
    let tables = [
      "CREATE TABLE IF NOT EXISTS meta(key TEXT PRIMARY KEY, value BLOB NOT NULL) WITHOUT ROWID",
      "CREATE TABLE IF NOT EXISTS hard_state(id INTEGER PRIMARY KEY, body BLOB NOT NULL, crc INTEGER NOT NULL)",
      "CREATE TABLE IF NOT EXISTS snapshot(id INTEGER PRIMARY KEY, head BLOB NOT NULL, crc INTEGER NOT NULL, state BLOB NOT NULL)",
      "CREATE TABLE IF NOT EXISTS entries(idx INTEGER PRIMARY KEY, body BLOB NOT NULL, crc INTEGER NOT NULL)",
    ]
    try database.transaction { () throws(StorageError) in
      for table in tables { try database.execute(table) }
    }
  }

  private func checkIdentity(isNew: Bool, cluster: String, node: NodeName) throws(StorageError) {
    var found: [String: [UInt8]] = [:]
    try database.execute("SELECT key, value FROM meta") { row in
      if case .text(let key) = row[0], case .blob(let value) = row[1] { found[key] = value }
    }
    let expected = [("cluster", cluster), ("node", node.string)]
    if found.isEmpty && isNew {
      return try database.transaction { () throws(StorageError) in
        try keep("format", "\(Self.format)")
        for (key, value) in expected { try keep(key, value) }
      }
    }
    guard let version = found["format"].flatMap({ parseDecimal($0) }) else {
      throw .corrupt(file: file, detail: "its format number is missing")
    }
    guard version <= Self.formatWithSnapshotFile else { throw .newerFormat(file: file, found: version) }
    for (key, value) in expected where found[key] != Array(value.utf8) {
      let text = String(decoding: found[key] ?? [], as: UTF8.self)
      throw .foreign(file: file, what: key, found: text, expected: value)
    }
  }

  private func keep(_ key: String, _ value: String) throws(StorageError) {
    try database.execute("INSERT OR REPLACE INTO meta(key, value) VALUES(?, ?)", [.text(key), .blob(Array(value.utf8))])
  }

  // MARK: Writing

  /// Writes the changes in one transaction, which is durable when this method returns.
  ///
  /// The watermark must never claim more than the database holds. So it is advanced after the commit, and lowered before a
  /// commit that shortens the log. To save a sync, an advanced watermark is synced only if the hard state (term or vote) has
  /// changed. After a power cut, the watermark may therefore lack the last few seconds of entries.
  func write(_ persistence: Persistence) throws(StorageError) {
    if persistence.shortensLog, mark.last != .zero {
      mark.last = .zero
      try marks.write(mark, isSynced: true)
    }
    let before = mark.hardState
    try commit(persistence)
    mark.note(persistence)
    try marks.write(mark, isSynced: mark.hardState != before)
  }

  /// Syncs the watermark file, so that the caller can time the disk.
  ///
  /// - Parameter writing: whether to write a page first. That measures a throttled disk, but would wear a healthy one.
  func probe(writing: Bool) throws(StorageError) {
    if writing { try marks.write(mark, isSynced: false) }
    try marks.sync()
  }

  private func commit(_ persistence: Persistence) throws(StorageError) {
    try database.transaction { () throws(StorageError) in
      if let snapshot = persistence.snapshot { try write(snapshot, resetsLog: persistence.resetsLog) }
      if let from = persistence.truncateFrom {
        try database.execute("DELETE FROM entries WHERE idx >= ?", [.integer(from.number)])
      }
      for entry in persistence.entries { try write(entry) }
      if let hardState = persistence.hardState { try write(hardState) }
    }
  }

  private func write(_ entry: LogEntry) throws(StorageError) {
    let body = entry.stored
    try database.execute(
      "INSERT INTO entries(idx, body, crc) VALUES(?, ?, ?)",
      [.integer(entry.index.number), .blob(body), checksum(body)])
  }

  private func write(_ hardState: HardState) throws(StorageError) {
    var writer = ByteWriter(reserving: 80)
    hardState.encode(to: &writer)
    try database.execute(
      "INSERT OR REPLACE INTO hard_state(id, body, crc) VALUES(1, ?, ?)", [.blob(writer.bytes), checksum(writer.bytes)])
  }

  private func write(_ snapshot: Snapshot, resetsLog: Bool) throws(StorageError) {
    var head = ByteWriter(reserving: 256)
    head.uint64(snapshot.position.index.number)
    head.uint64(snapshot.position.term.number)
    head.raw(snapshot.digest.bytes)
    LogEntry.Payload.configuration(snapshot.configuration).encode(to: &head)
    let isInFile = staged?.index == snapshot.position.index && staged?.digest == snapshot.digest
    try keep("format", "\(isInFile ? Self.formatWithSnapshotFile : Self.format)")
    try database.execute(
      "INSERT OR REPLACE INTO snapshot(id, head, crc, state) VALUES(1, ?, ?, ?)",
      [.blob(head.bytes), checksum(head.bytes), isInFile ? .integer(snapshot.position.index.number) : .blob(snapshot.state)])
    if resetsLog {
      try database.execute("DELETE FROM entries")
    } else {
      try database.execute("DELETE FROM entries WHERE idx <= ?", [.integer(snapshot.position.index.number)])
    }
  }

  private func checksum(_ bytes: [UInt8]) -> Database.Value { .integer(UInt64(CRC32C.checksum(of: bytes))) }

  /// Whether the disk has enough free space and a test write succeeds.
  func hasRoom() throws(StorageError) -> Bool {
    let free: UInt64
    do { free = try DiskSpace(at: file).freeBytes } catch {
      throw .io(file: file, detail: String(cString: strerror(error.code)))
    }
    guard free >= ClusterLimits.roomBytesMin else { return false }
    do { try database.transaction { () throws(StorageError) in try write(try loadHardState()) } } catch {
      guard case .full = error else { throw error }
      return false
    }
    return true
  }

  // MARK: Loading

  /// Loads and verifies everything. Damaged data that peers can resend is dropped and marked as missing. An incomplete log that
  /// no peer has is refused, unless `acceptsLoss`.
  func load(acceptsLoss: Bool = false) throws(StorageError) -> RecoveredState {
    let watermark = marks.latest
    var state = RecoveredState(hardState: try loadHardState(orAs: watermark), snapshot: try loadSnapshot())
    state.entries = try loadEntries(after: state.snapshot, mayDrop: acceptsLoss ? true : watermark?.hasOthers)
    state.healUntil = try loadHealing(last: state.last, term: state.hardState.term)
    let start = state.snapshot?.position ?? .zero
    if let first = state.entries.first, first.index != start.index.next {
      throw .corrupt(file: file, detail: "the Raft log starts at \(first.index) where \(start.index.next) is expected")
    }
    // `hold` changes `state`: it restores the term and vote from the watermark, and marks lost entries for repair.
    let isBehindWatermark = watermark.map { state.hold(to: $0) } ?? false
    let hasOtherVoters = watermark?.hasOthers ?? (state.voters.count > 1)
    if let target = state.healUntil, !hasOtherVoters, !acceptsLoss {
      throw .shortened(file: file, last: state.last.index.number, lost: target.index.number)
    }
    guard state.last.term <= state.hardState.term else {
      throw .corrupt(file: file, detail: "the Raft log has entries of a later term than the server's")
    }
    if isBehindWatermark { try keep(state.hardState, healUntil: state.healUntil) }
    var found = Watermark(state)
    // The current voter configuration may be among the missing entries.
    if state.healUntil != nil { found.hasOthers = hasOtherVoters }
    if mark != found {
      mark = found
      try marks.write(mark, isSynced: true)
    }
    notes = Self.words(state, isBehindWatermark: isBehindWatermark)
    return state
  }

  private static func words(_ state: RecoveredState, isBehindWatermark: Bool) -> [String] {
    if let target = state.healUntil {
      return [
        "the Raft log on this disk ends at entry \(state.last.index), but had entry \(target.index): this node neither votes nor leads "
          + "until the other voters have sent it the missing entries; check the disk"
      ]
    }
    return isBehindWatermark
      ? ["the Raft log on this disk came back older than it was; its term and vote were kept elsewhere; check the disk"] : []
  }

  /// Persists the state that was recovered from the watermark.
  private func keep(_ hardState: HardState, healUntil: LogPosition?) throws(StorageError) {
    try database.transaction { () throws(StorageError) in
      try write(hardState)
      if let healUntil { try keep(healUntil: healUntil) }
    }
  }

  /// Loads the term and vote. If they are corrupt, restores them from the watermark.
  private func loadHardState(orAs watermark: Watermark?) throws(StorageError) -> HardState {
    do { return try loadHardState() } catch {
      guard case .corrupt = error, let watermark else { throw error }
      try keep(watermark.hardState, healUntil: nil)
      return watermark.hardState
    }
  }

  private func loadHardState() throws(StorageError) -> HardState {
    var bodies: [[UInt8]] = []
    try database.execute("SELECT body, crc FROM hard_state") { (row) throws(StorageError) in
      bodies.append(try verified(row[0], row[1], what: "the term and vote"))
    }
    guard let body = bodies.first else { return HardState() }
    var reader = ByteReader(body)
    do { return try HardState(from: &reader) } catch {
      throw .corrupt(file: file, detail: "the term and vote cannot be read")
    }
  }

  private func loadSnapshot() throws(StorageError) -> Snapshot? {
    var rows: [(head: [UInt8], state: Database.Value)] = []
    try database.execute("SELECT head, crc, state FROM snapshot") { (row) throws(StorageError) in
      rows.append((try verified(row[0], row[1], what: "the snapshot"), row[2]))
    }
    guard var row = rows.first else { return nil }
    if case .integer(let index) = row.state { row.state = .blob(try snapshotFiles.read(at: LogIndex(index))) }
    guard case .blob(let state) = row.state, let snapshot = Self.snapshot(head: row.head, state: state), snapshot.isIntact
    else { throw .corrupt(file: file, detail: "the snapshot does not match its checksum") }
    return snapshot
  }

  private static func snapshot(head: [UInt8], state: [UInt8]) -> Snapshot? {
    var reader = ByteReader(head)
    guard let index = try? reader.uint64(), let term = try? reader.uint64(),
      let digest = (try? reader.bytes(count: Digest.byteCount)).flatMap({ Digest(bytes: $0) }),
      case .configuration(let configuration)? = try? LogEntry.Payload(from: &reader)
    else { return nil }
    let position = LogPosition(index: LogIndex(index), term: Term(term))
    return Snapshot(position: position, configuration: configuration, state: state, digest: digest)
  }

  /// Loads the entries, stopping before the first corrupt one if peers can resend the rest.
  ///
  /// - Parameter mayDrop: whether corrupt entries may be dropped. If nil, they may be if the intact part names several voters.
  private func loadEntries(after snapshot: Snapshot?, mayDrop: Bool?) throws(StorageError) -> [LogEntry] {
    var entries: [LogEntry] = []
    do { try readEntries(into: &entries) } catch {
      let kept = RecoveredState(snapshot: snapshot, entries: entries)
      guard case .corrupt = error, mayDrop ?? (kept.voters.count > 1) else { throw error }
      try dropEntries(from: kept.last.index.next)
    }
    return entries
  }

  /// Removes a corrupt entry and all later ones, and records how far this server had acknowledged the log.
  private func dropEntries(from index: LogIndex) throws(StorageError) {
    var last = LogIndex.zero
    try database.execute("SELECT max(idx) FROM entries") { row in
      if case .integer(let number) = row[0] { last = LogIndex(number) }
    }
    // The entries' terms may themselves be corrupt, but none can exceed the server's own term.
    let promised = mark.last.index >= last ? mark.last : LogPosition(index: last, term: try loadHardState(orAs: mark).term)
    try database.transaction { () throws(StorageError) in
      try database.execute("DELETE FROM entries WHERE idx >= ?", [.integer(index.number)])
      try keep(healUntil: promised)
    }
  }

  private static let healKey = "heal until"
  private static let healTermKey = "heal until term"

  private func keep(healUntil position: LogPosition) throws(StorageError) {
    try keep(Self.healKey, "\(position.index.number)")
    try keep(Self.healTermKey, "\(position.term.number)")
  }

  /// The position up to which the log still needs repair, if any. Older versions stored only the index.
  private func loadHealing(last: LogPosition, term: Term) throws(StorageError) -> LogPosition? {
    var numbers: [String: UInt64] = [:]
    try database.execute("SELECT key, value FROM meta WHERE key IN (?, ?)", [.text(Self.healKey), .text(Self.healTermKey)]) {
      row in
      if case .text(let key) = row[0], case .blob(let text) = row[1] { numbers[key] = parseDecimal(text) }
    }
    guard let index = numbers[Self.healKey] else { return nil }
    let target = LogPosition(index: LogIndex(index), term: numbers[Self.healTermKey].map { Term($0) } ?? term)
    if target.isAhead(of: last) { return target }
    try forgetHealing()
    return nil
  }

  /// Clears the repair marker, because the lost entries are either restored or unrecoverable.
  func forgetHealing() throws(StorageError) {
    try database.execute("DELETE FROM meta WHERE key IN (?, ?)", [.text(Self.healKey), .text(Self.healTermKey)])
  }

  private func readEntries(into entries: inout [LogEntry]) throws(StorageError) {
    try database.execute("SELECT idx, body, crc FROM entries ORDER BY idx") { (row) throws(StorageError) in
      let body = try verified(row[1], row[2], what: "a log entry after \(entries.last?.index ?? .zero)")
      guard let entry = LogEntry(stored: body), row[0] == .integer(entry.index.number) else {
        throw .corrupt(file: file, detail: "a log entry after \(entries.last?.index ?? .zero) cannot be read")
      }
      if let last = entries.last, last.index.next != entry.index || last.term > entry.term {
        throw .corrupt(file: file, detail: "the Raft log has no entry \(last.index.next)")
      }
      entries.append(entry)
    }
  }

  private func verified(
    _ body: Database.Value, _ crc: Database.Value, what: String
  ) throws(StorageError) -> [UInt8] {
    guard case .blob(let bytes) = body, crc == checksum(bytes) else {
      throw .corrupt(file: file, detail: "the checksum of \(what) does not match")
    }
    return bytes
  }
}
