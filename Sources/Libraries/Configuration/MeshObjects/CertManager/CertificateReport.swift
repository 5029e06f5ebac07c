import Primitives

/// The status of a certificate that the cluster orders. Times are seconds since 1970.
public struct CertificateReport: Codable, Hashable, Sendable {
  public var namespace: String
  public var name: String
  /// The object that requests this certificate.
  public var origin: String
  public var issuer: ObjectKey
  public var secretName: String
  public var names: [String]
  /// Its Secret holds a valid certificate for these names.
  public var ready: Bool = false
  /// The step that the ACME order in progress is waiting for.
  public var progress: String?
  /// Why it cannot be ordered, or why the last order has failed.
  public var problem: String?
  public var failures: Int = 0
  public var nextAttempt: Int64?
  public var notBefore: Int64?
  public var notAfter: Int64?
  public var renewalTime: Int64?

  public init(_ certificate: CertificatePlan.Certificate) {
    namespace = certificate.key.namespace
    name = certificate.key.name
    origin = certificate.origin.description
    issuer = certificate.issuer
    secretName = certificate.spec.secretName
    names = certificate.spec.names
    problem = certificate.obstacle
  }

  public var summary: String {
    let attempt = nextAttempt.map { "; next attempt at \(UTCTime.text(seconds: $0))" } ?? ""
    return progress ?? problem.map { $0 + attempt } ?? (ready ? "issued" : "waiting for an order")
  }

  /// The Certificate's `status` in cert-manager's format.
  public var status: YAMLNode {
    let reason = ready ? "Ready" : "NotIssued"
    var conditions = [YAMLNode.condition("Ready", ready, reason, ready ? "issued" : summary)]
    if progress != nil || problem != nil {
      conditions.append(.condition("Issuing", progress != nil, progress != nil ? "InProgress" : "Failed", summary))
    }
    var fields: [(String, YAMLNode)] = [("conditions", .list(conditions))]
    for (name, seconds) in [("notBefore", notBefore), ("notAfter", notAfter), ("renewalTime", renewalTime)] {
      if let seconds { fields.append((name, .text(UTCTime.text(seconds: seconds)))) }
    }
    if failures > 0 { fields.append(("failedIssuanceAttempts", .number(failures))) }
    return .map(fields)
  }
}

extension YAMLNode {
  /// Returns an issuer's `status` in cert-manager's format.
  ///
  /// - Parameter account: the URL of the issuer's ACME account, or nil until the account is registered.
  public static func status(ofAccount account: String?, problem: String?) -> YAMLNode {
    guard let account else {
      let reason = problem == nil ? "Pending" : "ErrRegisterACMEAccount"
      return .map([("conditions", .list([.condition("Ready", false, reason, problem ?? "the account is not registered yet")]))])
    }
    let ready = YAMLNode.condition("Ready", true, "ACMEAccountRegistered", "the account is registered")
    return .map([("acme", .map([("uri", .text(account))])), ("conditions", .list([ready]))])
  }

  fileprivate static func condition(_ type: String, _ holds: Bool, _ reason: String, _ message: String) -> YAMLNode {
    .map([
      ("type", .text(type)), ("status", .text(holds ? "True" : "False")), ("reason", .text(reason)),
      ("message", .text(message)),
    ])
  }
}
