import Consensus
import Primitives
import Trials

/// `mesh-node apply --trial`.
public struct TrialRequest: Codable, Sendable {
  public var change: ApplyRequest
  public var seconds: Int
  /// The nodes that run the trial. If empty, the mesh chooses them.
  public var nodes: [String]
  /// Whether to promote the change even if some affected caller-service pairs had no requests.
  public var allowsUntried: Bool?

  public init(change: ApplyRequest, seconds: Int, nodes: [String]) {
    self.change = change
    self.seconds = seconds
    self.nodes = nodes
  }
}

public struct TrialReport: Codable, Sendable {
  /// The objects and findings of the change. Its revision is the one in force.
  public var change: ApplyReport?
  /// The trial nodes, also of a dry run.
  public var nodes: [String] = []
  /// Describes the affected caller-service pairs that no trial node has seen recently.
  public var uncovered: String?
  /// nil for a dry run, and where nothing would change.
  public var trial: TrialInfo?

  public init(change: ApplyReport? = nil, nodes: [String] = [], uncovered: String? = nil, trial: TrialInfo? = nil) {
    self.change = change
    self.nodes = nodes
    self.uncovered = uncovered
    self.trial = trial
  }
}

/// One row of `mesh-node trial list`.
public struct TrialInfo: Codable, Sendable, Hashable {
  public var number: UInt64
  /// running, promoted, dropped or aborted.
  public var phase: String
  public var reason: String
  public var author: String
  public var nodes: [String]
  /// The first few of the trial's `objectCount` objects.
  public var objects: [String]
  public var objectCount: Int
  public var seconds: Int
  public var judgedSeconds: Int
  public var began: String
  public var ended: String?
  /// The revision that a promoted trial became.
  public var revision: UInt64?
  /// The live nodes that do not yet serve `revision`. Set only if the client waited for it.
  public var lagging: [String]?
  /// The lagging nodes that serve `revision`, but could not store it.
  public var unstored: [UnstoredChange]?
  /// Whether the trial was dropped because requests failed.
  public var blamesRequests: Bool

  public var isRunning: Bool { phase == "\(TrialStatus.Phase.running)" }

  public init(_ status: TrialStatus) {
    number = status.number
    phase = "\(status.phase)"
    reason = status.reason
    author = status.author
    nodes = status.nodes
    objects = status.objects
    objectCount = status.objectCount
    seconds = status.seconds
    judgedSeconds = status.judgedSeconds
    blamesRequests = status.blamesRequests
    began = UTCTime.text(milliseconds: status.began)
    ended = status.phase == .running ? nil : UTCTime.text(milliseconds: status.ended)
    revision = status.phase == .promoted ? status.version.number : nil
  }
}
