/// Bounds and times of a trial of the configuration.
public enum TrialLimits {
  public static let stepSeconds: Int = 10
  /// The allowed duration. A trial needs four bad time steps to fail, and nodes keep all steps in memory until it ends.
  public static let seconds: ClosedRange<Int> = 40...1_800
  /// How long a node serves the change after the trial, awaiting the verdict: enough for an election and new queries.
  public static let grace: Duration = .seconds(30)
  /// How much of `grace` a promotion may be delayed by. The rest lets the verdict reach the trial nodes.
  static let hold: Duration = grace - .seconds(stepSeconds)
  /// A trial node that does not respond for this long counts as lost. SWIM usually detects that sooner.
  static let silence: Duration = .seconds(15)
  /// With fewer requests on the trial nodes, a change is not judged.
  static let requestsMin: UInt64 = 20
  /// A pair with this many requests per step before the trial does not go idle for `stepsMin` steps by chance.
  static let busyRequestsMin: UInt64 = 10
  /// Every check, like the one for failures, covers this many steps, so that a short burst cannot reject a change.
  static let stepsMin: Int = 4
  /// The limits on pairs that no trial node covers: how many a trial stores, and how many a message names.
  static let uncoveredMax: Int = 100
  static let namedPairsMax: Int = 5
  /// An affected pair needs this many failures before the trial for them to be treated as pre-existing.
  static let excusingFailuresMin: UInt64 = 3
  /// Limited because the evaluator polls every trial node and baseline node each second.
  public static let nodesMax: Int = 100
  static let baselineNodesMax: Int = 32
  /// Bytes of the changed objects. They share one record with the rest of the trial, and a record has at most 1 MiB.
  public static let objectBytesMax: Int = 512 << 10
  public static let objectsMax: Int = 200
  /// A scope with more patterns than this is widened to all calls on the patterns' sides (sent, gateway or received).
  static let patternsMax: Int = 200
  /// Pairs of caller and service that a node tells apart; later ones count as one. A busy node has a few hundred.
  static let pairsMax: Int = 2_048
  /// The most caller-service pairs, across all nodes, for which the evaluator keeps totals.
  static let judgedPairsMax: Int = 4 * pairsMax
  /// The most time steps in one response, to keep it below the 4 MiB limit of a remote call.
  static let stepsPerAnswerMax: Int = 3
  /// The most finished trials kept in the Raft log.
  static let rememberedMax: Int = 20
  /// The most objects listed in a trial's status, and the size limit for each of its texts.
  static let namedObjectsMax: Int = 20
  static let textBytesMax: Int = 2_048
}
