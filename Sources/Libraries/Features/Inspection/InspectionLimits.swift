/// Bounds of the data that a node keeps and joins to show the mesh.
enum InspectionLimits {
  /// The most combinations of caller, service and version for which a node keeps 15 minutes of history; further ones are dropped.
  /// At 1.5 kB for a busy one they total 12 MB, and suffice to call 1,000 services in several versions.
  static let seriesCallsMax = 8_192
  /// The most combinations of caller, endpoint, route, path and result that a node tracks, at about 1 kB each. As many again keep
  /// only caller, service and result.
  static let factRowsMax: Int = 8_192
  /// The most breakdown rows (150 bytes each) that all nodes send for one health evaluation, and each node's minimum share.
  static let breakdownRowsMax: Int = 16_384
  static let breakdownRowsMin: Int = 64
  /// The most services broken down in one health evaluation. Further ones are evaluated by their totals.
  static let suspectsMax: Int = 256
  /// The baseline of a caller and service is forgotten after a day without calls.
  static let usualMilliseconds: UInt64 = 86_400_000
  /// The most time steps that a release evaluates between Raft entries: a third of the history kept for a new leader.
  static let unrecordedStepsMax: UInt64 = 30
  /// The most nodes named in a release's status message.
  static let namedNodesMax: Int = 5
  /// The most records of one request id that are put in order, since that compares every pair.
  static let requestTreeMax = 500
  /// The most refused calls listed in a table, or in a node's report, which is polled every second.
  static let reportedRefusalsMax = 100
  /// The most refusal problems listed individually. One further entry summarises the rest.
  static let refusalProblemsMax = 10
}
