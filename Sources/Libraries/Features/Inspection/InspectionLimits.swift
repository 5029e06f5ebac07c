/// Bounds of the data that a node keeps and joins to show the mesh.
enum InspectionLimits {
  /// Calls between services, by version, of which a node keeps the last 15 minutes; later ones are left out. A busy one takes 1.5 kB, so
  /// all of them 12 MB, and a node that calls each of 1,000 services in several versions has room.
  static let seriesCallsMax = 8_192
  /// Combinations of caller, endpoint, route, path and result that a node tells apart, at about 1 kB each. As many again keep
  /// only caller, service and result.
  static let factRowsMax: Int = 8_192
  /// Such rows that all nodes together send for one look at the mesh, at 150 bytes each, and the share that each node has at least.
  static let breakdownRowsMax: Int = 16_384
  static let breakdownRowsMin: Int = 64
  /// Services that one look breaks down. Further ones are judged by their sums.
  static let suspectsMax: Int = 256
  /// What is usual for a pair is forgotten after a day without calls.
  static let usualMilliseconds: UInt64 = 86_400_000
  /// Steps that a release may have judged without an entry in the log: a third of what nodes keep for the leader's successor.
  static let unrecordedStepsMax: UInt64 = 30
  /// Nodes that the sentence of a release names.
  static let namedNodesMax: Int = 5
  /// Observations of one request id that are put in order: each is compared with each.
  static let storyMax = 500
  /// Refused calls in a node's report, which is asked for each second, and in a table.
  static let reportedRefusalsMax = 100
  /// Sentences about refusals among the problems; one more stands for the rest.
  static let refusalProblemsMax = 10
}
