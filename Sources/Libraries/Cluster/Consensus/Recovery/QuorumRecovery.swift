import Primitives

/// The one way out of a lost quorum: a control node begins a new generation as its only voter, and the former voters are shut out.
public struct QuorumRecovery: Sendable {
  /// The CA certificate of a former voter, by its name and the generation that it voted in.
  private static let formerVoter: MeshRecords.Kind = .kept("former-voter")

  /// The newest state that any survivor has.
  public private(set) var newest: ControlState
  private let term: Term

  /// - Parameters:
  ///   - log: the Raft log of the recovering node. Its uncommitted entries take effect, since they may have been acknowledged.
  ///   - states: the control states that this node and the other survivors have reached.
  public init(log: RecoveredState, states: [ControlState]) throws(ControlStateError) {
    newest = ControlState()
    if let snapshot = log.snapshot { newest = try ControlState(restoring: snapshot.state) }
    for state in states where state.applied.isAhead(of: newest.applied) { newest = state }
    let base = newest.applied
    let startOfLog: LogPosition = log.snapshot?.position ?? .zero
    let logContinuesNewestState: Bool = base == startOfLog || log.entries.contains { $0.position == base }
    if logContinuesNewestState {
      for entry in log.entries where entry.index > base.index { _ = try newest.apply(entry) }
    }
    term = Generation(of: max(log.hardState.term, newest.applied.term)).end
  }

  /// Returns the voters to exclude. Voters that responded stay members, unless they could elect a leader from their old log.
  public func formerVoters(besides node: NodeName, answered: Set<NodeName>) -> [NodeName] {
    let otherVoters = newest.configuration.voters.filter { $0 != node && newest.trust.nodes.contains($0) }
    let couldElectLeader: Bool = otherVoters.count(where: answered.contains) >= newest.configuration.quorum
    return couldElectLeader ? otherVoters : otherVoters.filter { !answered.contains($0) }
  }

  /// The state with which the node begins. The former voters keep their CAs until the certificates that they signed are renewed.
  public func state(of node: NodeName, answered: Set<NodeName> = []) throws(ControlStateError) -> ControlState {
    var state = newest
    let former = formerVoters(besides: node, answered: answered)
    var records = AuxiliaryChange()
    if let id = state.pendingID { records.puts.append(ObjectPut(key: ControlState.pendingIDKey, bytes: id.bytes)) }
    for voter in former {
      let key = Self.formerVoter.key(namespace: voter.string, name: "\(state.generation.number)")
      records.puts.append(
        ObjectPut(key: key, bytes: state.trust.anchors(of: voter).max { $0.added < $1.added }?.certificate ?? []))
    }
    let change = ObjectTransaction(
      puts: [], id: TransactionID(high: term.number, low: 0), epoch: state.roles[.configuration].epoch,
      author: "recover-quorum",
      auxiliary: records)
    let commands: [ControlCommand] =
      [.configuration(change), .setDesiredState(node, .active)] + former.map { .setDesiredState($0, .gone) }
    let payloads: [LogEntry.Payload] =
      [.configuration(ClusterConfiguration(voters: [node]))] + commands.map { .command($0.encoded()) }
    for payload in payloads { _ = try state.apply(LogEntry(index: state.applied.index.next, term: term, payload: payload)) }
    return state
  }

  /// The CA certificates with which a node of that name voted before a recovery.
  public static func formerAuthorities(of node: NodeName, in state: ControlState) -> [[UInt8]] {
    state.auxiliary.mesh[formerVoter].filter { $0.key.namespace == node.string }.map(\.value.bytes)
  }

  /// Whether a former voter is a member again with the CA that it had.
  public static func isReadmitted(_ node: NodeName, in state: ControlState) -> Bool {
    let former = formerAuthorities(of: node, in: state)
    return state.desiredState(of: node) != .gone && state.trust.anchors(of: node).contains { former.contains($0.certificate) }
  }

  /// Returns the voters excluded by a quorum recovery that the leader has not yet removed from the cluster.
  public static func unforgotten(in state: ControlState) -> [NodeName] {
    let names: [NodeName] = state.auxiliary.mesh[formerVoter].compactMap { key, record in
      guard let node = try? NodeName(key.namespace), state.desiredState(of: node) == .gone else { return nil }
      let hasCAFromBeforeRecovery: Bool = state.trust.anchors(of: node).contains { $0.added < record.version }
      return hasCAFromBeforeRecovery ? node : nil
    }
    return names.sorted()
  }
}

extension Persistence {
  /// Creates a write that replaces the whole Raft log with a snapshot of `state`.
  public init(replacingLogBy state: ControlState, after before: HardState) {
    let snapshot = Snapshot(position: state.applied, configuration: state.configuration, state: state.snapshot())
    let term = max(before.term, state.applied.term)
    self.init(
      hardState: HardState(term: term, vote: term == before.term ? before.vote : nil), snapshot: snapshot, resetsLog: true)
  }
}
