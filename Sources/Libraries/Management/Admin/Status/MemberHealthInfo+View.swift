import Cluster
import Consensus
import Primitives

/// A member as the leader sees it. In a large cluster, other nodes know this only of the voters and of those in trouble.
public struct MemberHealthInfo: Codable, Sendable, Hashable {
  static let troubles: [String] = ["refused", "cut-off", "lagging", "diverged", "disk-fault"]

  /// One of `troubles`; nil for a member that is well.
  public var trouble: String?
  public var refusal: String?
  public var lastAnswerSeconds: Double?
  /// The hash of the member's Raft log history, and the index of the last entry that it covers.
  public var history: String?
  public var historyIndex: UInt64?
  public var syncMilliseconds: Double?

  init?(of node: NodeName, in view: ClusterView) {
    let health = view.health.roll[node]
    refusal = view.apart == nil ? view.refusal(of: node)?.reason : nil
    let report = health?.report ?? view.health.outage?.reports[node]
    guard health != nil || report != nil || refusal != nil else { return nil }
    trouble =
      switch health?.trouble {
      case _ where refusal != nil: "refused"
      case .cutOff: "cut-off"
      case .lagging: "lagging"
      case .diverged: "diverged"
      case nil: report?.fault?.stopsVoting == true ? "disk-fault" : nil
      }
    lastAnswerSeconds = health?.silence.inSeconds
    history = report.map { hexString($0.head.digest.bytes) }
    historyIndex = report?.head.index.number
    syncMilliseconds = report?.sync.inMilliseconds
  }

  /// A copy without the fields that change even while the member's health does not.
  public var steady: MemberHealthInfo? {
    var info = self
    info.lastAnswerSeconds = nil
    info.syncMilliseconds = nil
    return trouble == nil ? nil : info
  }
}
