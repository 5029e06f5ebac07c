import HTTPCodec
import Primitives
import SnapshotModel

/// The cookies of a request, in the order in which they were sent.
public struct RequestCookies {
  /// The name prefix of all cookies that logins set.
  public static let loginPrefix: String = "mesh-login-"
  private static let header: [UInt8] = Array("cookie".utf8)
  private var pairs: [ArraySlice<UInt8>] = []

  public var isEmpty: Bool { pairs.isEmpty }

  public init() {}

  public init(of head: RequestHead) {
    var cursor: Int = 0
    while let value = head.nextHeader(named: Self.header, from: &cursor) {
      pairs += head.headers.copy(value).split(separator: ASCII.semicolon).map {
        $0.drop { $0 == ASCII.space || $0 == ASCII.tab }
      }
    }
  }

  public subscript(name: String) -> ArraySlice<UInt8>? {
    let start: [UInt8] = Array(name.utf8) + [ASCII.equals]
    return pairs.first { $0.starts(with: start) }?.dropFirst(start.count)
  }

  /// Removes and returns the request's cookies whose `name=value` has this prefix; nil if there are none.
  @discardableResult
  public static func take(beginningWith start: some Collection<UInt8>, from head: inout RequestHead) -> RequestCookies? {
    guard head.headers.contains(.cookie) else { return nil }
    let all: [ArraySlice<UInt8>] = RequestCookies(of: head).pairs
    var taken = RequestCookies()
    taken.pairs = all.filter { $0.starts(with: start) }
    if taken.isEmpty { return nil }
    set(all.filter { !$0.starts(with: start) }, in: &head)
    return taken
  }

  /// Adds the cookies whose names have one of these prefixes back to the request.
  public func add(beginningWith starts: [String], to head: inout RequestHead) {
    let added: [ArraySlice<UInt8>] = pairs.filter { pair in starts.contains { pair.starts(with: $0.utf8) } }
    if !added.isEmpty { Self.set(RequestCookies(of: head).pairs + added, in: &head) }
  }

  private static func set(_ pairs: [ArraySlice<UInt8>], in head: inout RequestHead) {
    head.headers.remove(.cookie)
    guard !pairs.isEmpty, let name = HeaderName(bytes: header) else { return }
    head.headers.add(name, Array(pairs.joined(separator: [ASCII.semicolon, ASCII.space])))
  }
}

/// What logins read of a request.
extension RequestHead {
  private func firstHeader(_ name: String) -> [UInt8]? {
    var cursor: Int = 0
    return nextHeader(named: Array(name.utf8), from: &cursor).map { headers.copy($0) }
  }

  /// The decoded value of the query's first parameter of that name.
  public func formParameter(_ name: String) -> String? {
    let start: [UInt8] = Array(name.utf8) + [ASCII.equals]
    let pair: ArraySlice<UInt8>? = query.flatMap {
      headers.copy($0).split(separator: ASCII.ampersand).first { $0.starts(with: start) }
    }
    return pair.map { String(decoding: PercentEscape.decoded($0.dropFirst(start.count), isForm: true), as: UTF8.self) }
  }

  /// Whether a browser will show the answer as a page. Scripts, images and other clients cannot follow a redirect to a login.
  public func mayBeRedirected(by oidc: OpenIDLogin) -> Bool {
    let text: [UInt8] = headers.bytes
    let context = RequestContext(port: port ?? 0)
    guard method == .get, !wantsUpgrade, !oidc.unredirected.contains(where: { $0.matchesHeader(of: self, context, text.span) })
    else { return false }
    return isNavigation
  }

  /// The path of the page on this origin from which a browser submitted a form.
  public func referringPath(of origin: String) -> String? {
    let referrer: String? = firstHeader("referer").map { String(decoding: $0, as: UTF8.self) }
    return referrer.flatMap { $0.hasPrefix(origin + "/") ? String($0.dropFirst(origin.count)) : nil }
  }

  public var isNavigation: Bool {
    if let mode = firstHeader("sec-fetch-mode") { return mode.elementsEqual("navigate".utf8) }
    return firstHeader("accept").map { String(decoding: $0, as: UTF8.self).contains("text/html") } ?? false
  }

  /// The credentials of HTTP Basic authentication (RFC 7617 2).
  public var basicCredentials: (user: String, password: [UInt8])? {
    guard let value = firstHeader("authorization"), value.count <= LoginLimits.credentialBytesMax,
      let encoded = Self.text(after: "basic ", in: value), let plain = Base64.decode(encoded.span),
      let colon = plain.firstIndex(of: ASCII.colon), !plain.contains(0)
    else { return nil }
    return (String(decoding: plain[..<colon], as: UTF8.self), Array(plain[(colon + 1)...]))
  }

  private static func text(after scheme: String, in value: [UInt8]) -> [UInt8]? {
    guard value.prefix(scheme.utf8.count).map(ASCII.lowercased).elementsEqual(scheme.utf8) else { return nil }
    return Array(value.dropFirst(scheme.utf8.count).drop { $0 == ASCII.space })
  }

  /// The API key from the first location that has one. In a header it may follow `Bearer`.
  public func apiKey(in places: [TokenRule.Location]) -> [UInt8]? {
    for place in places {
      var found: [UInt8]?
      if case .header(let name, _) = place {
        found = firstHeader(String(decoding: name, as: UTF8.self)).map { Self.text(after: "bearer ", in: $0) ?? $0 }
      } else {
        found = place.tokens(in: self).first
      }
      if found?.isEmpty == false { return found }
    }
    return nil
  }

  public mutating func removeAPIKeys(in places: [TokenRule.Location]) {
    for place in places {
      if case .cookie(let name) = place { RequestCookies.take(beginningWith: name + [ASCII.equals], from: &self) }
      place.remove(from: &self)
    }
  }
}
