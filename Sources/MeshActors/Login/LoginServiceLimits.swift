enum LoginServiceLimits {
  /// For one request to a provider. A user waits meanwhile, and a refresh that is given up may have used its token.
  static let providerTime: Duration = .seconds(10)
  /// For the node that refreshes: it may need the OpenID configuration, the tokens and the keys.
  static let ownerTime: Duration = providerTime * 3 + .seconds(1)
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
  /// Bytes of those results.
  static let refreshBytesMax: Int = 16 << 20
  /// Refreshes that are followed from an old cookie, where tokens live for less than `refreshMemory`.
  static let refreshChainMax: Int = 32
  /// Requests of one policy that wait for the provider or for a password check. Anybody can cause those.
  static let waitingMax: Int = 256
  /// Password checks that wait, of one policy and of all. bcrypt takes 80 ms at the usual cost.
  static let passwordsMax: (policy: Int, node: Int) = (32, 64)
  /// Between two rounds of upkeep while there are logins: a node that has missed a logout learns it by then.
  static let upkeepInterval: Duration = .seconds(2)
}
