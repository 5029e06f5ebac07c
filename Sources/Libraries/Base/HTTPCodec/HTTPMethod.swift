/// The request methods that framing, retries or routing know; every other token is `other`.
public enum HTTPMethod: UInt8, Hashable, Sendable {
  case get, head, post, put, delete, connect, options, trace, patch, other

  public init(_ bytes: Span<UInt8>) {
    func has(_ text: StaticString) -> Bool {
      text.withUTF8Buffer { name in
        guard name.count == bytes.count else { return false }
        for i in bytes.indices where unsafe name[i] != bytes[i] { return false }
        return true
      }
    }
    guard bytes.count >= 3 else {
      self = .other
      return
    }
    switch bytes[0] {
    case UInt8(ascii: "G") where has("GET"): self = .get
    case UInt8(ascii: "H") where has("HEAD"): self = .head
    case UInt8(ascii: "P") where has("POST"): self = .post
    case UInt8(ascii: "P") where has("PUT"): self = .put
    case UInt8(ascii: "P") where has("PATCH"): self = .patch
    case UInt8(ascii: "D") where has("DELETE"): self = .delete
    case UInt8(ascii: "C") where has("CONNECT"): self = .connect
    case UInt8(ascii: "O") where has("OPTIONS"): self = .options
    case UInt8(ascii: "T") where has("TRACE"): self = .trace
    default: self = .other
    }
  }

  /// RFC 9110 9.2.1: it only reads.
  public var isSafe: Bool { self == .get || self == .head || self == .options || self == .trace }

  /// RFC 9110 9.2.2: doing it twice has the effect of doing it once.
  public var isIdempotent: Bool {
    switch self {
    case .get, .head, .put, .delete, .options, .trace: true
    case .post, .connect, .patch, .other: false
    }
  }
}

/// How a message body ends (RFC 9112 6.3).
public enum BodyFraming: Hashable, Sendable {
  case none
  case length(UInt64)
  /// Of unknown length: chunked coding in HTTP/1, up to END_STREAM in HTTP/2.
  case chunked
  /// A response body that ends with the connection.
  case untilClose
}

public enum HTTPVersion: Hashable, Sendable { case http10, http11, http2 }

/// The forms of a request target (RFC 9112 3.2).
public enum TargetForm: Hashable, Sendable { case origin, absolute, authority, asterisk }
