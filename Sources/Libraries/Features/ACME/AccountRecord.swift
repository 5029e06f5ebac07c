/// An issuer's ACME account, as stored in the Raft log. Times are seconds since 1970.
public struct AccountRecord: Hashable, Sendable {
  /// A digest of the issuer settings and keys to which this record applies.
  public internal(set) var request: String = ""
  public internal(set) var url: String?
  public internal(set) var thumbprint: String = ""
  public internal(set) var problem: String?
  var failures: Int = 0
  var pauseEnd: Int64 = 0
  /// The newest version among the issuer's certificates when registration failed. Nil if no later change ends the back-off.
  var certificateVersion: UInt64?

  public init() {}

  /// False if the issuer's settings have changed, or if a Certificate has changed since registration failed.
  public func isCurrent(for wanted: String, certificateVersion latest: UInt64) -> Bool {
    wanted == request && (url != nil || latest <= (certificateVersion ?? .max))
  }

  /// When to register; nil when the account is there.
  public var due: Int64? { url == nil ? pauseEnd : nil }

  public mutating func register(_ account: String, thumbprint: String, for wanted: String) {
    self = AccountRecord()
    request = wanted
    url = account
    self.thumbprint = thumbprint
  }

  /// Records a failed registration, or that the CA no longer knows the account.
  public mutating func fail(_ error: ACMEProblem, for wanted: String, certificateVersion: UInt64, at now: Int64) {
    if wanted != request { failures = 0 }
    self.certificateVersion = error.retryAfter == nil ? certificateVersion : nil
    let pause = ACMELimits.registrationPauses[min(failures, ACMELimits.registrationPauses.count - 1)]
    request = wanted
    url = nil
    problem = error.text
    pauseEnd = now + max(pause, error.retryAfter ?? 0)
    failures += 1
  }
}
