import Consensus
import Primitives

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
    namespace = key.namespace
    name = key.name
    created = record.created.number
    version = record.version.number
    self.isWhole = isWhole
    self.values = values
  }

  public var key: RecordKey { RecordKey(group: "", kind: "Secret", namespace: namespace, name: name) }
}

extension BorrowedSecret {
  private static let fileFormat: UInt8 = 1

  /// The file in which a worker node keeps them.
  public static func file(of secrets: some Collection<BorrowedSecret>) -> [UInt8] {
    var writer = ByteWriter()
    writer.uint8(fileFormat)
    writer.count(secrets.count)
    for secret in secrets {
      writer.string(secret.namespace)
      writer.string(secret.name)
      writer.uint64(secret.created)
      writer.uint64(secret.version)
      writer.bool(secret.isWhole)
      writer.count(secret.values.count)
      for (key, value) in secret.values {
        writer.string(key)
        writer.lengthPrefixed(value)
      }
    }
    return writer.bytes
  }

  public static func all(inFile bytes: [UInt8]) throws(ByteError) -> [BorrowedSecret] {
    var reader = ByteReader(bytes)
    guard try reader.uint8() == fileFormat else { throw .malformed }
    var secrets: [BorrowedSecret] = []
    for _ in 0..<(try reader.count(max: ControlLimits.objectsMax)) { secrets.append(try BorrowedSecret(reading: &reader)) }
    try reader.finish()
    return secrets
  }

  private init(reading reader: inout ByteReader) throws(ByteError) {
    let bytesMax = ControlLimits.objectBytesMax
    namespace = try reader.string(max: bytesMax)
    name = try reader.string(max: bytesMax)
    created = try reader.uint64()
    version = try reader.uint64()
    isWhole = try reader.bool()
    var values: [String: [UInt8]] = [:]
    for _ in 0..<(try reader.count(max: bytesMax)) {
      let key = try reader.string(max: bytesMax)
      values[key] = Array(try reader.lengthPrefixed(max: bytesMax))
    }
    self.values = values
  }
}
