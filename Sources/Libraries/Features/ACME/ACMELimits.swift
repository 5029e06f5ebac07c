import Primitives

/// Bounds and pauses of ordering certificates, each with its reason. Times are seconds.
public enum ACMELimits {
  /// Of an authority's answer: an order of 100 names has about 20 KB.
  public static let answer: JSONValue.Limits = .init(bytes: 256 * 1024, depth: 16, values: 10_000)
  /// Of a problem in records and reports. Let's Encrypt's link to unpause an account has up to 15 names in it.
  static let problemCharactersMax: Int = 4_000
  /// Authorizations of one order: as many as a certificate has names.
  static let authorizationsMax: Int = 100
  /// RFC 8555 asks for at least 22 characters; authorities send 43.
  static let tokenBytesMax: Int = 256
  /// After the first, second, third and every later failed order, as Let's Encrypt asks.
  static let pauses: [Int64] = [60, 600, 6_000, 86_400]
  /// While a certificate runs out, a pause is a quarter of its remaining life, but at least this.
  static let urgentPause: Int64 = 21_600
  /// Refusals of a finalized order, each with its pause, after which the authority has surely lost it.
  static let refusalsMax: Int = 3
  /// For the issuance of a finalized order. Orders of Let's Encrypt live that long.
  static let issuanceMax: Int64 = 7 * 86_400
  /// Between two looks at a slow issuance, and the most that its `Retry-After` makes of that.
  static let issuancePauses: ClosedRange<Int64> = 60...600
  /// A longer `Retry-After` ends an attempt.
  static let shortRetryMax: Int64 = 60
  /// Validations of a name by one account within `validationWindow` that have not succeeded.
  static let validationsMax: Int = 4
  static let validationWindow: Int64 = 3_600
  /// Of one certificate: all that one account can have. Changing the account again and again must not grow the record.
  static let keptValidationsMax: Int = validationsMax * authorizationsMax
  /// The longest `Retry-After` that is obeyed: the limits of Let's Encrypt last a week.
  static let retryAfterMax: Int64 = 7 * 86_400
  /// Errors in a row that may pass by themselves, after which an order has failed. Their pauses add up to a minute.
  static let stumblesMax: Int = 6
  /// For a validation: some authorities leave a failed challenge `pending`.
  static let pollingMax: Int64 = 180
  /// A self-check can fail where the authority succeeds, behind NAT or split DNS.
  static let selfCheckMax: Int64 = 60
  /// For a record that the zone's own servers lack. It ends, since the authority may see another view of the zone.
  static let propagationMax: Int64 = 3_600
  /// Between two questions for the renewal window, unless the authority says otherwise (RFC 9773 4.3).
  static let adviceInterval: Int64 = 21_600
  static let adviceIntervals: ClosedRange<Int64> = 60...86_400
  /// A new certificate is not renewed at once, whatever clocks and windows say: after this time, or a twentieth of its life.
  static let youthMax: Int64 = 3_600
  /// Certificates that live shorter are renewed at half of their life instead of two thirds.
  static let shortLife: Int64 = 10 * 86_400
  /// Between two attempts to register an account.
  static let registrationPauses: [Int64] = [2, 5, 15, 60, 600, 3_600]
  /// Of an answer of a name server.
  static let dnsRecordsMax: Int = 512
}
