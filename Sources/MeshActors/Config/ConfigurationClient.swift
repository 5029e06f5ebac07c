import Cluster
import Consensus
import Membership
import Primitives
import Transport

/// Forwards users' changes from this node to the current holder of the configuration role.
public struct ConfigurationClient: Sendable {
  private let cluster: ClusterRuntime
  private let system: SocketActorSystem

  public init(cluster: ClusterRuntime, system: SocketActorSystem) {
    self.cluster = cluster
    self.system = system
  }

  /// Retries until the role's holder responds or the deadline passes. The transaction id makes retries idempotent.
  ///
  /// All attempts share one trace id, which each node that serves an attempt writes into its log.
  public func submit(_ change: ConfigChange, deadline: ContinuousClock.Instant) async throws -> ConfigReply {
    try await RemoteCall.$trace.withValue(RemoteCall.trace ?? .begun()) {
      try await ask(cluster.view.control.roles[.configuration].holder, deadline: deadline) {
        try await $0.submit(change)
      } timedOut: { last in
        "nobody could take the change in time\(last.map { " (\($0.message))" } ?? ""); see: mesh-node roles"
      }
    }
  }

  /// Writes auxiliary records in one entry, and returns when this node has them. False when a precondition no longer holds.
  public func write(_ records: AuxiliaryChange, author: String, deadline: ContinuousClock.Instant) async throws -> Bool {
    var change = ConfigChange(.apply([], isStrict: false), author: author)
    change.auxiliary = records
    let reply = try await submit(change, deadline: deadline)
    try await reachDecided(deadline: deadline, includingAuxiliary: true)
    return reply.isAccepted
  }

  /// Calls the node until it answers. Each attempt looks the node up again, since its role may have moved.
  private func ask<Answer: Sendable>(
    _ node: @autoclosure () -> NodeName?, deadline: ContinuousClock.Instant,
    _ call: @Sendable (ConfigActor) async throws -> Answer, timedOut: (MeshError?) -> String
  ) async throws -> Answer {
    var last: MeshError?
    let started = ContinuousClock.now
    while ContinuousClock.now < deadline {
      do {
        if let holder = node(), !isLost(holder) {
          return try await RemoteCall.with(timeout: ContinuousClock.now.duration(to: deadline)) {
            try await call(ConfigActor.on(holder, using: system))
          }
        }
      } catch let error as MeshError where Self.mayMove(error) {
        last = error
      }
      if cluster.view.isWaitFutile, started.duration(to: .now) > .seconds(2) { throw cluster.view.noQuorum }
      try await pause(until: deadline)
    }
    guard cluster.view.quorum.isReachable else { throw cluster.view.noQuorum }
    throw MeshError(.timeout, timedOut(last))
  }

  /// Pauses between checks for a leader. After a power cut all nodes wait here, and must leave CPU time to the voters.
  private func pause(until deadline: ContinuousClock.Instant) async throws {
    let time: Duration = await .milliseconds(25) + cluster.gracePeriod / 8
    try await Task.sleep(until: min(deadline, .now + time))
  }

  /// Whether the error may mean that the role has moved to another node.
  private static func mayMove(_ error: MeshError) -> Bool {
    switch error.code {
    case .notHolder, .nodeUnreachable, .staleEpoch, .unavailable, .overloaded, .unknownActor, .conflict: true
    default: false
    }
  }

  /// Whether the node is dead and the quorum lost. It is not called then: a timeout would hide the cause and the outcome.
  private func isLost(_ node: NodeName) -> Bool {
    let view = cluster.view
    return !view.quorum.isReachable && view.member(node)?.state.isLive == false
  }

  /// Returns when this node has applied everything committed before this call.
  public func reachDecided(deadline: ContinuousClock.Instant, includingAuxiliary: Bool = false) async throws {
    let revision = try await ask(cluster.view.raft.leader, deadline: deadline) {
      try await includingAuxiliary ? $0.decidedStoreRevision() : $0.decidedRevision()
    } timedOut: { _ in
      "no leader could say in time what is decided; see: mesh-node status"
    }
    try await reach(LogIndex(revision), deadline: deadline)
  }

  private func reach(_ revision: LogIndex, deadline: ContinuousClock.Instant) async throws {
    while cluster.view.control.storeRevision < revision {
      guard ContinuousClock.now < deadline else {
        throw MeshError(.timeout, "this node has not received revision \(revision) in time; see: mesh-node status")
      }
      await awaitView(of: cluster, by: deadline) { $0.control.storeRevision >= revision }
      try Task.checkCancellation()
    }
  }

  /// Fetches the Secrets' encryption key from the leader, or else any live node; nil if no reachable node has it.
  public func secretsKey() async -> [UInt8]? {
    let view = cluster.view
    for node in [view.raft.leader].compactMap(\.self) + view.aliveNodes where node != cluster.local.name {
      let key = try? await RemoteCall.with(timeout: .seconds(2)) { try await ConfigActor.on(node, using: system).secretsKey() }
      if let key, key.count == SecretSeal.keyBytes { return key }
    }
    return nil
  }
}
