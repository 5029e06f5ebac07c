enum LoginServiceLimits {
  /// For one request to a provider. A user waits meanwhile, and a refresh that is given up may have used its token.
  static let providerTime: Duration = .seconds(10)
  /// For the node that refreshes: it may need the OpenID configuration, the tokens, the keys and the UserInfo.
  static let ownerTime: Duration = providerTime * 3 + userInfoTime + .seconds(1)
  /// Shorter, since a firewall may keep the gateway from this endpoint, and each login then waits.
  static let userInfoTime: Duration = .seconds(5)
  /// For so long an error that a browser has brought from the provider is shown.
  static let rejectionMemory: Duration = .seconds(600)
  /// For other calls to nodes, which answer from memory.
  static let nodeTime: Duration = .seconds(1)
  /// A request waits so long for the key of a new policy.
  static let keyTime: Duration = .seconds(3)
  /// A provider's configuration and keys are fetched again after so long. The old ones serve while that fails.
  static let providerMemory: Duration = .seconds(1_200)
  /// After a failed fetch, so that requests do not become a flood at the provider.
  static let providerPause: Duration = .seconds(1)
  /// Requests that were sent with the old cookie get the result of its refresh for so long.
  static let refreshMemory: Duration = .seconds(60)
  /// Bytes of those results. Beyond them, the namespace that has the most loses its oldest.
  static let refreshBytesMax: Int = 16 << 20
  /// Refreshes that are followed from an old cookie, where tokens live for less than `refreshMemory`.
  static let refreshChainMax: Int = 32
  /// Requests of one policy that wait for the provider. Anybody can cause those.
  static let waitingMax: Int = 256
  /// The same of all policies of a namespace, since each may hold a socket. A policy without any still gets one in.
  static let waitingInNamespaceMax: Int = 1_024
  /// Password checks of one policy that wait. bcrypt takes 80 ms at the usual cost.
  static let passwordsMax: Int = 32
  /// Between two rounds of upkeep while there are logins: a node that has missed a logout learns it by then.
  static let upkeepInterval: Duration = .seconds(2)
}
