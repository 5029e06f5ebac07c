import Cluster
import Membership
import Networking
import Primitives
import Transport

/// Tells which nodes serve a revision of the configuration.
public struct RevisionPropagation: Sendable {
  /// How far a revision has spread by the deadline.
  public struct Outcome: Sendable, Hashable {
    public var serving: [NodeName] = []
    /// Live nodes that did not confirm the revision in time.
    public var lagging: [NodeName] = []
    /// Nodes that serve the revision but could not store it, with the reasons. They are in neither list above.
    public var unstored: [NodeName: String] = [:]
    /// The members not reached, because they have stopped or are unreachable. The latter may still serve an older revision.
    public var unreached: [Unreached] = []
    /// Ports that nodes of `serving` could not open.
    public var unopened: [NodeName: [UnopenedPort]] = [:]
  }

  public struct Unreached: Sendable, Hashable {
    public var node: NodeName
    public var state: MemberState
  }

  private enum Answer {
    case serves([UnopenedPort])
    case lags
    case unstored(reason: String)
    case gone(MemberState)
  }

  private static let reasonLengthMax: Int = 512

  private let cluster: ClusterRuntime
  private let system: SocketActorSystem

  public init(cluster: ClusterRuntime, system: SocketActorSystem) {
    self.cluster = cluster
    self.system = system
  }

  /// Waits until every live node serves the revision and has stored it, at most until the deadline.
  public func wait(for revision: UInt64, deadline: ContinuousClock.Instant) async -> Outcome {
    let members = cluster.view.shownMembers(at: EventLoop.monotonicNow())
    var outcome = Outcome()
    outcome.unreached = members.filter { $0.state == .dead }.map { Unreached(node: $0.name, state: .dead) }
    let replies = await Relays(cluster: cluster, system: system).wait(
      for: members.filter(\.state.isLive).map(\.name), until: deadline
    ) {
      relay, request in
      var request: RelayRequest = request
      request.revision = revision
      return try await relay.collect(request)
    } confirmed: { node, reply in
      Answer.serves(reply.unopened?[node] ?? [])
    } directly: { node in
      await answer(of: node, about: revision, deadline)
    }
    for reply in replies {
      switch reply.value {
      case .serves(let unopened):
        outcome.serving.append(reply.key)
        if !unopened.isEmpty { outcome.unopened[reply.key] = unopened }
      case .lags: outcome.lagging.append(reply.key)
      case .unstored(let reason): outcome.unstored[reply.key] = reason
      case .gone(let state): outcome.unreached.append(Unreached(node: reply.key, state: state))
      }
    }
    outcome.serving.sort()
    outcome.lagging.sort()
    outcome.unreached.sort { $0.node < $1.node }
    return outcome
  }

  /// Runs on a relay, and returns the nodes that serve the revision in time, with the ports that they could not open.
  func serving(_ revision: UInt64, among nodes: [NodeName], within time: Duration) async -> [NodeName: [UnopenedPort]] {
    let replies = await askAll(nodes) { node -> [UnopenedPort]? in
      // If either of the two calls fails, the requesting node repeats both.
      await result(by: .now + time) {
        guard let proxy = try? ProxyActor.on(node, using: system),
          let served = try? await proxy.awaitServing(revision: revision),
          served >= revision
        else { return nil }
        return try? await proxy.unopenedPorts()
      }
    }
    return replies.reduce(into: [:]) { $0[$1.key] = $1.value }
  }

  private func answer(of node: NodeName, about revision: UInt64, _ deadline: ContinuousClock.Instant) async -> Answer {
    while ContinuousClock.now < deadline {
      let served: Result<UInt64, UnstoredRevision>? = await result(by: deadline) {
        do {
          let served: UInt64 = try await RemoteCall.with(timeout: ContinuousClock.now.duration(to: deadline)) {
            try await ProxyActor.on(node, using: system).awaitServing(revision: revision)
          }
          return .success(served)
        } catch { return (error as? UnstoredRevision).map { .failure($0) } }
      }
      switch served {
      case .success(let number)? where number >= revision:
        return await unopenedPorts(of: node, deadline).map(Answer.serves) ?? .lags
      case .failure(let failure)?: return .unstored(reason: String(failure.reason.prefix(Self.reasonLengthMax)))
      case .success?, nil: break
      }
      let state = cluster.view.member(node)?.state ?? .left
      if !state.isLive { return .gone(state) }
      try? await Task.sleep(for: .milliseconds(50))
    }
    return .lags
  }

  /// Nil if the deadline passes without an answer. A call that fails earlier counts as having no unopened ports.
  private func unopenedPorts(of node: NodeName, _ deadline: ContinuousClock.Instant) async -> [UnopenedPort]? {
    let answer = try? await RemoteCall.with(timeout: ContinuousClock.now.duration(to: deadline)) {
      try await ProxyActor.on(node, using: system).unopenedPorts()
    }
    return answer ?? (.now < deadline ? [] : nil)
  }
}
