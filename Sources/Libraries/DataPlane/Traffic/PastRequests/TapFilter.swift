import HTTPCodec
import Primitives

/// Selects the live requests that a tap shows.
public struct TapFilter: Hashable, Sendable, Codable {
  /// A service, or its workload: `reviews`, `default/reviews` or `reviews-v1`.
  public var service: String?
  /// The calling workload, in the same formats as `service`.
  public var caller: String?
  public var method: String?
  /// The beginning of the path.
  public var path: String?
  /// `503`, `5xx`, or `failed` for whatever has failed.
  public var status: String?

  public init(
    service: String? = nil, caller: String? = nil, method: String? = nil, path: String? = nil, status: String? = nil
  ) {
    self.service = service
    self.caller = caller
    self.method = method?.uppercased()
    self.path = path
    self.status = status
  }

  /// Whether the text is a valid status filter.
  public static func isStatus(_ text: String) -> Bool {
    if text == "failed" { return true }
    let bytes = Array(text.utf8)
    guard bytes.count == 3, (ASCII.zero...UInt8(ascii: "5")).contains(bytes[0]) else { return false }
    return text.hasSuffix("xx") || bytes.allSatisfy(ASCII.isDigit)
  }

  /// The cheap checks, made before any part of the request is copied.
  public func admits(method name: Span<UInt8>, path span: Span<UInt8>, status code: UInt16, isFailed: Bool) -> Bool {
    if let method {
      let wanted = Array(method.utf8)
      guard Bytes.equal(name, wanted.span) else { return false }
    }
    if let path {
      let wanted = Array(path.utf8)
      guard span.count >= wanted.count, Bytes.equal(span.extracting(0..<wanted.count), wanted.span) else { return false }
    }
    switch status {
    case nil: return true
    case "failed": return isFailed
    case let text? where text.hasSuffix("xx"): return "\(code / 100)xx" == text
    case let text?: return "\(code)" == text
    }
  }

  /// The remaining checks, on names in the form `namespace/name`.
  public func admits(caller source: String, service called: String, workload: String) -> Bool {
    if let service, !Self.names(service, called), !Self.names(service, workload) { return false }
    return caller.map { Self.names($0, source) } ?? true
  }

  /// Whether `wanted` matches the `namespace/name` in `full`. It may omit the namespace and a workload's version.
  static func names(_ wanted: String, _ full: String) -> Bool {
    guard !full.isEmpty else { return false }
    if wanted == full { return true }
    let name = wanted.contains("/") ? Substring(full) : full.split(separator: "/").last ?? ""
    if name == wanted { return true }
    guard name.hasPrefix(wanted + "-v") else { return false }
    return name.dropFirst(wanted.count + 2).allSatisfy { $0.isNumber }
  }
}

/// One poll of a tap. The same query is repeated for as long as the user watches.
public struct TapQuestion: Hashable, Sendable, Codable {
  /// Identifies the tap; chosen at random by its client.
  public var number: UInt64
  public var filter: TapFilter

  public init(number: UInt64, filter: TapFilter) {
    self.number = number
    self.filter = filter
  }
}

/// The requests seen since the tap's last poll.
public struct TapReport: Hashable, Sendable, Codable {
  public var requests: [PastRequest]
  /// The number of matching requests that were dropped for lack of space.
  public var missed: UInt64

  public init(_ requests: [PastRequest] = [], missed: UInt64 = 0) {
    self.requests = requests
    self.missed = missed
  }

  public init(_ parts: [TapReport]) {
    self.init(parts.flatMap(\.requests).sorted { $0.ended < $1.ended }, missed: parts.reduce(0) { $0 &+ $1.missed })
  }
}
