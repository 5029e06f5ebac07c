import Primitives

/// Replicated records that do not configure the mesh: leases, events and custom resources of the Kubernetes API, the
/// Kubernetes metadata of configuration objects, and `MeshRecords`. Writing them makes no configuration revision.
///
/// A record with the key of a configuration object is deleted with that object.
public struct AuxiliaryStore: Sendable, Equatable {
  public private(set) var records = ObjectTable()
  /// An index of `records`.
  public private(set) var mesh = MeshRecords()
  /// The last entry that changed a record; zero in a cluster that never had one.
  public private(set) var revision = LogIndex.zero
  /// The recent writes, oldest first. It is complete for all log entries after `compacted`.
  public private(set) var history: [Write] = []
  public private(set) var compacted = LogIndex.zero
  private(set) var bytes = 0
  private var historyBytes = 0

  public struct Write: Sendable, Equatable {
    public let index: LogIndex
    public let key: RecordKey
    public let before: ObjectRecord?

    fileprivate var cost: Int { AuxiliaryStore.cost(key, before?.bytes ?? []) }
  }

  /// Returns an upper bound on the record's size in a snapshot.
  private static func cost(_ key: RecordKey, _ bytes: [UInt8]?) -> Int {
    let numbersAndLengths = 48
    return bytes.map { $0.count + key.description.utf8.count + numbersAndLengths } ?? 0
  }

  func growth(by change: AuxiliaryChange) -> Int {
    let replaced = (change.puts.map(\.key) + change.deletes).reduce(0) { $0 + Self.cost($1, records[$1]?.bytes) }
    return change.puts.reduce(-replaced) { $0 + Self.cost($1.key, $1.bytes) }
  }

  /// Writes a record, or deletes it if `content` is nil.
  mutating func set(_ key: RecordKey, to content: [UInt8]?, at index: LogIndex) {
    let old = records[key]
    guard old?.bytes != content else { return }
    records[key] = content.map { ObjectRecord(bytes: $0, created: old?.created ?? index, version: index) }
    mesh.set(key, to: records[key])
    bytes += Self.cost(key, content) - Self.cost(key, old?.bytes)
    revision = index
    remember(Write(index: index, key: key, before: old))
  }

  /// Bumps the revision when kubeconfigs change, so that a node that has caught up for a request sees every revocation.
  mutating func advance(to index: LogIndex) { revision = index }

  private mutating func remember(_ write: Write) {
    history.append(write)
    historyBytes += write.cost
    while history.count > ControlLimits.auxiliaryWritesMax || historyBytes > ControlLimits.auxiliaryHistoryBytesMax {
      let oldest = history.removeFirst()
      historyBytes -= oldest.cost
      compacted = oldest.index
    }
  }
}

extension AuxiliaryStore {
  func encode(to writer: inout ByteWriter) {
    writer.varint(revision.number)
    writer.varint(compacted.number)
    writer.count(records.count)
    for (key, record) in records.sorted(by: { $0.key < $1.key }) {
      key.encode(to: &writer)
      record.encode(to: &writer)
    }
    writer.count(history.count)
    for write in history {
      writer.varint(write.index.number)
      write.key.encode(to: &writer)
      writer.bool(write.before != nil)
      if let before = write.before { before.encode(to: &writer) }
    }
  }

  init(from reader: inout ByteReader) throws(ByteError) {
    self.init()
    revision = LogIndex(try reader.boundedNumber())
    compacted = LogIndex(try reader.boundedNumber())
    for _ in 0..<(try reader.count(max: ControlLimits.objectsMax)) {
      let key = try RecordKey(from: &reader)
      let record = try ObjectRecord(from: &reader)
      records[key] = record
      mesh.set(key, to: record)
      bytes += Self.cost(key, record.bytes)
    }
    for _ in 0..<(try reader.count(max: ControlLimits.auxiliaryWritesMax)) {
      let index = LogIndex(try reader.boundedNumber())
      let key = try RecordKey(from: &reader)
      remember(Write(index: index, key: key, before: try reader.bool() ? try ObjectRecord(from: &reader) : nil))
    }
  }
}
