import Primitives

/// The part of a transaction that writes auxiliary records, and the versions on which the whole transaction depends.
public struct AuxiliaryChange: Hashable, Sendable {
  public var puts: [ObjectPut] = []
  public var deletes: [RecordKey] = []
  /// The version that each record must still have, as the writer read it from `ControlState.version(of:)`.
  public var preconditions: [RecordKey: LogIndex] = [:]

  public init() {}

  public func encode(to writer: inout ByteWriter) {
    writer.count(puts.count)
    for put in puts {
      put.key.encode(to: &writer)
      writer.lengthPrefixed(put.bytes)
    }
    writer.count(deletes.count)
    for key in deletes { key.encode(to: &writer) }
    writer.count(preconditions.count)
    for (key, version) in preconditions.sorted(by: { $0.key < $1.key }) {
      key.encode(to: &writer)
      writer.varint(version.number)
    }
  }

  public init(from reader: inout ByteReader) throws(ByteError) {
    puts = try reader.list(max: ControlLimits.changesMax) { r throws(ByteError) in
      let key = try RecordKey(from: &r)
      return ObjectPut(key: key, bytes: Array(try r.lengthPrefixed(max: ControlLimits.objectBytesMax)))
    }
    deletes = try reader.list(max: ControlLimits.changesMax, RecordKey.init(from:))
    for _ in 0..<(try reader.count(max: ControlLimits.changesMax)) {
      let key = try RecordKey(from: &reader)
      preconditions[key] = LogIndex(try reader.boundedNumber())
    }
  }

  /// Whether the change is within the size limits that the receiving node's decoder enforces.
  public var isWithinLimits: Bool {
    let keys = puts.map(\.key) + deletes + preconditions.keys
    return max(puts.count, deletes.count, preconditions.count) <= ControlLimits.changesMax
      && puts.allSatisfy { $0.bytes.count <= ControlLimits.objectBytesMax }
      && keys.flatMap { [$0.group, $0.kind, $0.namespace, $0.name] }.allSatisfy {
        $0.utf8.count <= ControlLimits.keyFieldBytesMax
      }
  }
}

extension ControlState {
  /// The last entry that changed a configuration object or an auxiliary record.
  public var storeRevision: LogIndex { max(revision, auxiliary.revision) }

  /// The last entry that wrote the object or the auxiliary record of a key; zero when there is neither.
  public func version(of key: RecordKey) -> LogIndex {
    max(objects[key]?.version ?? .zero, auxiliary.records[key]?.version ?? .zero)
  }

  public func meetsPreconditions(of change: AuxiliaryChange) -> Bool {
    change.preconditions.allSatisfy { version(of: $0.key) == $0.value }
  }

  func refusal(of change: AuxiliaryChange) -> Outcome? {
    guard meetsPreconditions(of: change) else { return .conflict(revision: revision) }
    let created = change.puts.count { auxiliary.records[$0.key] == nil }
    guard auxiliary.records.count + created <= ControlLimits.objectsMax else { return .limit(.objects) }
    return nil
  }

  /// Bytes of all auxiliary records once a transaction is applied.
  func auxiliaryBytes(after change: ObjectTransaction) -> Int {
    auxiliary.bytes + (change.auxiliary.map(auxiliary.growth) ?? 0)
  }

  mutating func writeAuxiliary(_ change: ObjectTransaction, at index: LogIndex) {
    for put in change.auxiliary?.puts ?? [] { auxiliary.set(put.key, to: put.bytes, at: index) }
    for key in change.deletes + (change.auxiliary?.deletes ?? []) { auxiliary.set(key, to: nil, at: index) }
  }
}
