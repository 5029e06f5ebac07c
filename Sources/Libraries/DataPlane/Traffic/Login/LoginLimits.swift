public enum LoginLimits {
  /// Of a cookie's value. Browsers drop a cookie whose name and value have more than 4,096.
  public static let cookieBytesMax: Int = 4_000
  /// Cookies of one login. Proxies in front of a gateway seldom take heads above 16 to 32 KiB.
  public static let cookiePartsMax: Int = 4
  /// Of a session before it is deflated; also the most that a provider's answer may have.
  public static let sessionBytesMax: Int = 128 << 10
  /// Of the path and query that a login returns to. They travel in `state`, and providers limit their URLs. Longer ones take a cookie.
  public static let returnBytesMax: Int = 1_200
  /// Of the ID token in the URL of a logout. Servers commonly refuse a request line above 8 KiB.
  public static let logoutHintBytesMax: Int = 7_500
  /// Of a provider's `error_description`. Those of Entra ID have about 400, with the ids that its support asks for.
  public static let descriptionBytesMax: Int = 500
  /// Of an `Authorization` header with a password. crypt takes 512 bytes, and SHA-crypt's time grows with them.
  public static let credentialBytesMax: Int = 1_024
  /// A right password is not hashed again for so long.
  public static let passwordMemory: Duration = .seconds(60)
  /// Right passwords that a worker, or the node, remembers.
  public static let rememberedPasswordsMax: Int = 4_096
  /// Bytes of claims and tokens of the sessions that a worker keeps opened.
  public static let openedBytesMax: Int = 512 << 10
  /// Logouts of one policy whose cookies have not ended yet. Beyond it, those that end soonest are forgotten.
  public static let revokedMax: Int = 50_000
  /// Logouts in one message. They fit the 64 KiB that a worker node may send.
  public static let revokedPerMessage: Int = 2_000
  /// Policies whose events a worker counts under their own names.
  public static let countedPoliciesMax: Int = 1_000
  /// Of a request to the dashboard; the page posts only questions for `explain`.
  public static let dashboardBodyBytesMax: Int = 64 << 10
}
