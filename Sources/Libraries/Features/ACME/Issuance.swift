import Primitives

/// All that the cluster knows about the ordering of one certificate. It is in the log before the next step begins, so any node can go on.
///
/// `next` says what to do, and `take` notes what came of it. Times are seconds since 1970.
public struct Issuance: Hashable, Sendable {
  /// The certificate in the Secret.
  public struct Held: Hashable, Sendable {
    public let notBefore: Int64
    public let notAfter: Int64
    /// The certificate's ARI identifier; nil unless the issuer's current CA issued it.
    public let identifier: String?

    public init(notBefore: Int64, notAfter: Int64, identifier: String?) {
      self.notBefore = notBefore
      self.notAfter = notAfter
      self.identifier = identifier
    }
  }

  public struct Challenge: Hashable, Sendable {
    public let kind: ChallengeKind
    public let name: String
    public let url: String
    /// The token, a dot, and the thumbprint of the account's key.
    public let proof: String
    /// A position among the issuer's solvers.
    public let solver: Int
  }

  /// What an order has last achieved, in order: its key is made; it is placed with the CA; its challenges are chosen, presented
  /// and self-checked; the CA is told to validate them; the names are validated; the certificate is issued.
  public enum Phase: String, Hashable, Sendable {
    case keyed, placed, chosen, presented, checked, told, validated, issued
  }

  public struct Order: Hashable, Sendable {
    /// The certificate's encrypted key. It is stored first, because a CA accepts only one key for an order.
    public let key: [UInt8]
    public internal(set) var phase: Phase = .keyed
    /// When the order entered its phase.
    var since: Int64
    /// The order's URL or, from the `issued` phase on, the certificate's.
    public internal(set) var url: String = ""
    public internal(set) var challenges: [Challenge] = []
    /// Transient errors in a row.
    var stumbles: Int = 0
    /// The reason why the order is delayed.
    public internal(set) var warning: String?
    /// The goal's `subject` when the order began.
    var subject: String = ""
    /// The consecutive failed attempts since the order was finalised, and how many of them the CA rejected.
    var failures: Int = 0
    var refusals: Int = 0

    /// Whether the CA may already have issued the certificate, which then counts against its rate limits.
    var mayBeSigned: Bool { phase == .validated || phase == .issued }
  }

  public struct Validation: Hashable, Sendable {
    let name: String
    var time: Int64
    /// The account, since CAs count failures for each account. See `account(_:at:)`.
    let account: String

    /// - Parameter holder: the thumbprint of the account's key. Records of 0.2.0 know only the issuer's name.
    static func account(_ holder: String, at server: String) -> String {
      "\(holder) \(String(FNV1a.hash(server.utf8), radix: 16))"
    }
  }

  /// The CA's renewal window (ARI), the time drawn within it, and when to ask the CA again.
  struct Advice: Hashable, Sendable {
    var window: Range<Int64>?
    var renewal: Int64?
    var nextQuestion: Int64 = 0
  }

  /// A digest of the settings to which this record applies.
  public internal(set) var request: String = ""
  /// The version of the Secret that `held` was read from; nil after an order has written it.
  public internal(set) var secretVersion: UInt64?
  /// Nil unless the Secret has a certificate that fits the request.
  public internal(set) var held: Held?
  var advice = Advice()
  public internal(set) var order: Order?
  /// The DNS-01 records that still have to be deleted, and the issuer whose solvers created them.
  public internal(set) var leftovers: [Challenge] = []
  public internal(set) var issuer: String = ""
  /// The validations of the last hour that have not succeeded.
  public internal(set) var validations: [Validation] = []
  /// The type of the most recently failed challenge among those that gateways serve.
  var failedKind: ChallengeKind?
  public internal(set) var failures: Int = 0
  public internal(set) var problem: String?
  public internal(set) var pauseEnd: Int64 = 0
  /// When the CA's `Retry-After` expires, and the `IssuanceGoal.scope` to which it applies.
  var embargo: Int64 = 0
  var embargoScope: String = ""
  var server: String = ""
  var issuedAt: Int64 = 0

  public init() {}

  /// When the next order begins; nil without a certificate.
  ///
  /// The earlier of the configured time and the CA's advice wins. Without either, it is when a third of the lifetime remains,
  /// or half of a short one. A certificate is never renewed just after it was issued.
  public func renewalTime(_ rule: RenewalRule) -> Int64? {
    guard let held else { return nil }
    let life = max(0, held.notAfter - held.notBefore)
    let configured = rule.lead(inLife: life).map { held.notAfter - $0 }
    let advised = rule.asksAuthority ? advice.renewal.map { min($0, held.notAfter - life / 10) } : nil
    let usual = held.notAfter - life / (life < ACMELimits.shortLife ? 2 : 3)
    let minimumAge = min(max(2, life / 20), ACMELimits.youthMax)
    return max([configured, advised].compactMap(\.self).min() ?? usual, issuedAt + minimumAge)
  }

  /// Whether an order is kept through the pause after a failure.
  public func keepsFailedOrder(at now: Int64) -> Bool {
    guard let order else { return false }
    let isPausedByFailure: Bool = order.failures > 0 && order.stumbles == 0
    return isPausedByFailure && pauseEnd > now
  }

  /// The challenges that gateways have to answer now.
  public var served: [Challenge] { order?.challenges.filter { $0.kind != .dns } ?? [] }
}

/// When a certificate's owner wants it renewed.
public struct RenewalRule: Hashable, Sendable {
  let before: Int64?
  let percentage: Int?
  let asksAuthority: Bool

  public init(before: Int64? = nil, percentage: Int? = nil, asksAuthority: Bool = true) {
    self.before = before
    self.percentage = percentage
    self.asksAuthority = asksAuthority
  }

  /// How long before expiry to renew. A lead of the whole lifetime or more would renew endlessly.
  fileprivate func lead(inLife life: Int64) -> Int64? {
    (before ?? percentage.map { life * Int64($0) / 100 }).flatMap { $0 < life ? $0 : nil }
  }
}

/// The desired state of one certificate, derived from the configuration and other records in the Raft log.
public struct IssuanceGoal: Sendable {
  public struct Way: Sendable {
    let solver: Int
    /// The usable challenge types, most preferred first.
    let kinds: [ChallengeKind]
    /// A fixed wait in seconds that replaces the self-check.
    public let wait: Int64?

    public init(solver: Int, kinds: [ChallengeKind], wait: Int64? = nil) {
      self.solver = solver
      self.kinds = kinds
      self.wait = wait
    }
  }

  public let request: String
  let issuer: String
  let server: String
  let secretVersion: UInt64
  /// How each DNS name is validated.
  public let ways: [String: Way]
  public var renewal = RenewalRule()
  /// The thumbprint of the account's key; nil while the account is unregistered or something else blocks orders.
  public var thumbprint: String?
  /// The validations of other certificates, from any account.
  public var validations: [Issuance.Validation] = []
  /// The algorithm and size of the key, and what else the certificate has besides its names.
  public var form: String = ""

  private var names: String { ways.keys.sorted().joined(separator: " ") }
  /// A hash of the server, issuer and names, to which a CA's rate limits apply.
  var scope: String { String(FNV1a.hash("\(server) \(issuer) \(names)".utf8), radix: 16) }
  /// A hash of `scope` and `form`. An issued certificate satisfies every goal with the same hash.
  var subject: String { String(FNV1a.hash("\(scope) \(form)".utf8), radix: 16) }
  /// Identifies orders that a CA may merge into one, in which case it signs only one of their keys.
  public var orderName: String { "\(server) \(thumbprint ?? "") \(names)" }

  public init(request: String, issuer: String, server: String, secretVersion: UInt64, ways: [String: Way]) {
    self.request = request
    self.issuer = issuer
    self.server = server
    self.secretVersion = secretVersion
    self.ways = ways
  }
}
