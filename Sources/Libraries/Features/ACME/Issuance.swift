import Primitives

/// All that the cluster knows about the ordering of one certificate. It is in the log before the next step begins, so any node can go on.
///
/// `next` says what to do, and `take` notes what came of it. Times are seconds since 1970.
public struct Issuance: Hashable, Sendable {
  /// The certificate in the Secret.
  public struct Held: Hashable, Sendable {
    public let notBefore: Int64
    public let notAfter: Int64
    /// For ARI; nil unless the issuer's present authority has issued it.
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

  public enum Phase: String, Hashable, Sendable {
    case keyed, placed, chosen, presented, checked, told, validated, issued
  }

  public struct Order: Hashable, Sendable {
    /// The certificate's key, sealed. It comes first: an authority takes only one key for an order.
    public let key: [UInt8]
    public internal(set) var phase: Phase = .keyed
    var since: Int64
    /// Of the order; from `issued` on, of the certificate.
    public internal(set) var url: String = ""
    public internal(set) var challenges: [Challenge] = []
    /// Transient errors in a row.
    var stumbles: Int = 0
    /// What delays it.
    public internal(set) var warning: String?
    /// The goal's, when it began.
    var subject: String = ""
    /// Attempts in a row that have failed since it was finalized, and those of them that the authority has refused.
    var failures: Int = 0
    var refusals: Int = 0

    /// The certificate may exist, and count against the authority's limits.
    var mayBeSigned: Bool { phase == .validated || phase == .issued }
  }

  public struct Validation: Hashable, Sendable {
    let name: String
    var time: Int64
    /// Authorities count failures for each account. See `account(_:at:)`.
    let account: String

    /// - Parameter holder: the thumbprint of the account's key. Records of 0.2.0 know only the issuer's name.
    static func account(_ holder: String, at server: String) -> String {
      "\(holder) \(String(FNV1a.hash(server.utf8), radix: 16))"
    }
  }

  struct Advice: Hashable, Sendable {
    var window: Range<Int64>?
    var renewal: Int64?
    var nextQuestion: Int64 = 0
  }

  /// A digest of the settings that all this holds for.
  public internal(set) var request: String = ""
  /// The version of the Secret that `held` was read from; nil after an order has written it.
  public internal(set) var secretVersion: UInt64?
  /// Nil unless the Secret has a certificate that fits the request.
  public internal(set) var held: Held?
  var advice: Advice = .init()
  public internal(set) var order: Order?
  /// Values that are still in the DNS and have to go, and the issuer whose solvers have put them there.
  public internal(set) var leftovers: [Challenge] = []
  public internal(set) var issuer: String = ""
  /// Those of the last hour that have not succeeded.
  public internal(set) var validations: [Validation] = []
  /// The kind of challenge at gateways that has failed last.
  var failedKind: ChallengeKind?
  public internal(set) var failures: Int = 0
  public internal(set) var problem: String?
  public internal(set) var pauseEnd: Int64 = 0
  /// The end of the authority's `Retry-After`, and the goal's `scope` that it holds for.
  var embargo: Int64 = 0
  var embargoScope: String = ""
  var server: String = ""
  var issuedAt: Int64 = 0

  public init() {}

  /// When the next order begins; nil without a certificate.
  public func renewalTime(_ rule: RenewalRule) -> Int64? {
    guard let held else { return nil }
    let life = max(0, held.notAfter - held.notBefore)
    let written = rule.lead(inLife: life).map { held.notAfter - $0 }
    let advised = rule.asksAuthority ? advice.renewal.map { min($0, held.notAfter - life / 10) } : nil
    let usual = held.notAfter - life / (life < ACMELimits.shortLife ? 2 : 3)
    let youth = min(max(2, life / 20), ACMELimits.youthMax)
    return max([written, advised].compactMap(\.self).min() ?? usual, issuedAt + youth)
  }

  /// Whether an order is kept through the pause after a failure.
  public func keepsFailedOrder(at now: Int64) -> Bool {
    order.map { $0.failures > 0 && $0.stumbles == 0 } == true && pauseEnd > now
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

  /// A lead of the whole life or more would renew for ever.
  fileprivate func lead(inLife life: Int64) -> Int64? {
    (before ?? percentage.map { life * Int64($0) / 100 }).flatMap { $0 < life ? $0 : nil }
  }
}

/// What the configuration and the rest of the log say about one certificate.
public struct IssuanceGoal: Sendable {
  public struct Way: Sendable {
    let solver: Int
    /// Best first.
    let kinds: [ChallengeKind]
    /// Seconds in place of the self-check.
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
  /// By name.
  public let ways: [String: Way]
  public var renewal: RenewalRule = .init()
  /// Of the account's key; nil while the account is not registered, or something else keeps orders from succeeding.
  public var thumbprint: String?
  /// Those of other certificates, of any account.
  public var validations: [Issuance.Validation] = []
  /// The algorithm and size of the key, and what else the certificate has besides its names.
  public var form: String = ""

  private var names: String { ways.keys.sorted().joined(separator: " ") }
  /// What an authority's limits are counted for.
  var scope: String { String(FNV1a.hash("\(server) \(issuer) \(names)".utf8), radix: 16) }
  /// A signed certificate fits every goal with the same.
  var subject: String { String(FNV1a.hash("\(scope) \(form)".utf8), radix: 16) }
  /// An authority may answer two orders with the same by one, and then signs only one key.
  public var orderName: String { "\(server) \(thumbprint ?? "") \(names)" }

  public init(request: String, issuer: String, server: String, secretVersion: UInt64, ways: [String: Way]) {
    self.request = request
    self.issuer = issuer
    self.server = server
    self.secretVersion = secretVersion
    self.ways = ways
  }
}
