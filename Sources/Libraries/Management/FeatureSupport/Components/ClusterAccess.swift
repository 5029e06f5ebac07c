import Cluster
import Consensus
import MeshActors
import Primitives
import Transport

/// All that a controller uses of the cluster. Tests have a fake of it, and need no process.
package protocol ClusterAccess: Sendable {
  var local: ClusterLocal { get }
  var view: ClusterView { get }
  var secrets: SecretSeal { get }
  var clock: WallClock { get }
  /// This node, and the others that are alive and that it can dial.
  var nodesInReach: [NodeName] { get }

  func changes(of wanted: ClusterChange) -> AsyncStream<ClusterChange>
  /// Nil unless this node may act under the role at this moment.
  func epoch(of role: Role) async -> RoleEpoch?
  /// Submits a change, which is rejected if its preconditions fail. If this throws, it may still have been committed.
  func submit(_ change: ConfigChange, deadline: ContinuousClock.Instant) async throws -> ConfigReply
  /// Returns when `view` includes everything committed before this call.
  func catchUp(deadline: ContinuousClock.Instant) async throws
  func call<Remote: MeshActor, Answer: Sendable>(
    _ type: Remote.Type, on node: NodeName, within timeout: Duration, _ body: @Sendable (Remote) async throws -> Answer
  ) async throws -> Answer
}

extension ClusterAccess {
  package var isWorker: Bool { view.control.rights.isWorker(local.name) }

  /// A role stays assigned while its lease renewal is overdue, so the holder must check `epoch(of:)` before it acts.
  package func holds(_ role: Role) -> Bool {
    role == .configuration ? view.heldRoles.contains(role) : view.control.roles[role].holder == local.name
  }

  /// Writes records in one entry, and returns when this node has them. False when a precondition no longer holds.
  package func write(_ records: AuxiliaryChange, author: String, within timeout: Duration) async throws -> Bool {
    let deadline = ContinuousClock.now + timeout
    var change = ConfigChange(.apply([], isStrict: false), author: author)
    change.auxiliary = records
    let reply = try await submit(change, deadline: deadline)
    try await catchUp(deadline: deadline)
    return reply.isAccepted
  }

  /// Asks the proxies of these nodes at once, and leaves out those that do not answer.
  package func askProxies<Answer: Sendable>(
    of nodes: [NodeName], within timeout: Duration,
    _ question: @escaping @Sendable (NodeName, ProxyActor) async throws -> Answer?
  ) async -> [NodeName: Answer] {
    let replies = await askAll(nodes) { node -> Answer? in
      try? await call(ProxyActor.self, on: node, within: timeout) { try await question(node, $0) }
    }
    return replies.reduce(into: [:]) { $0[$1.key] = $1.value }
  }
}

/// The cluster of a running node.
package struct ConnectedCluster: ClusterAccess {
  private let runtime: ClusterRuntime
  private let system: SocketActorSystem
  package let clock: WallClock

  package init(_ runtime: ClusterRuntime, system: SocketActorSystem, clock: WallClock) {
    self.runtime = runtime
    self.system = system
    self.clock = clock
  }

  package var local: ClusterLocal { runtime.local }
  package var view: ClusterView { runtime.view }
  package var secrets: SecretSeal { runtime.secrets }
  package var nodesInReach: [NodeName] { runtime.nodesInReach }
  private var configuration: ConfigurationClient { ConfigurationClient(cluster: runtime, system: system) }

  package func changes(of wanted: ClusterChange) -> AsyncStream<ClusterChange> { runtime.changes(of: wanted) }

  package func epoch(of role: Role) async -> RoleEpoch? { await runtime.epoch(of: role) }

  package func submit(_ change: ConfigChange, deadline: ContinuousClock.Instant) async throws -> ConfigReply {
    try await configuration.submit(change, deadline: deadline)
  }

  package func catchUp(deadline: ContinuousClock.Instant) async throws {
    try await configuration.reachDecided(deadline: deadline, includingAuxiliary: true)
  }

  package func call<Remote: MeshActor, Answer: Sendable>(
    _ type: Remote.Type, on node: NodeName, within timeout: Duration, _ body: @Sendable (Remote) async throws -> Answer
  ) async throws -> Answer {
    if type == ProxyActor.self, let refusal = runtime.refusalToAsk(node) { throw refusal }
    return try await RemoteCall.with(timeout: timeout) { try await body(Remote.on(node, using: system)) }
  }
}
