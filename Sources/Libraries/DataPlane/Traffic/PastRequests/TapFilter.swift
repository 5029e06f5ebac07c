import HTTPCodec
import Primitives

/// Which requests somebody wants to see as they pass.
public struct TapFilter: Hashable, Sendable, Codable {
  /// A service, or its workload: `reviews`, `default/reviews` or `reviews-v1`.
  public var service: String?
  /// The calling workload, in the same way.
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

  /// Whether it may be asked for.
  public static func isStatus(_ text: String) -> Bool {
    if text == "failed" { return true }
    let bytes = Array(text.utf8)
    guard bytes.count == 3, (ASCII.zero...UInt8(ascii: "5")).contains(bytes[0]) else { return false }
    return text.hasSuffix("xx") || bytes.allSatisfy(ASCII.isDigit)
  }

  /// The cheap part, before anything is copied of a request.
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

  /// The rest, by names as `namespace/name`.
  public func admits(caller source: String, service called: String, workload: String) -> Bool {
    if let service, !Self.names(service, called), !Self.names(service, workload) { return false }
    return caller.map { Self.names($0, source) } ?? true
  }

  /// Whether a name, with or without its namespace, is that of `namespace/name`. Versions of a workload may be left out.
  static func names(_ wanted: String, _ full: String) -> Bool {
    guard !full.isEmpty else { return false }
    if wanted == full { return true }
    let name = wanted.contains("/") ? Substring(full) : full.split(separator: "/").last ?? ""
    if name == wanted { return true }
    guard name.hasPrefix(wanted + "-v") else { return false }
    return name.dropFirst(wanted.count + 2).allSatisfy { $0.isNumber }
  }
}

/// A look at what passes: the same one again and again, for as long as somebody looks.
public struct TapQuestion: Hashable, Sendable, Codable {
  /// Drawn by who looks.
  public var number: UInt64
  public var filter: TapFilter

  public init(number: UInt64, filter: TapFilter) {
    self.number = number
    self.filter = filter
  }
}

/// What has passed since the last look.
public struct TapReport: Hashable, Sendable, Codable {
  public var requests: [PastRequest]
  /// Further ones that there was no room for.
  public var missed: UInt64

  public init(_ requests: [PastRequest] = [], missed: UInt64 = 0) {
    self.requests = requests
    self.missed = missed
  }

  public init(_ parts: [TapReport]) {
    self.init(parts.flatMap(\.requests).sorted { $0.ended < $1.ended }, missed: parts.reduce(0) { $0 &+ $1.missed })
  }
}
