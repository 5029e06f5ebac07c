public enum LoginLimits {
  /// The maximum size of a cookie's value. Browsers drop a cookie whose name and value exceed 4,096 bytes.
  public static let cookieBytesMax: Int = 4_000
  /// The most cookies for one session. Proxies in front of a gateway seldom accept more than 16 to 32 KiB of headers.
  public static let cookiePartsMax: Int = 4
  /// The maximum size of a session before compression, and of a provider's response.
  public static let sessionBytesMax: Int = 128 << 10
  /// The longest return path and query carried in `state`, since providers limit their URLs. Longer ones use a cookie.
  public static let returnBytesMax: Int = 1_200
  /// The maximum size of the ID token in a logout URL. Servers commonly reject a request line above 8 KiB.
  public static let logoutHintBytesMax: Int = 7_500
  /// The limit on a provider's `error_description`. Entra ID's have about 400 bytes, with the ids that its support needs.
  public static let descriptionBytesMax: Int = 500
  /// The limit on an `Authorization` header with a password. crypt accepts 512 bytes, and SHA-crypt slows with length.
  public static let credentialBytesMax: Int = 1_024
  /// How long a verified password is cached, so that it need not be hashed again.
  public static let passwordMemory: Duration = .seconds(60)
  /// The most verified passwords that a worker or the node caches.
  public static let rememberedPasswordsMax: Int = 4_096
  /// Bytes of claims and tokens in a worker's cache of decrypted sessions.
  public static let openedBytesMax: Int = 512 << 10
  /// The most revoked, unexpired sessions kept per policy. Beyond that, those that expire soonest are dropped.
  public static let revokedMax: Int = 50_000
  /// Logouts in one message. They fit the 64 KiB that a worker node may send.
  public static let revokedPerMessage: Int = 2_000
  /// Policies whose events a worker counts under their own names.
  public static let countedPoliciesMax: Int = 1_000
  /// The maximum body size of a dashboard request. The page posts only queries for `explain`.
  public static let dashboardBodyBytesMax: Int = 64 << 10
}
