import Primitives

/// A registry entry in wire format: the payload, and the owner's signature over exactly those bytes.
public struct SignedEntry: Hashable, Sendable {
  public let payload: [UInt8]
  public let signature: [UInt8]

  public init(payload: [UInt8], signature: [UInt8]) {
    self.payload = payload
    self.signature = signature
  }

  /// The entry's size in a message, excluding its two length prefixes.
  var bytes: Int { payload.count + signature.count }

  func encode(into writer: inout ByteWriter) {
    writer.lengthPrefixed(payload)
    writer.lengthPrefixed(signature)
  }

  init(from reader: inout ByteReader) throws(ByteError) {
    payload = Array(try reader.lengthPrefixed(max: RegistryLimits.payloadBytesMax))
    signature = Array(try reader.lengthPrefixed(max: RegistryLimits.signatureBytesMax))
  }
}
