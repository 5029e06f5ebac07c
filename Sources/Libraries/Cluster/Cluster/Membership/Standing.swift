import Consensus
import Membership
import Primitives
import Transport

/// Why a process takes no further part in its cluster.
public enum Withdrawal: Sendable {
  /// Its data directory is a copy of that of a node which lives.
  case copy
  /// The cluster was recovered without this voter. The text is that of the refusal.
  case formerVoter(String)
  /// The cluster has this state, which is of another history. The node starts again with it.
  case diverged(from: ControlState)

  private static let copyMark: String = "copy"
  public static let formerVoterMark: String = "former-voter"

  /// The file in the data directory that keeps the node out after a restart, too.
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
    let marked: [Withdrawal] = [.copy, .formerVoter(text)]
    guard let found = marked.first(where: { $0.mark.map { fileExists("\(directory)/\($0)") } == true }) else { return nil }
    self = found
  }

  public static let copyRemedy: String =
    "stop the host that is the copy, or empty its data directory and give it a name of its own; to keep the refused one, "
    + "stop the other, delete the file '\(copyMark)' if its data directory has one, and restart it"
}

/// Whether the cluster takes this process for the member of its name, as the refusals of control nodes show.
struct Standing {
  /// Where the log or the cluster file had this node at the start, unless it runs there. A copy has moved, and the original has not.
  let formerHost: String?
  var withdrawal: Withdrawal?
  /// The latest refusal, while no control node has a link to this one.
  private(set) var exclusion: String?
  private var nameRefusedBy: Set<NodeName> = []

  init(of local: ClusterLocal, in state: ControlState) {
    formerHost = state.nodes[local.name].flatMap { local.hosts.all.contains($0.address) ? nil : $0.address } ?? local.absentHost
  }

  mutating func accepted(by node: NodeName) {
    exclusion = nil
    nameRefusedBy.remove(node)
  }

  /// Returns the reason to withdraw, if this refusal is one.
  ///
  /// - Parameter isAlone: one control node may lag behind the log, so its word alone excludes nobody whom others accept.
  mutating func refused(by node: NodeName, _ code: LinkRejection, _ text: String, isAlone: Bool) -> Withdrawal? {
    if code.deniesMembership, isAlone { exclusion = text }
    switch code {
    case .formerVoter: return .formerVoter(text)
    // After the first refusal the peer asks the holder of the name, which may be this node's dead process at its former address.
    case .nameInUse: return formerHost != nil && !nameRefusedBy.insert(node).inserted ? .copy : nil
    default: return nil
    }
  }

  /// With its remedy.
  var reasonApart: String? {
    switch withdrawal {
    case .copy: "it is a copy of the node at \(formerHost ?? "another host"); \(Withdrawal.copyRemedy)"
    case .formerVoter(let text): text
    case .diverged: "it has another history, and comes back with the leader's once it has saved its own; see its log"
    case nil: nil
    }
  }
}
