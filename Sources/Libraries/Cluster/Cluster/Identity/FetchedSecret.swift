import Consensus
import Primitives

/// The data of a Secret, decrypted by a control node for a worker node, which lacks the encryption key.
public struct FetchedSecret: Codable, Hashable, Sendable {
  public let namespace: String
  public let name: String
  /// The Raft log indexes at which the Secret was created and at which these values were written.
  public let created: UInt64
  public let version: UInt64
  /// False if this holds only the Secret's CA certificates.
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

extension FetchedSecret {
  private static let fileFormat: UInt8 = 1

  /// Encodes the Secrets as the file that a worker node stores on disk.
  public static func file(of secrets: some Collection<FetchedSecret>) -> [UInt8] {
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

  public static func all(inFile bytes: [UInt8]) throws(ByteError) -> [FetchedSecret] {
    var reader = ByteReader(bytes)
    guard try reader.uint8() == fileFormat else { throw .malformed }
    let secrets = try reader.list(max: ControlLimits.objectsMax, FetchedSecret.init(reading:))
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
