/// What a command did. The same on every node, since it is computed from the log alone.
public enum Outcome: Hashable, Sendable {
  /// Applied; for a change set, `revision` is the new revision.
  case applied(revision: LogIndex)
  /// The command had no effect, because the state already matched it.
  case unchanged(revision: LogIndex)
  /// The expected revision is not the present one.
  case conflict(revision: LogIndex)
  /// The command carried an outdated role epoch.
  case staleEpoch(current: RoleEpoch)
  /// A limit would be passed; nothing was changed.
  case limit(Limit)
  /// The command contradicts the state.
  case invalid(Reason)

  /// A description for the user.
  public var words: String {
    switch self {
    case .applied: "the change was applied"
    case .unchanged: "there was nothing to change"
    case .conflict: "the cluster changed meanwhile"
    case .staleEpoch: "the role has moved to another node"
    case .limit(let limit): "the change would exceed the limit on \(limit.words)"
    case .invalid(let reason): reason.words
    }
  }

  public enum Limit: UInt8, Hashable, Sendable {
    case objects = 1, objectBytes, allBytes, changes, trustAnchors, nodes, addresses, fieldBytes, tokens, kubeconfigs

    /// A description of the exceeded limit for the user.
    public var words: String {
      switch self {
      case .objects: "the number of objects"
      case .objectBytes: "the size of one object"
      case .allBytes: "the size of all objects"
      case .changes: "the number of objects in one change, which is \(ControlLimits.changesMax)"
      case .trustAnchors: "the number of CAs"
      case .nodes: "the number of nodes"
      case .addresses: "the number of service addresses"
      case .fieldBytes: "the length of a field"
      case .tokens: "the number of join tokens"
      case .kubeconfigs: "the number of kubeconfigs"
      }
    }
  }

  public enum Reason: UInt8, Hashable, Sendable {
    /// A key is put or deleted twice in one change set.
    case duplicateKey = 1
    case addressTaken
    case emptyCertificate
    case malformedToken
    case tokenUnknown
    case tokenExpired
    case tokenUsed
    /// Another node with a different CA already has this name.
    case nameInUse
    case unknownNode
    case malformedKey
    case unsignedToken
    case tokenForAnotherName
    case nameOfWorker
    case nameOfControlNode
    case workerHoldsNoRole

    /// A description for the user.
    public var words: String {
      switch self {
      case .duplicateKey: "the same thing is named twice"
      case .addressTaken: "the address is another host's"
      case .emptyCertificate: "the certificate is empty"
      case .malformedToken: "the join token has no time or no use"
      case .tokenUnknown:
        "the cluster does not know this join token: it was revoked, or is of another cluster; "
          + "make a new one with: mesh-node token create"
      case .tokenExpired: "the join token has expired; make a new one with: mesh-node token create"
      case .tokenUsed: "the join token was used as often as it may be; make a new one with: mesh-node token create"
      case .nameInUse:
        "another node has this name; choose another, or let the cluster forget that one: mesh-node node forget NAME"
      case .unknownNode: "the cluster knows no such node"
      case .malformedKey: "the key has a wrong length"
      case .unsignedToken: "the cluster takes only tokens that are proved by a signature by now; try again"
      case .tokenForAnotherName: "the join token is for a node of another name; see: mesh-node token list"
      case .nameOfWorker: "a worker node has or had this name, and never becomes a control node; choose another with --node"
      case .nameOfControlNode:
        "a control node has or had this name, or cluster.json lists it; choose another for the worker node with --node"
      case .workerHoldsNoRole: "a worker node holds no role; choose a control node, see: mesh-node members"
      }
    }
  }
}

/// What one committed entry did.
public struct AppliedEntry: Hashable, Sendable {
  public let position: LogPosition
  /// Nil for entries that carry no command.
  public let outcome: Outcome?
  /// The parts of the state that may have changed.
  public let touched: Touched

  public struct Touched: OptionSet, Hashable, Sendable {
    public let rawValue: UInt8
    public init(rawValue: UInt8) { self.rawValue = rawValue }
    public static let objects = Touched(rawValue: 1)
    public static let roles = Touched(rawValue: 2)
    public static let trust = Touched(rawValue: 4)
    public static let addresses = Touched(rawValue: 8)
    public static let nodes = Touched(rawValue: 16)
    public static let auxiliary = Touched(rawValue: 32)
  }
}
