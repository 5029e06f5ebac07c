/// Bounds and times of a trial of the configuration.
public enum TrialLimits {
  public static let stepSeconds: Int = 10
  /// The judge needs four bad steps, so a shorter trial would pass everything. Nodes keep each step in memory until the end.
  public static let seconds: ClosedRange<Int> = 40...1_800
  /// After its duration, a trial node serves the change so long for the verdict to come: an election and a successor's questions fit.
  public static let grace: Duration = .seconds(30)
  /// A promotion may wait for so much of `grace`. The rest is for the verdict to reach the trial nodes.
  static let hold: Duration = grace - .seconds(stepSeconds)
  /// A trial node that gives the judge no answer for so long counts as lost. Membership mostly says so sooner.
  static let silence: Duration = .seconds(15)
  /// With fewer requests on the trial nodes, a change is not judged.
  static let requestsMin: UInt64 = 20
  /// A pair with so many requests in a step before the trial is not silent for `stepsMin` by chance.
  static let busyRequestsMin: UInt64 = 10
  /// Every rule looks at so many steps, as the judge of failures does, so that no burst drops a change.
  static let stepsMin: Int = 4
  /// Pairs without a trial node that a trial remembers, and that a sentence names.
  static let uncoveredMax: Int = 100
  static let namedPairsMax: Int = 5
  /// Fewer failures before the trial excuse nothing in a pair that the change concerns.
  static let excusingFailuresMin: UInt64 = 3
  /// The judge asks each trial node and each node of the baseline every second.
  public static let nodesMax: Int = 100
  static let baselineNodesMax: Int = 32
  /// Bytes of the changed objects. They share one record with the rest of the trial, and a record has at most 1 MiB.
  public static let objectBytesMax: Int = 512 << 10
  public static let objectsMax: Int = 200
  /// A scope with more patterns takes in all calls of their sides.
  static let patternsMax: Int = 200
  /// Pairs of caller and service that a node tells apart; later ones count as one. A busy node has a few hundred.
  static let pairsMax: Int = 2_048
  /// Pairs of all nodes that the judge keeps sums for.
  static let judgedPairsMax: Int = 4 * pairsMax
  /// Steps in one answer, which then stays below the 4 MiB of a remote call.
  static let stepsPerAnswerMax: Int = 3
  /// Ended trials that the log remembers.
  static let rememberedMax: Int = 20
  /// Objects that a trial's status names, and bytes of each of its texts.
  static let namedObjectsMax: Int = 20
  static let textBytesMax: Int = 2_048
}
