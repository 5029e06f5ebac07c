import Primitives

/// Identifies a document that a node fetches, such as a JWKS, by its name in the configuration.
public struct DocumentSource: Hashable, Comparable, Sendable, CustomStringConvertible {
  /// The configured URL, or the issuer if the JWKS is found through OIDC discovery.
  public let name: String
  /// The URL that is requested first.
  package let url: HTTPURL
  /// Whether `url` leads to a discovery document, which says where this document is.
  let isDiscovered: Bool
  /// The namespace of the source, if the same name means another document in each namespace.
  var namespace: String?

  public init(at url: HTTPURL) {
    self.url = url
    name = url.description
    isDiscovered = false
  }

  /// The document at a URL, which may use plain `http`.
  public init(parsing url: String) throws(NameError) {
    self.url = try HTTPURL(parsing: url)
    name = url
    isDiscovered = false
  }

  /// The keys of an OpenID provider (OpenID Connect Discovery 1.0, section 4.1).
  public init(issuer: String) throws(NameError) {
    guard !issuer.utf8.contains(ASCII.questionMark) else { throw NameError("an issuer has no query") }
    let base = issuer.hasSuffix("/") ? String(issuer.dropLast()) : issuer
    url = try HTTPURL(parsing: "\(base)/.well-known/openid-configuration")
    name = issuer
    isDiscovered = true
  }

  /// Reads where a provider's keys are from its discovery document (section 4.3). An HTTPS provider must name an HTTPS URL.
  func discovered(in document: [UInt8]) throws(NameError) -> HTTPURL {
    let provider: JSONValue
    do throws(JSONError) {
      provider = try JSONValue(parsing: document, limits: FetchLimits.discovery)
    } catch { throw NameError(error.description) }
    guard let issuer = provider["issuer"]?.string, Self.isSame(issuer, name) else {
      throw NameError("the discovery document is not this issuer's: write jwksUri")
    }
    guard let location = provider["jwks_uri"]?.string else { throw NameError("the discovery document names no jwks_uri") }
    return try HTTPURL(parsing: location, onlySecure: url.isSecure)
  }

  /// Compares two issuers without regard to a final slash, which people often add or forget.
  private static func isSame(_ a: String, _ b: String) -> Bool {
    func withFinalSlash(_ issuer: String) -> String { issuer.hasSuffix("/") ? issuer : issuer + "/" }
    return withFinalSlash(a) == withFinalSlash(b)
  }

  public static func < (a: DocumentSource, b: DocumentSource) -> Bool {
    func rank(_ source: DocumentSource) -> (String, Int) { (source.description, source.isDiscovered ? 1 : 0) }
    return rank(a) < rank(b)
  }
  public var description: String { namespace.map { "\(name) in \($0)" } ?? name }
}
