import HTTPCodec
import Networking
import Primitives

extension HTTPClient {
  /// A request to a server.
  public struct Request: Sendable {
    public var url: HTTPURL
    public var method: String
    /// In order. `host`, `content-length` and `connection` are the client's own.
    public var headers: [HTTPField]
    public var body: [UInt8]

    public init(_ url: HTTPURL, method: String = "GET", headers: [HTTPField] = [], body: [UInt8] = []) {
      self.url = url
      self.method = method
      self.headers = headers
      self.body = body
    }
  }

  /// The server's response.
  public struct Response: Hashable, Sendable {
    public var status: Int
    /// In order; names in lower case.
    public var headers: [HTTPField]
    public var body: [UInt8] = []
    public var trailers: [HTTPField] = []

    /// The first value of a field, or of a trailer; `name` in lower case.
    public func header(_ name: String) -> String? {
      (headers.first { $0.name == name } ?? trailers.first { $0.name == name })?.value
    }
  }

  public enum Version: Sendable {
    case http11
    /// Over TLS the server has to agree; without, it has to know (RFC 9113 3.3).
    case http2

    var name: String { self == .http2 ? "h2" : "http/1.1" }
  }

  /// The settings of a request.
  public struct Rules: Sendable {
    /// Bytes of the answer's body.
    public var bodyBytesMax = 1 << 20
    /// A longer body ends there, and one without a length may be cut; otherwise both are errors.
    public var cutsBody = false
    /// Redirects that are followed, for GET and HEAD; with 0, they are answers like others.
    public var redirectsMax = 0
    public var version = Version.http11
    /// The authorities that are trusted for servers of `https`.
    public var trust = TLSTrust.system
    /// Where redirects lead is judged as well.
    public var addresses = AddressRule.anywhere

    public init(bodyBytesMax: Int = 1 << 20) { self.bodyBytesMax = bodyBytesMax }
  }
}

extension HTTPClient.Request {
  /// The same question at the place that a redirect names; nil when the answer is none.
  func redirected(by response: HTTPClient.Response) throws(HTTPClientError) -> Self? {
    guard [301, 302, 303, 307, 308].contains(response.status), method == "GET" || method == "HEAD" else { return nil }
    guard let location = response.header("location") else {
      throw HTTPClientError(url, "answered with \(response.status) without saying where to")
    }
    var next = self
    do throws(NameError) { next.url = try url.redirected(to: location) } catch {
      throw HTTPClientError(url, "redirects to what is not followed: \(error)")
    }
    // Credentials are for the server that they were given for.
    if !next.url.hasOrigin(of: url) { next.headers.removeAll { $0.name != "accept" && $0.name != "user-agent" } }
    return next
  }

  /// The bytes of HTTP/1.1, or nil when a part holds what could split the message.
  var serialized: [UInt8]? {
    let parts = url.target.split(separator: "?", maxSplits: 1, omittingEmptySubsequences: false)
    var request = HTTPRequest(
      method, String(parts.first ?? "/"), query: parts.count > 1 ? String(parts[1]) : nil, authority: url.authority,
      headers: headers.filter { $0.name != "host" }, body: body)
    if !headers.contains(where: { $0.name == "user-agent" }) { request.headers.append(HTTPField("user-agent", "mesh-node")) }
    request.keepsAlive = false
    return request.serialized()
  }
}

/// Why there is no answer.
public struct HTTPClientError: Error, Hashable, Sendable, CustomStringConvertible {
  /// Without the server.
  public let reason: String
  public let description: String
  public let cause: Cause

  public enum Cause: Hashable, Sendable {
    /// The caller's `AddressRule` has kept the request from being sent.
    case refusedAddress
    case other
  }

  /// - Parameter address: that the server's name has led to.
  public init(_ url: HTTPURL, _ reason: String, at address: SocketAddress? = nil, cause: Cause = .other) {
    self.cause = cause
    let place = url.isAddress ? "" : address.map { " at \($0)" } ?? ""
    self.reason = String(reason.prefix(ClientLimits.reasonBytesMax))
    description = String("\(url.authority)\(place): \(reason)".prefix(ClientLimits.reasonBytesMax))
  }
}
