import Consensus
import Membership
import Primitives
import Transport

extension ClusterView {
  /// Whether changes can commit, and which voters are down or refused. The health poll shows whether a majority responds to the
  /// leader, but is not awaited if too few voters are running.
  public var quorum: (isReachable: Bool, missing: [NodeName]) {
    (health.outage == nil && withdrawal == nil && !lacksVoters, missingVoters)
  }

  /// Whether a proposal should fail early. If enough voters are running it waits, as they may elect a leader at any moment.
  public var isWaitFutile: Bool { lacksVoters || withdrawal != nil }

  /// Whether too few voters run.
  public var lacksVoters: Bool {
    let voters = raft.configuration.voters.count
    // The first election needs all voters, and later ones a majority.
    let needed = hasBegun ? raft.configuration.quorum : voters
    return voters - missingVoters.count < needed
  }

  /// Whether the cluster has bootstrapped. False on a voter with an empty log, before the first leader is elected.
  public var hasBegun: Bool { raft.last.index > .zero || !raft.configuration.isVoter(raft.local) }

  private var missingVoters: [NodeName] {
    raft.configuration.voters.filter { member($0)?.state.isLive != true || refusal(of: $0) != nil }
  }

  /// The diagnosis when this node reaches no peer and some voter is missing without a known reason, so the fault may well be
  /// local.
  public var isolation: (cause: String, remedy: String)? {
    guard hasBegun, exclusion == nil else { return nil }
    let reachesPeer: Bool = members.contains { $0.state.isLive && $0.name != raft.local }
    guard !reachesPeer, missingVoters.contains(where: isMissingWithoutReason) else { return nil }
    guard let hosts = member(raft.local)?.hosts, let former = control.nodes[raft.local]?.address, !hosts.all.contains(former)
    else {
      return ("This node reaches no other node", "look from another host, since this one may be cut off")
    }
    return (
      "This node's address has changed from \(former) to \(hosts.first), and it reaches no other node",
      "if the others have new addresses too, write those into cluster.json and restart this node"
    )
  }

  private func isMissingWithoutReason(_ voter: NodeName) -> Bool { member(voter)?.state != .left && refusal(of: voter) == nil }

  /// The error to report when there is no quorum, and the change has not reached the log.
  public var noQuorum: MeshError { noQuorum(adding: "Nothing was changed. ") }

  /// Builds the error that explains why there is no quorum.
  ///
  /// - Parameter outcome: a sentence on what became of the change, with a space after it.
  func noQuorum(adding outcome: String) -> MeshError {
    if let exclusion { return MeshError(.noQuorum, exclusion) }
    if let (cause, remedy) = outage {
      return MeshError(
        .noQuorum, "\(health.outage?.leaderElsewhere == nil ? "no quorum: " : "")\(cause); \(remedy). Routing goes on.")
    }
    let voters = raft.configuration.voters
    if voters.isEmpty {
      return MeshError(.noQuorum, "no quorum: this node has not joined yet, and knows no voter. \(outcome)See its log.")
    }
    let words = missingVoters.map { name in
      let state = refusal(of: name).map { "refused (\($0.reason))" } ?? member(name).map(shownState) ?? "not seen yet"
      return "\(name) \(MemberState.phrase(for: state))"
    }.joined(separator: ", ")
    guard hasBegun else {
      return MeshError(
        .noQuorum,
        """
        the cluster has not begun: its first leader needs the votes of \(voters.map(\.string).joined(separator: ", ")); \
        \(words). \(outcome)Start what is missing; from then on a majority is enough.
        """)
    }
    let present = voters.filter { !missingVoters.contains($0) }
    return MeshError(
      .noQuorum,
      """
      no quorum: \(present.count) of \(voters.count) voters alive \
      (\(present.isEmpty ? "none" : present.map(\.string).joined(separator: ", "))), \(raft.configuration.quorum) needed; \
      \(words). \(outcome)\(isolation.map { "\($0.cause); \($0.remedy). " } ?? "")\
      Routing goes on; start a missing node to write again, or \
      if they are lost for good, run mesh-node cluster recover-quorum.
      """)
  }

  /// The reason why this node cannot commit changes although enough voters are running.
  public var outage: (cause: String, remedy: String)? {
    guard let outage = health.outage, !lacksVoters else { return nil }
    let seconds = outage.duration.components.seconds
    let networkAdvice = "run mesh-node check, which tests the ports and the MTU"
    if let leader = outage.leaderElsewhere {
      return (
        "\(raft.local) cannot reach the leader \(leader), so nothing could be changed there for \(seconds) s",
        "make changes on another node, and \(networkAdvice)"
      )
    }
    let fact = "nothing could be changed for \(seconds) s"
    let faults = outage.reports.sorted { $0.key < $1.key }.compactMap { $0.value.fault?.sentence(about: $0.key.string) }
    if !faults.isEmpty { return ("\(fact): \(faults.joined(separator: "; "))", "repair those disks") }
    guard outage.reports.count < raft.configuration.quorum else {
      return (
        "\(fact): the voters run, and elect no leader",
        "run mesh-node check on each; the last resort is mesh-node cluster recover-quorum"
      )
    }
    let silent = raft.configuration.voters.filter { outage.reports[$0] == nil }.map(\.string).joined(separator: ", ")
    return (
      "\(raft.local) reaches no leader, and gets no answer from \(silent), so nothing could be changed there for \(seconds) s",
      raft.configuration.voters.lazy.compactMap(refusal(of:)).first?.reason ?? networkAdvice
    )
  }
}
