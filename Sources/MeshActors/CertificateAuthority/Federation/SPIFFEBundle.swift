import Networking
import Primitives

/// The CAs of a trust domain, as served by its bundle endpoint (SPIFFE Trust Domain and Bundle, section 4).
public struct SPIFFEBundle: Hashable, Sendable {
  /// The domain's CAs, each once, in the bundle's order; empty in a bundle without X.509 keys.
  public let authorities: [Certificate]
  /// The keys that sign the domain's tokens, as unchecked JWKs.
  public let tokenKeys: [JSONValue]
  /// The bundle's sequence number, only for display. The bundle fetched last counts, since a domain that was built anew starts
  /// at one.
  public let sequence: UInt64?
  /// The refresh interval that the trust domain suggests, not validated.
  public let refreshHint: Duration?

  /// Parses a JWK set.
  ///
  /// Keys of an unknown use, type or form are ignored, as the standard requires. But if a key claims to be an X.509 CA and is
  /// not one, the whole bundle is rejected: the remaining keys would form a bundle that the trust domain never published.
  public init(parsing bytes: [UInt8]) throws(SPIFFEBundleError) {
    let document: JSONValue
    do throws(JSONError) {
      document = try JSONValue(
        parsing: bytes,
        limits: JSONValue.Limits(
          bytes: FetchLimits.bundleBytesMax, depth: FetchLimits.bundleDepthMax, values: FetchLimits.bundleValuesMax))
    } catch { throw SPIFFEBundleError(error.description) }
    guard let keys = document["keys"]?.array else { throw SPIFFEBundleError("not a JWK set: there is no list 'keys'") }
    var authorities: [Certificate] = []
    var known: Set<Certificate> = []
    for (index, key) in keys.enumerated() where Self.isForX509(key) {
      let authority = try Self.authority(key, at: index)
      if known.insert(authority).inserted { authorities.append(authority) }
      guard authorities.count <= FetchLimits.bundleAuthoritiesMax else {
        throw SPIFFEBundleError("more than \(FetchLimits.bundleAuthoritiesMax) authorities")
      }
    }
    self.authorities = authorities
    tokenKeys = Array(keys.lazy.filter { $0["use"]?.string == "jwt-svid" }.prefix(FetchLimits.bundleAuthoritiesMax))
    sequence = try Self.number("spiffe_sequence", of: document)
    refreshHint = try Self.number("spiffe_refresh_hint", of: document).map { .seconds(Int64(clamping: $0)) }
  }

  /// Whether the JWK is for X.509-SVIDs. RFC 7518 6.1 and RFC 8037 list the key types that certificates use.
  private static func isForX509(_ key: JSONValue) -> Bool {
    key["use"]?.string == "x509-svid" && ["RSA", "EC", "OKP"].contains(key["kty"]?.string ?? "")
  }

  /// Reads a key's certificate. X509-SVID 6.1 requires exactly one, which must be a CA.
  private static func authority(_ key: JSONValue, at index: Int) throws(SPIFFEBundleError) -> Certificate {
    let place = "keys[\(index)].x5c"
    guard let chain = key["x5c"]?.array else { throw SPIFFEBundleError("\(place): a list of one certificate is expected") }
    guard let first = chain.first, chain.count == 1 else {
      throw SPIFFEBundleError("\(place): \(chain.count) certificates where exactly one is expected")
    }
    guard let text = first.string, let der = Base64.decode(text) else { throw SPIFFEBundleError("\(place): not base64") }
    do throws(CertificateError) {
      let certificate = try Certificate(der: der)
      guard certificate.isAuthority else { throw CertificateError.notAnAuthority }
      return certificate
    } catch { throw SPIFFEBundleError("\(place): \(error)") }
  }

  private static func number(_ name: String, of document: JSONValue) throws(SPIFFEBundleError) -> UInt64? {
    switch document[name] {
    case nil, .null: return nil
    case let value?:
      guard let number = value.unsigned else { throw SPIFFEBundleError("\(name): a whole number is expected") }
      return number
    }
  }
}

/// Why a document is no SPIFFE bundle.
public struct SPIFFEBundleError: Error, Hashable, Sendable, CustomStringConvertible {
  public let description: String
  init(_ description: String) { self.description = "not a usable SPIFFE bundle: \(description)" }
}
