import Consensus
import Networking
import Primitives
import Transport

extension ClusterCore {
  /// Proposes a command through the leader, retrying across leader changes. Commands are idempotent.
  nonisolated(nonsending) func propose(_ command: ControlCommand, deadline: ContinuousClock.Instant) async throws -> LeaderReply
  {
    let started = ContinuousClock.now
    while true {
      do {
        if raft.isLeader { return LeaderReply(try await proposeHere(command, deadline: deadline), applied: nil) }
        if let leader, let forward { return try await forward(command, leader, deadline) }
      } catch let error as MeshError where Self.isAboutLeadership(error) {
        // The leader moved or is gone; its successor is found below.
      }
      if let error = reasonToGiveUp(since: started, deadline: deadline) { throw error }
      try await Task.sleep(for: ClusterLimits.leaderPoll)
    }
  }

  nonisolated(nonsending) func catchUp(to index: LogIndex, deadline: ContinuousClock.Instant) async throws {
    while raft.state.applied.index < index {
      guard ContinuousClock.now < deadline else {
        throw MeshError(
          .timeout,
          "the leader has decided on the change, but \(local.name) has not received that in time; see: mesh-node status")
      }
      try await Task.sleep(for: ClusterLimits.leaderPoll)
    }
    publisher.publishPending()
  }

  private static func isAboutLeadership(_ error: MeshError) -> Bool {
    switch error.code {
    case .notHolder, .nodeUnreachable, .unavailable, .conflict, .unknownActor: error.retryable || error.code == .unknownActor
    default: false
    }
  }

  /// The error with which a proposal stops waiting for a leader; nil while it should wait on. It stops at its deadline, or
  /// after `quorumTimeout` if waiting is futile.
  private func reasonToGiveUp(since started: ContinuousClock.Instant, deadline: ContinuousClock.Instant) -> MeshError? {
    let now = ContinuousClock.now
    let view = publisher.latest
    let hasWaitedInVain = view.isWaitFutile && started.duration(to: now) > ClusterLimits.quorumTimeout
    guard now >= deadline || hasWaitedInVain else { return nil }
    if view.quorum.isReachable {
      return MeshError(.timeout, "the voters elected no leader in time; see: mesh-node status")
    }
    return view.noQuorum
  }

  /// Proposes on this node and waits until the entry is applied here.
  nonisolated(nonsending) func proposeHere(_ command: ControlCommand, deadline: ContinuousClock.Instant) async throws -> Outcome
  {
    try await propose(command, at: nil, deadline: deadline).outcome()
  }

  /// Proposes if the condition holds. First waits until no entry is in flight, since one could invalidate it.
  nonisolated(nonsending) func proposeHere(
    _ command: ControlCommand, deadline: ContinuousClock.Instant, if condition: (ControlState) -> Bool
  ) async throws -> Outcome {
    while raft.isLeader, raft.nextPlace != raft.state.applied.index.next, ContinuousClock.now < deadline {
      try await Task.sleep(for: ClusterLimits.leaderPoll)
    }
    guard condition(raft.state) else { throw MeshError(.conflict, "the cluster changed meanwhile", retryable: true) }
    return try await propose(command, at: raft.state.applied.index.next, deadline: deadline).outcome()
  }

  /// Proposes a change and returns its log position. This node must be the leader and hold the configuration role.
  func place(_ change: ObjectTransaction, deadline: ContinuousClock.Instant) throws -> PlacedProposal {
    guard raft.isLeader, roles.epoch(of: .configuration) == change.epoch else {
      throw MeshError(.notHolder, "this node orders the configuration no more")
    }
    return propose(.configuration(change), at: raft.nextPlace, deadline: deadline)
  }

  /// - Parameter place: the only log index at which the entry may commit. With nil, any index will do, and the result's `place`
  ///   is a meaningless zero.
  private func propose(_ command: ControlCommand, at place: LogIndex?, deadline: ContinuousClock.Instant) -> PlacedProposal {
    let proposal = PlacedProposal(place: place ?? .zero)
    let left = max(.zero, ContinuousClock.now.duration(to: deadline))
    let timer = loop.schedule(after: left) { [weak self] in
      let view: ClusterView? = self?.publisher.latest
      let cause: String? = view?.quorum.isReachable == false ? view?.noQuorum(adding: "").message : nil
      let text = "a majority of the voters did not answer in time; the change may or may not come into force"
      proposal.settle(.failure(MeshError(.timeout, cause.map { "\(text); \($0)" } ?? text)))
    }
    raft.propose(command, at: place) { [loop] result in
      loop.cancel(timer)
      proposal.settle(result.map { $0.outcome ?? .unchanged(revision: .zero) })
    }
    return proposal
  }
}

/// The leader's response to a proposed command.
public struct LeaderReply: Sendable {
  public let outcome: Outcome
  /// The index that this node must apply to see the outcome. Nil if this node is the leader.
  public let applied: LogIndex?

  public init(_ outcome: Outcome, applied: LogIndex?) {
    self.outcome = outcome
    self.applied = applied
  }
}

/// An in-flight proposal. It completes exactly once, with its outcome or at its deadline.
public final class PlacedProposal: Sendable {
  /// The entry's log index if it commits. Later changes may depend on this.
  public let place: LogIndex
  private let promise = Promise<Result<Outcome, MeshError>>()

  init(place: LogIndex) { self.place = place }

  /// Waits until the entry is applied on this node. Only one caller may wait.
  public func outcome() async throws -> Outcome {
    try await withCheckedContinuation { promise.wait(with: $0) }.get()
  }

  func settle(_ result: Result<Outcome, MeshError>) { promise.settle(result) }
}

extension ClusterCore {
  /// A linearizable read: returns a revision with all earlier commits, once a majority has confirmed this leader.
  nonisolated(nonsending) func decidedRevision(deadline: ContinuousClock.Instant) async throws -> LogIndex {
    let waiting = WaitingRead()
    return try await withCheckedThrowingContinuation { (continuation: CheckedContinuation<LogIndex, any Error>) in
      waiting.continuation = continuation
      raft.readRevision { [loop] result in
        if let timer = waiting.timer { loop.cancel(timer) }
        waiting.settle(result)
      }
      // The read may have completed at once, and then needs no timer.
      guard waiting.continuation != nil else { return }
      waiting.timer = loop.schedule(after: max(.zero, ContinuousClock.now.duration(to: deadline))) {
        waiting.settle(.failure(MeshError(.timeout, "a majority of the voters did not answer in time")))
      }
    }
  }
}

/// A pending read. It completes exactly once, with its result or at its deadline.
private final class WaitingRead {
  var continuation: CheckedContinuation<LogIndex, any Error>?
  var timer: TimerToken?

  func settle(_ result: Result<LogIndex, MeshError>) {
    continuation.take()?.resume(with: result)
  }
}
