/// Bounds of the data that a node keeps and joins to show the mesh.
enum InspectionLimits {
  /// Calls between services, by version, of which a node keeps the last 15 minutes; later ones are left out. A busy one takes 1.5 kB, so
  /// all of them 12 MB, and a node that calls each of 1,000 services in several versions has room.
  static let seriesCallsMax = 8_192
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
