import Consensus
import Trials

/// `mesh-node apply --trial`.
public struct TrialRequest: Codable, Sendable {
  public var change: ApplyRequest
  public var seconds: Int
  /// Empty: the mesh chooses.
  public var nodes: [String]
  /// Promotes the change although some pairs that it concerns have had no request.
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
  /// Pairs that the change concerns and that no trial node has had recently.
  public var uncovered: String?
  /// nil for a dry run, where nothing would change, and with `waitsFor`.
  public var trial: TrialInfo?
  /// Why the trial cannot begin yet: ask again. Only a node of 0.3.0 says so; the wait for it goes with the support for 0.3.
  public var waitsFor: String?
}

/// One row of `mesh-node trial list`.
public struct TrialInfo: Codable, Sendable, Hashable {
  public var number: UInt64
  /// running, promoted, dropped or aborted.
  public var phase: String
  public var reason: String
  public var author: String
  public var nodes: [String]
  /// The first of `objectCount`.
  public var objects: [String]
  public var objectCount: Int
  public var seconds: Int
  public var judgedSeconds: Int
  public var began: String
  public var ended: String?
  /// Of a promoted trial.
  public var revision: UInt64?
  /// Where somebody has waited for that revision: the live nodes that do not serve it.
  public var lagging: [String]?
  /// It was dropped because requests have failed; nil from nodes that do not say.
  public var blamesRequests: Bool?

  public var isRunning: Bool { phase == "\(TrialStatus.Phase.running)" }

  init(_ status: TrialStatus) {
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
    began = AdminTime.text(milliseconds: status.began)
    ended = status.phase == .running ? nil : AdminTime.text(milliseconds: status.ended)
    revision = status.phase == .promoted ? status.version.number : nil
  }
}
