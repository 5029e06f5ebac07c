package enum CredentialLimits {
  /// Secrets in one request, which stays below the size of a worker node's calls. A node with more asks again.
  static let secretsMax = 64
  /// A reply ends with the Secret that passes this size, and so stays below the limit of a remote call.
  static let replyBytes = 1 << 20
  /// The most bytes in all audiences of a token together, since a token travels in a header.
  static let audienceBytesMax = 4 << 10
  /// Control nodes that one request tries, and the time that each has.
  package static let askedMax = 3
  static let callTime: Duration = .seconds(2)
  /// The pause between two attempts to get a Secret: at first, and once the failure lasts.
  static let retryPause: Duration = .milliseconds(100)
  static let longRetryPause: Duration = .seconds(1)
  /// How long a registration, or `apply --wait`, waits for Secrets.
  static let settleTime: Duration = .seconds(3)
}
