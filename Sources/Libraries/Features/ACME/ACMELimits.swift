import Primitives

/// Bounds and pauses of ordering certificates, each with its reason. Times are seconds.
public enum ACMELimits {
  /// The limits on a CA's JSON response. An order of 100 names has about 20 KB.
  public static let answer = JSONValue.Limits(bytes: 256 * 1024, depth: 16, values: 10_000)
  /// The longest problem text in records and reports. Let's Encrypt's link to unpause an account contains up to 15 names.
  static let problemCharactersMax: Int = 4_000
  /// Authorizations of one order: as many as a certificate has names.
  static let authorizationsMax: Int = 100
  /// The maximum length of a challenge token. RFC 8555 requires at least 22 characters, and CAs send 43.
  static let tokenBytesMax: Int = 256
  /// The back-off after the first, second, third and every later failed order, as Let's Encrypt asks.
  static let pauses: [Int64] = [60, 600, 6_000, 86_400]
  /// Near a certificate's expiry, the back-off is a quarter of its remaining lifetime, but at least this.
  static let urgentPause: Int64 = 21_600
  /// After this many refusals of a finalised order, each followed by a back-off, the CA is assumed to have lost it.
  static let refusalsMax: Int = 3
  /// The longest wait for a finalised order to be issued. Let's Encrypt's orders live that long.
  static let issuanceMax: Int64 = 7 * 86_400
  /// The polling interval for a slow issuance, and the most that a `Retry-After` can extend it to.
  static let issuancePauses: ClosedRange<Int64> = 60...600
  /// The longest `Retry-After` that is waited out within an attempt. A longer one ends the attempt.
  static let shortRetryMax: Int64 = 60
  /// The most unsuccessful validations allowed per name and account within `validationWindow`.
  static let validationsMax: Int = 4
  static let validationWindow: Int64 = 3_600
  /// The most validations recorded for a certificate: one account's maximum, so switching accounts cannot grow the record.
  static let keptValidationsMax: Int = validationsMax * authorizationsMax
  /// The longest `Retry-After` that is obeyed: the limits of Let's Encrypt last a week.
  static let retryAfterMax: Int64 = 7 * 86_400
  /// The consecutive transient errors after which an order fails. Their back-offs add up to a minute.
  static let stumblesMax: Int = 6
  /// How long a validation is polled, since some CAs leave a failed challenge `pending`.
  static let pollingMax: Int64 = 180
  /// The time limit of the self-check, which can fail behind NAT or split DNS although the CA would succeed.
  static let selfCheckMax: Int64 = 60
  /// The longest wait for a record to reach the zone's authoritative servers. The CA may see another view of the zone.
  static let propagationMax: Int64 = 3_600
  /// The interval between queries for the renewal window, unless the CA specifies another (RFC 9773 4.3).
  static let adviceInterval: Int64 = 21_600
  static let adviceIntervals: ClosedRange<Int64> = 60...86_400
  /// The minimum age before renewal, regardless of clocks and ARI windows: this or a twentieth of the lifetime.
  static let youthMax: Int64 = 3_600
  /// Certificates that live shorter are renewed at half of their life instead of two thirds.
  static let shortLife: Int64 = 10 * 86_400
  /// The back-off between attempts to register an ACME account.
  static let registrationPauses: [Int64] = [2, 5, 15, 60, 600, 3_600]
  /// The most records read from one DNS response.
  static let dnsRecordsMax: Int = 512
}
