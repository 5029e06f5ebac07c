import Primitives

/// The protocol of a client by its first bytes (Istio, protocol selection; Envoy, `http_inspector`).
public enum HTTPInspector: Hashable, Sendable {
  /// The bytes could still begin one of the known protocols.
  case undecided
  case http1
  /// HTTP/2 with prior knowledge (RFC 9113 3.4).
  case http2
  case tls
  /// None of the above, or a request for a forward proxy: relayed as it is.
  case opaque

  private static let preface = Array("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n".utf8)
  /// Bytes of a method; longer words are no HTTP. The longest registered one, UPDATEREDIRECTREF, has 17.
  private static let methodBytesMax = 20
  /// The most request-line bytes to wait for. A longer line counts as HTTP, and the parser applies its own limit.
  public static let requestLineBytesMax = 8 * 1024

  /// Detects the protocol from the first bytes of a stream. The result never depends on timing.
  public init(_ bytes: Span<UInt8>) {
    guard !bytes.isEmpty else {
      self = .undecided
      return
    }
    // TLS begins with a record of type 22, a handshake, and the major version 3.
    if bytes[0] == 22 {
      self = if bytes.count == 1 { .undecided } else if bytes[1] == 3 { .tls } else { .opaque }
    } else if Self.matchesPreface(bytes) {
      // The first 16 bytes of the preface suffice: no client of an older HTTP version sends that request line.
      self = bytes.count >= 16 ? .http2 : .undecided
    } else {
      self = Self.requestLine(bytes)
    }
  }

  private static func matchesPreface(_ bytes: Span<UInt8>) -> Bool {
    for index in 0..<min(bytes.count, preface.count) where bytes[index] != preface[index] { return false }
    return true
  }

  /// A method, a target, `HTTP/1.` and a digit.
  private static func requestLine(_ bytes: Span<UInt8>) -> HTTPInspector {
    var position = 0
    while position < bytes.count, bytes[position] != ASCII.space {
      let byte = bytes[position]
      guard (byte >= ASCII.upperA && byte <= ASCII.upperZ) || byte == ASCII.hyphen, position < methodBytesMax else {
        return .opaque
      }
      position += 1
    }
    guard position < bytes.count else { return .undecided }
    guard position > 0 else { return .opaque }
    let target = position + 1
    position = target
    while position < bytes.count, bytes[position] > ASCII.space, bytes[position] != ASCII.delete { position += 1 }
    guard position < bytes.count else {
      // The bytes end within the target.
      if position < requestLineBytesMax { return .undecided }
      return bytes[target] == ASCII.slash ? .http1 : .opaque
    }
    guard position > target, bytes[position] == ASCII.space else { return .opaque }
    let version: [UInt8] = Array(" HTTP/1.".utf8)
    for offset in version.indices {
      guard position + offset < bytes.count else { return .undecided }
      guard bytes[position + offset] == version[offset] else { return .opaque }
    }
    // CONNECT and absolute-form requests are forward-proxy traffic, which is left to the application (RFC 9112 3.2).
    return bytes[target] == ASCII.slash || bytes[target] == ASCII.asterisk ? .http1 : .opaque
  }
}
