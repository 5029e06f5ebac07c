import Primitives

/// Why a step failed: a problem document from the CA (RFC 8555 6.7), or a local error.
public struct ACMEProblem: Error, Hashable, Sendable {
  /// The problem type without `urn:ietf:params:acme:error:`; empty if the CA gave none.
  public private(set) var type: String = ""
  public let text: String
  /// The same step may succeed in a moment.
  public let isTransient: Bool
  /// Seconds.
  public private(set) var retryAfter: Int64?
  /// The HTTP status of the CA's response.
  private(set) var status: Int?

  public init(_ text: String, isTransient: Bool = false) {
    let scalars = text.unicodeScalars.prefix(ACMELimits.problemCharactersMax)
    self.text = String(String.UnicodeScalarView(scalars.map { $0.steersTerminals ? " " : $0 }))
    self.isTransient = isTransient
  }

  public init(status: Int, body: [UInt8], retryAfter: Int64?) {
    let document = try? JSONValue(parsing: body, limits: ACMELimits.answer)
    let type = Self.type(of: document)
    let words = document.flatMap(Self.words) ?? "status \(status)"
    // `accountDoesNotExist` is transient, because the account is registered again in the meantime.
    self.init(
      "the authority answers: \(words)", isTransient: status >= 500 || type == "badNonce" || type == "accountDoesNotExist")
    self.type = status == 429 ? "rateLimited" : type
    self.status = status
    self.retryAfter = retryAfter
  }

  /// Whether to retry the step shortly. One of the CA's replicas may not know a new order yet.
  func mayPass(ofPlacedOrder isPlaced: Bool) -> Bool {
    if let retryAfter, retryAfter > ACMELimits.shortRetryMax { return false }
    let isToldToWait = status == 429 && retryAfter != nil
    let mayBeUnknownToReplica = isPlaced && (status == 404 || status == 429)
    return isTransient || isToldToWait || mayBeUnknownToReplica
  }

  /// Whether the CA is working and has rejected the request.
  var isRefusal: Bool { status.map { $0 < 500 && $0 != 429 } ?? false }

  private static func type(of document: JSONValue?) -> String {
    String(document?["type"]?.string?.split(separator: ":").last?.prefix(40) ?? "")
  }

  static func words(of document: JSONValue) -> String? {
    let details = ([document] + (document["subproblems"]?.array ?? [])).compactMap { $0["detail"]?.string }
    let type = type(of: document)
    if details.isEmpty { return type.isEmpty ? nil : type }
    return details.joined(separator: "; ") + (type.isEmpty ? "" : " (\(type))")
  }
}
