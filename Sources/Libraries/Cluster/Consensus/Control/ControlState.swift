import Primitives

/// What the nodes agree on: configuration objects, roles, the trust bundle, service addresses and admitted nodes.
///
/// A deterministic state machine over committed log entries: two nodes that applied the same entries hold equal states.
public struct ControlState: Sendable, Equatable {
  /// The last entry applied.
  public internal(set) var applied: LogPosition
  /// Whether any entry of the log has been applied.
  public var hasHistory: Bool { applied.index > .zero }
  /// The index of the last entry that changed configuration objects; the number of the configuration state.
  public internal(set) var revision: LogIndex
  /// A SHA-256 hash chain over all applied entries. Digests at an index match exactly when the histories do, so entries pulled
  /// from any peer can be verified against a voter's digest.
  public internal(set) var history: Digest
  public internal(set) var objects: ObjectTable
  public internal(set) var auxiliary = AuxiliaryStore()
  public internal(set) var roles: RoleTable
  public internal(set) var trust: TrustAnchors
  public internal(set) var addresses = AddressTable()
  public internal(set) var nodes: [NodeName: AdmittedNode]
  /// Sorted by id.
  public internal(set) var tokens: [JoinToken] = []
  /// Oldest first; empty while gossip is sealed with the key made from the join secret.
  public internal(set) var gossipKeys: [GossipKey] = []
  /// The Raft membership from the last applied configuration entry.
  public internal(set) var configuration = ClusterConfiguration()
  /// Nil until all nodes support the command that assigns an identity.
  public internal(set) var identity: ClusterIdentity?
  public internal(set) var settings = ClusterSettings()
  public internal(set) var rights = Rights()
  /// Nodes that are not `active`.
  public internal(set) var desiredStates: [NodeName: DesiredNodeState] = [:]
  /// The latest changes of the configuration, oldest first.
  public internal(set) var revisions = RevisionHistory()
  var outcomes: RecentOutcomes
  /// Bytes of all objects.
  var objectBytes: Int

  public init() {
    applied = .zero
    revision = .zero
    history = .zero
    objects = ObjectTable()
    roles = RoleTable()
    trust = TrustAnchors()
    nodes = [:]
    outcomes = RecentOutcomes()
    objectBytes = 0
  }

  /// Objects in key order.
  public var sortedObjects: [(key: RecordKey, object: ObjectRecord)] {
    objects.inKeyOrder { _ in true }
  }

  /// Applies the entry after `applied`. On an error nothing is changed and nothing more may be applied: this node's
  /// state can no longer follow the others', and skipping would hide that.
  public mutating func apply(_ entry: LogEntry) throws(ControlStateError) -> AppliedEntry {
    guard entry.index == applied.index.next else { throw .gap(expected: applied.index.next, found: entry.index) }
    var result = AppliedEntry(position: entry.position, outcome: nil, touched: [])
    switch entry.payload {
    case .command(let bytes):
      do { result = perform(try ControlCommand(decoding: bytes), at: entry.position) } catch {
        // A stored log may hold oversized commands. No version can decode those, so all nodes reject them alike.
        guard error == .tooLong else { throw .undecodable(entry.position, error) }
        result = AppliedEntry(position: entry.position, outcome: .limit(.fieldBytes), touched: [])
      }
    case .configuration(let members): configuration = members
    case .noop: break
    }
    applied = entry.position
    history = Self.chain(history, entry)
    return result
  }

  /// The digest after `entry`, given the one before.
  static func chain(_ history: Digest, _ entry: LogEntry) -> Digest {
    var writer = ByteWriter(reserving: 64 + entry.cost)
    writer.raw(history.bytes)
    writer.uint64(entry.index.number)
    writer.uint64(entry.term.number)
    entry.payload.encode(to: &writer)
    return Digest(of: writer.bytes)
  }
}

/// A stored configuration object, with its creation and modification revisions.
public struct ObjectRecord: Hashable, Sendable {
  public let bytes: [UInt8]
  /// The entry that created it; kept by updates, new after delete and create. Orders objects by age.
  public let created: LogIndex
  /// The entry that last wrote it.
  public let version: LogIndex

  public init(bytes: [UInt8], created: LogIndex, version: LogIndex) {
    self.bytes = bytes
    self.created = created
    self.version = version
  }
}

extension ControlState {
  /// Whether the transaction was applied, according to the bounded cache of recent outcomes.
  public func hasApplied(_ id: TransactionID) -> Bool {
    if case .applied? = outcomes[id] { true } else { false }
  }
}

/// The outcomes of the latest change sets, oldest first, to answer repeated requests.
struct RecentOutcomes: Hashable, Sendable {
  private(set) var order: [TransactionID] = []
  private(set) var outcomes: [TransactionID: Outcome] = [:]

  subscript(id: TransactionID) -> Outcome? { outcomes[id] }

  mutating func remember(_ outcome: Outcome, for id: TransactionID) {
    guard outcomes.updateValue(outcome, forKey: id) == nil else { return }
    order.append(id)
    if order.count > ControlLimits.outcomesMax { outcomes[order.removeFirst()] = nil }
  }
}

/// Why the control state could not be restored or advanced. It is never reset, as that would silently lose data.
public enum ControlStateError: Error, Hashable, Sendable, CustomStringConvertible {
  case gap(expected: LogIndex, found: LogIndex)
  case undecodable(LogPosition, ByteError)
  /// A snapshot whose bytes are not what was written.
  case corruptSnapshot(String)
  /// A snapshot written by a newer version.
  case unknownVersion(UInt8)

  public var description: String {
    switch self {
    case .gap(let expected, let found): "entry \(found) was given to the control state where \(expected) comes next"
    case .undecodable(let position, let error):
      "the Raft log entry \(position) cannot be decoded (\(error)): this node stopped applying; "
        + "upgrade it to the version of the other nodes"
    case .corruptSnapshot(let detail):
      "the snapshot of the control state is corrupt (\(detail)): restart this node with an empty data directory "
        + "so that it gets the state from the others"
    case .unknownVersion(let version):
      "the snapshot of the control state has format \(version), which this version does not know: upgrade this node"
    }
  }
}
