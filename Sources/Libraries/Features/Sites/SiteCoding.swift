import Primitives

extension ByteReader {
  mutating func trustDomain() throws(ByteError) -> String {
    let text: String = try string(max: SiteLimits.domainBytesMax)
    do { try SPIFFEID.checkTrustDomain(text.utf8) } catch { throw .malformed }
    return text
  }

  /// Reads text that is safe to print, since text from another site ends up in logs and terminals.
  mutating func plainText(max: Int = SiteLimits.textBytesMax) throws(ByteError) -> String {
    let text: String = try string(max: max)
    guard text.unicodeScalars.allSatisfy({ $0.value >= 0x20 && !(0x7F...0x9F).contains($0.value) }) else { throw .malformed }
    return text
  }

  mutating func secret() throws(ByteError) -> [UInt8] { Array(try lengthPrefixed(max: SiteLimits.secretBytesMax)) }

  mutating func plainTexts(max: Int) throws(ByteError) -> [String] {
    try list(max: max) { reader throws(ByteError) in try reader.plainText() }
  }

  mutating func borderAddresses() throws(ByteError) -> [BorderAddress] {
    try list(max: SiteLimits.addressesMax) { reader throws(ByteError) in
      guard let address = BorderAddress(try reader.plainText()) else { throw .malformed }
      return address
    }
  }
}

extension ByteWriter {
  static func bytes(_ write: (inout ByteWriter) -> Void) -> [UInt8] {
    var writer = ByteWriter()
    write(&writer)
    return writer.bytes
  }

  mutating func texts(_ texts: [some CustomStringConvertible]) {
    count(texts.count)
    for text in texts { string(text.description) }
  }
}

/// Cuts a stream into frames, each after its length as a varint.
public struct FrameBuffer: Sendable {
  private var bytes: [UInt8] = []
  private var start: Int = 0

  public init() {}

  public static func frame(_ body: [UInt8]) -> [UInt8] { ByteWriter.bytes { $0.lengthPrefixed(body) } }

  /// The bytes after the last whole frame.
  public var rest: [UInt8] { Array(bytes[start...]) }

  public mutating func append(_ more: some Sequence<UInt8>) {
    if start > 0 {
      bytes = rest
      start = 0
    }
    bytes += more
  }

  /// Nil until the frame is whole. One that is too long is refused by its length alone.
  public mutating func next(bytesMax: Int) throws(ByteError) -> [UInt8]? {
    var reader = ByteReader(bytes[start...])
    do throws(ByteError) {
      let length: UInt64 = try reader.varint()
      guard length <= bytesMax else { throw .tooLong }
      let body: [UInt8] = Array(try reader.bytes(count: Int(length)))
      start = bytes.count - reader.remaining
      return body
    } catch {
      if error == .truncated { return nil }
      throw error
    }
  }
}
