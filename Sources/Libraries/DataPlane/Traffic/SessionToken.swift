import Primitives
import SnapshotModel

/// A session affinity token: the endpoint and the session's lifetime. It holds no secret, and is trusted only to prefer one of
/// the route's own endpoints.
public struct SessionToken: Hashable, Sendable {
  public let endpoint: UInt64
  /// Unix seconds after which there is no session any more; 0: none.
  public let expires: UInt64
  /// Unix seconds at which the session expires unless another request arrives; 0 means never.
  public let idleUntil: UInt64

  /// Creates the token for a new session, or renews it for a further request.
  ///
  /// - Parameter token: the session's previous token; nil for a new session.
  public init(_ session: SessionPersistence, at endpoint: UInt64, after token: SessionToken?, now: UInt64) {
    self.endpoint = endpoint
    expires = token?.expires ?? session.absoluteTimeout.map { now &+ $0.wholeSeconds } ?? 0
    idleUntil = session.idleTimeout.map { now &+ $0.wholeSeconds } ?? 0
  }

  /// Reads the token of a request's session; nil if there is none or it has expired.
  public init?(_ request: some RequestView, _ session: SessionPersistence, now: UInt64) {
    let found = request.withBytes { bytes -> SessionToken? in
      let range: Range<Int>?
      switch session.carrier {
      case .header:
        var cursor = 0
        range = request.nextHeader(named: session.name, from: &cursor)
      case .cookie: range = HashPolicy.cookieValue(session.name, of: request, bytes)
      }
      return range.flatMap { SessionToken(bytes.extracting($0)) }
    }
    guard let found, !found.isOver(now) else { return nil }
    self = found
  }

  private func isOver(_ now: UInt64) -> Bool {
    let hasExpired = expires != 0 && now >= expires
    let wasIdleTooLong = idleUntil != 0 && now >= idleUntil
    return hasExpired || wasIdleTooLong
  }

  /// Parses three dot-separated hexadecimal numbers.
  init?(_ text: Span<UInt8>) {
    var numbers: (UInt64, UInt64, UInt64) = (0, 0, 0)
    var part = 0
    var digits = 0
    for index in text.indices {
      if text[index] == ASCII.dot {
        guard digits > 0, part < 2 else { return nil }
        part += 1
        digits = 0
        continue
      }
      guard let digit = ASCII.lowerHexValue(text[index]).map(UInt64.init), digits < 16 else { return nil }
      digits += 1
      switch part {
      case 0: numbers.0 = numbers.0 << 4 | digit
      case 1: numbers.1 = numbers.1 << 4 | digit
      default: numbers.2 = numbers.2 << 4 | digit
      }
    }
    guard part == 2, digits > 0 else { return nil }
    (endpoint, expires, idleUntil) = numbers
  }

  var text: String {
    [endpoint, expires, idleUntil].map { String($0, radix: 16) }.joined(separator: ".")
  }

  /// The value of the header that carries the token: `set-cookie`, or the session's own header.
  public func field(of session: SessionPersistence, now: UInt64) -> [UInt8] {
    guard case .cookie(let path) = session.carrier else { return Array(text.utf8) }
    let age = session.isPermanent && expires > now ? "; Max-Age=\(expires - now)" : ""
    return session.name + Array("=\"\(text)\"\(age); Path=\(path); HttpOnly".utf8)
  }
}

extension Duration {
  fileprivate var wholeSeconds: UInt64 { UInt64(clamping: components.seconds) }
}
