package enum CredentialLimits {
  /// The most Secrets per request, to stay within a worker node's call size limit. More take further requests.
  static let secretsMax = 64
  /// No more Secrets are added to a reply once it exceeds this size, which keeps it within the remote call limit.
  static let replyBytes = 1 << 20
  /// The most bytes in all audiences of a token together, since a token travels in a header.
  static let audienceBytesMax = 4 << 10
  /// The most control nodes that one request tries, and the timeout for each.
  package static let askedMax = 3
  static let callTime: Duration = .seconds(2)
  /// The pause between two attempts to get a Secret: at first, and once the failure lasts.
  static let retryPause: Duration = .milliseconds(100)
  static let longRetryPause: Duration = .seconds(1)
  /// How long a registration, or `apply --wait`, waits for Secrets.
  static let settleTime: Duration = .seconds(3)
}
