import HTTPCodec
import Networking
import Primitives

extension HTTPClient {
  /// A request to a server.
  public struct Request: Sendable {
    public var url: HTTPURL
    public var method: String
    /// The headers in order. The client sets `host`, `content-length` and `connection` itself.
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
    /// Negotiated by ALPN over TLS, and used with prior knowledge in plaintext (RFC 9113 3.3).
    case http2

    var name: String { self == .http2 ? "h2" : "http/1.1" }
  }

  /// The settings of a request.
  public struct Rules: Sendable {
    /// Bytes of the answer's body.
    public var bodyBytesMax = 1 << 20
    /// Truncates a body at the limit, and accepts an aborted body of unknown length. Otherwise both are errors.
    public var cutsBody = false
    /// The maximum number of redirects to follow for GET and HEAD. With 0, a redirect is returned as the response.
    public var redirectsMax = 0
    public var version = Version.http11
    /// The CAs that are trusted for `https` servers.
    public var trust = TLSTrust.system
    var revocations: [RevocationList] = []
    /// The addresses that may be dialled. This also applies to redirect targets.
    public var addresses = AddressRule.anywhere

    public init(bodyBytesMax: Int = 1 << 20) { self.bodyBytesMax = bodyBytesMax }

    /// Trusts only the CAs of a PEM text, and heeds the revocation lists in it. After an error, no server is trusted.
    public mutating func trustOnly(pem: [UInt8]) throws(CertificateError) {
      trust = .authorities([])
      revocations = try RevocationList.among(authorities: pem)
      trust = .authorities(try Certificate.parse(pem: pem))
    }
  }
}

extension HTTPClient.Request {
  /// Returns this request for the redirect's location, or nil if the response is not a redirect.
  func redirected(by response: HTTPClient.Response) throws(HTTPClientError) -> Self? {
    guard [301, 302, 303, 307, 308].contains(response.status), method == "GET" || method == "HEAD" else { return nil }
    guard let location = response.header("location") else {
      throw HTTPClientError(url, "answered with \(response.status) without saying where to")
    }
    var next = self
    do throws(NameError) { next.url = try url.redirected(to: location) } catch {
      throw HTTPClientError(url, "redirects to what is not followed: \(error)")
    }
    // Do not send credentials to another origin.
    if !next.url.hasOrigin(of: url) { next.headers.removeAll { $0.name != "accept" && $0.name != "user-agent" } }
    return next
  }

  /// The request in HTTP 1.1 wire format, or nil if it contains bytes that would allow request splitting.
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

/// The reason why a request got no response.
public struct HTTPClientError: Error, Hashable, Sendable, CustomStringConvertible {
  /// The error text without the server's name.
  public let reason: String
  public let description: String
  public let cause: Cause

  public enum Cause: Hashable, Sendable {
    /// The caller's `AddressRule` has kept the request from being sent.
    case refusedAddress
    case other
  }

  /// - Parameter address: the resolved address of the server, which the description shows after its name.
  public init(_ url: HTTPURL, _ reason: String, at address: SocketAddress? = nil, cause: Cause = .other) {
    self.cause = cause
    let place = url.isAddress ? "" : address.map { " at \($0)" } ?? ""
    self.reason = String(reason.prefix(ClientLimits.reasonBytesMax))
    description = String("\(url.authority)\(place): \(reason)".prefix(ClientLimits.reasonBytesMax))
  }
}
