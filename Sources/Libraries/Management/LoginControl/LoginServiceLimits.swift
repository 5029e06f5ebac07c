enum LoginServiceLimits {
  /// The timeout of a request to a provider. A user is waiting, but an abandoned refresh may have spent its token.
  static let providerTime: Duration = .seconds(10)
  /// The timeout for the refreshing node, which may fetch the OpenID configuration, tokens, keys and UserInfo.
  static let ownerTime: Duration = providerTime * 3 + userInfoTime + .seconds(1)
  /// A shorter timeout, since a firewall may block the UserInfo endpoint and every login would then wait.
  static let userInfoTime: Duration = .seconds(5)
  /// How long a provider's error that arrived through a browser is shown.
  static let rejectionMemory: Duration = .seconds(600)
  /// The timeout for other calls to nodes, which respond from memory.
  static let nodeTime: Duration = .seconds(1)
  /// How long a request waits for the cookie key of a new policy.
  static let keyTime: Duration = .seconds(3)
  /// How long a provider's configuration and keys are cached. Stale ones stay in use while fetching fails.
  static let providerMemory: Duration = .seconds(1_200)
  /// The pause after a failed fetch, so that requests do not flood the provider.
  static let providerPause: Duration = .seconds(1)
  /// How long a refresh result is cached for requests that still carry the old cookie.
  static let refreshMemory: Duration = .seconds(60)
  /// The size limit of cached refresh results. Beyond it, the namespace using the most loses its oldest.
  static let refreshBytesMax: Int = 16 << 20
  /// The longest chain of cached refreshes followed from an old cookie, for tokens that expire within `refreshMemory`.
  static let refreshChainMax: Int = 32
  /// The most requests per policy that may wait for the provider. Unauthenticated clients can cause these.
  static let waitingMax: Int = 256
  /// The limit on waiting requests per namespace, since each may hold a socket. Every policy may still have one.
  static let waitingInNamespaceMax: Int = 1_024
  /// The most queued password checks per policy. bcrypt takes 80 ms at the usual cost.
  static let passwordsMax: Int = 32
  /// The interval of background maintenance while logins are configured. A node learns of a missed logout within it.
  static let upkeepInterval: Duration = .seconds(2)
}
