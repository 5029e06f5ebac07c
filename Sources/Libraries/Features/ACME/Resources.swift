import Primitives

// The ACME resources (RFC 8555 7.1), limited to the fields that the mesh reads.

extension JSONValue {
  fileprivate init(document: [UInt8], of subject: String) throws(ACMEProblem) {
    do throws(JSONError) { try self.init(parsing: document, limits: ACMELimits.answer) } catch {
      throw ACMEProblem("the authority's \(subject) is \(error)")
    }
  }

  fileprivate var url: HTTPURL? { string.flatMap { try? HTTPURL(parsing: $0, onlySecure: true) } }
}

public struct ACMEDirectory: Hashable, Sendable {
  public let newNonce: HTTPURL
  public let newAccount: HTTPURL
  public let newOrder: HTTPURL
  public let renewalInfo: HTTPURL?
  public let needsBinding: Bool
  public let profiles: [String]

  public init(parsing bytes: [UInt8]) throws(ACMEProblem) {
    let json = try JSONValue(document: bytes, of: "directory")
    guard let nonce = json["newNonce"]?.url, let account = json["newAccount"]?.url, let order = json["newOrder"]?.url else {
      throw ACMEProblem("the server's answer is no ACME directory: its URL mostly ends in /directory")
    }
    newNonce = nonce
    newAccount = account
    newOrder = order
    renewalInfo = json["renewalInfo"]?.url
    needsBinding = json["meta"]?["externalAccountRequired"] == .bool(true)
    if case .object(let names)? = json["meta"]?["profiles"] { profiles = names.keys.sorted() } else { profiles = [] }
  }
}

public enum ACMEStatus: String, Hashable, Sendable {
  case pending, ready, processing, valid, invalid

  /// Expired, revoked and deactivated are as good as invalid.
  fileprivate init(of json: JSONValue) { self = json["status"]?.string.flatMap(ACMEStatus.init) ?? .invalid }
}

public struct ACMEOrder: Hashable, Sendable {
  public let status: ACMEStatus
  public let authorizations: [HTTPURL]
  public let finalize: HTTPURL?
  public let certificate: HTTPURL?
  let problem: String?
  /// Seconds.
  let retryAfter: Int64?

  public init(parsing bytes: [UInt8], retryAfter: Int64? = nil) throws(ACMEProblem) {
    let json = try JSONValue(document: bytes, of: "order")
    guard json["status"]?.string != nil else { throw ACMEProblem("the authority's order has no status") }
    self.retryAfter = retryAfter
    let listed = json["authorizations"]?.array ?? []
    status = ACMEStatus(of: json)
    authorizations = listed.compactMap(\.url)
    finalize = json["finalize"]?.url
    certificate = json["certificate"]?.url
    problem = json["error"].flatMap(ACMEProblem.words)
    guard authorizations.count == listed.count, listed.count <= ACMELimits.authorizationsMax else {
      throw ACMEProblem("the authority's order has too many authorizations, or one that is no https URL")
    }
  }
}

public enum ChallengeKind: String, Hashable, Sendable {
  case http = "http-01"
  case tls = "tls-alpn-01"
  case dns = "dns-01"
}

public struct ACMEAuthorization: Hashable, Sendable {
  public struct Offer: Hashable, Sendable {
    let kind: ChallengeKind
    public let url: HTTPURL
    public let token: String
    public let status: ACMEStatus
  }

  /// The name as it was ordered, including the `*` of a wildcard.
  let name: String
  let status: ACMEStatus
  public let offers: [Offer]
  let problem: String?

  public init(parsing bytes: [UInt8]) throws(ACMEProblem) {
    let json = try JSONValue(document: bytes, of: "authorization")
    guard let value = json["identifier"]?["value"]?.string else {
      throw ACMEProblem("the authority's authorization has no name")
    }
    name = (json["wildcard"] == .bool(true) ? "*." : "") + AddressForm.canonical(value.lowercased())
    status = ACMEStatus(of: json)
    let challenges = json["challenges"]?.array ?? []
    offers = challenges.compactMap { challenge in
      guard let kind = challenge["type"]?.string.flatMap(ChallengeKind.init), let url = challenge["url"]?.url,
        let token = challenge["token"]?.string, Self.isToken(token)
      else { return nil }
      return Offer(kind: kind, url: url, token: token, status: ACMEStatus(of: challenge))
    }
    problem = challenges.lazy.compactMap { $0["error"].flatMap(ACMEProblem.words) }.first
  }

  /// Gateways echo a token to any client, so it must contain only base64url characters.
  private static func isToken(_ text: String) -> Bool {
    (1...ACMELimits.tokenBytesMax).contains(text.utf8.count)
      && text.utf8.allSatisfy {
        ASCII.isLowerAlphanumeric(ASCII.lowercased($0)) || $0 == ASCII.hyphen || $0 == ASCII.underscore
      }
  }
}

/// ACME Renewal Information (RFC 9773).
public enum RenewalInformation {
  /// The certificate's identifier in ARI requests and in `replaces`.
  public static func identifier(authorityKey: [UInt8], serial: [UInt8]) -> String {
    // The serial is encoded as a DER integer, which needs a leading zero byte if its top bit is set.
    let sign: [UInt8] = (serial.first ?? 0x80) >= 0x80 ? [0] : []
    return "\(Base64.encode(authorityKey, .url)).\(Base64.encode(sign + serial, .url))"
  }

  /// Nil for a malformed answer.
  public static func window(parsing bytes: [UInt8]) -> Range<Int64>? {
    let window = (try? JSONValue(parsing: bytes, limits: ACMELimits.answer))?["suggestedWindow"]
    guard let start = window?["start"]?.string.flatMap(WrittenTime.seconds),
      let end = window?["end"]?.string.flatMap(WrittenTime.seconds), start < end
    else { return nil }
    return start..<end
  }
}

/// The URLs of a `Link` field with the relation `alternate` (RFC 8288): other chains of a certificate.
public func alternateLinks(in field: String) -> [HTTPURL] {
  field.split(separator: "<").compactMap { link in
    let parts = link.split(separator: ">", maxSplits: 1)
    guard parts.count == 2, parts[1].filter({ $0 != "\"" && $0 != " " }).contains("rel=alternate") else { return nil }
    return try? HTTPURL(parsing: String(parts[0]), onlySecure: true)
  }
}
