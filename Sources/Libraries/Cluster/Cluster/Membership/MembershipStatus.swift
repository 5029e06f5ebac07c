import Consensus
import Membership
import Primitives
import Transport

/// Why a process takes no further part in its cluster.
public enum FencingReason: Sendable {
  /// This process's data directory was cloned from a node that is still running.
  case copy
  /// The cluster was recovered without this voter. The text is that of the refusal.
  case formerVoter(String)
  /// The cluster's state has diverged from this node's history. The node restarts with the cluster's state.
  case diverged(from: ControlState)

  private static let copyMark: String = "copy"
  public static let formerVoterMark: String = "former-voter"

  /// The marker file in the data directory that keeps the node fenced after a restart.
  public var mark: String? {
    switch self {
    case .copy: Self.copyMark
    case .formerVoter: Self.formerVoterMark
    case .diverged: nil
    }
  }

  public init?(markedIn directory: String) {
    let text =
      "it was a voter before the cluster was recovered without it; \(directory)/\(Self.formerVoterMark) says what to do"
    let marked: [FencingReason] = [.copy, .formerVoter(text)]
    func hasMarkerFile(_ reason: FencingReason) -> Bool {
      guard let mark = reason.mark else { return false }
      return fileExists("\(directory)/\(mark)")
    }
    guard let found = marked.first(where: hasMarkerFile) else { return nil }
    self = found
  }

  public static let copyRemedy: String =
    "stop the host that is the copy, or empty its data directory and give it a name of its own; to keep the refused one, "
    + "stop the other, delete the file '\(copyMark)' if its data directory has one, and restart it"
}

/// Tracks whether this process means to stay in the cluster, and whether the control nodes accept it under its node name.
struct MembershipStatus {
  /// This node's recorded address at start, if it now runs elsewhere. A clone has moved, whereas the original has not.
  let formerHost: String?
  var withdrawal: FencingReason?
  /// The latest reason a peer gave for refusing this node, as long as no control node is connected to it.
  private(set) var exclusion: String?
  private var nameRefusedBy: Set<NodeName> = []
  /// The state that the Raft log wants this node to be in.
  private(set) var desiredState: DesiredNodeState
  /// Whether this process has begun to leave, for a restart or for good.
  private(set) var isLeaving: Bool = false
  /// Whether this process was asked to leave permanently, so its `leaving` state is not left over from an earlier run.
  var isDeparting: Bool = false

  init(of local: ClusterLocal, in state: ControlState) {
    formerHost = state.nodes[local.name].flatMap { local.hosts.all.contains($0.address) ? nil : $0.address } ?? local.absentHost
    desiredState = state.desiredState(of: local.name)
  }

  var isStaying: Bool { desiredState == .active && !isLeaving }

  /// Sets the desired state, and returns whether it has changed.
  mutating func take(_ new: DesiredNodeState) -> Bool { exchange(&desiredState, with: new) != new }

  mutating func beginLeaving() { isLeaving = true }

  mutating func accepted(by node: NodeName) {
    exclusion = nil
    nameRefusedBy.remove(node)
  }

  /// Records a peer's refusal, and returns the reason if this node must now fence itself.
  ///
  /// - Parameter isAlone: whether no control node accepts this node. Only then is it excluded, since one peer may lag behind the log.
  mutating func refused(by node: NodeName, _ code: LinkRejection, _ text: String, isAlone: Bool) -> FencingReason? {
    if code.deniesMembership, isAlone { exclusion = text }
    switch code {
    case .formerVoter: return .formerVoter(text)
    // Fence only on a repeated refusal: after the first, the peer probes the name's holder, which may be this node's dead
    // process.
    case .nameInUse:
      guard formerHost != nil else { return nil }
      let isRepeated: Bool = !nameRefusedBy.insert(node).inserted
      return isRepeated ? .copy : nil
    default: return nil
    }
  }

  /// Why this node is excluded from the cluster, with the remedy.
  var reasonApart: String? {
    switch withdrawal {
    case .copy: "it is a copy of the node at \(formerHost ?? "another host"); \(FencingReason.copyRemedy)"
    case .formerVoter(let text): text
    case .diverged: "it has another history, and comes back with the leader's once it has saved its own; see its log"
    case nil: nil
    }
  }
}
