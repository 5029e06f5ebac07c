/// Bounds of the judging of releases.
enum ReleaseLimits {
  /// From the end of a step until the leader asks for it: the other nodes have to close it first, by their own clocks.
  static let closingTime: Duration = .seconds(1)
  /// A node that takes longer is silent in this round; the next one asks for the same steps again.
  static let answerTime: Duration = .seconds(2)
  /// An entry that takes longer is decided anew in the next round.
  static let entryTime: Duration = .seconds(5)
  /// Steps between two questions to the nodes that have not called the service so far.
  static let stepsBetweenSurveys: UInt64 = 6
  /// Releases that are judged at once; each asks the nodes.
  static let concurrentMax: Int = 16
  /// Failed requests of a node among which one of the canary is looked for.
  static let failedRequestsMax: Int = 20
  /// Bytes of a request's id in a record; a client may choose the id.
  static let requestIDBytesMax: Int = 128
  /// Characters of a version's name in the author of a revision, which has room for 512 bytes.
  static let authorNameMax: Int = 63
}
