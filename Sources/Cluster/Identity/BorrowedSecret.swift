import Consensus

/// Values of a Secret that a control node has opened for a worker node, which has no key.
public struct BorrowedSecret: Codable, Hashable, Sendable {
  public let namespace: String
  public let name: String
  /// The entries of the log that created the Secret, and that wrote these values.
  public let created: UInt64
  public let version: UInt64
  /// False where the values are only its CA certificates.
  public let isWhole: Bool
  public let values: [String: [UInt8]]

  public init(_ key: RecordKey, _ record: ObjectRecord, isWhole: Bool, values: [String: [UInt8]]) {
    (namespace, name, created, version) = (key.namespace, key.name, record.created.number, record.version.number)
    (self.isWhole, self.values) = (isWhole, values)
  }

  public var key: RecordKey { RecordKey(group: "", kind: "Secret", namespace: namespace, name: name) }
}
