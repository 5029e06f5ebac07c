/// Limits and timeouts for evaluating releases.
enum ReleaseLimits {
  /// How long the leader waits after a time step before querying it, so that other nodes close it by their own clocks.
  static let closingTime: Duration = .seconds(1)
  /// The timeout for a node's counts. A slower node is skipped, and asked for the same steps in the next round.
  static let answerTime: Duration = .seconds(2)
  /// The timeout for committing a decision. After a timeout, the next round decides again.
  static let entryTime: Duration = .seconds(5)
  /// The timeout for committing the start or end of a release and for nodes to serve it. It allows for an election.
  static let commandTime: Duration = .seconds(15)
  /// The number of steps between queries to the nodes that have not called the service so far.
  static let stepsBetweenSurveys: UInt64 = 6
  /// The most releases evaluated concurrently. Each evaluation queries the nodes.
  static let concurrentMax: Int = 16
  /// How many of a node's failed requests are searched for one that went to the canary.
  static let failedRequestsMax: Int = 20
  /// Bytes of a request's id in a record; a client may choose the id.
  static let requestIDBytesMax: Int = 128
  /// The most characters of a version name in a revision's author field, which holds 512 bytes.
  static let authorNameMax: Int = 63
}
