import Admin
import AdminProtocol
import Cluster
import FeatureSupport
import Membership
import MeshActors
import Networking
import Primitives
import Problems
import Proxy
import Synchronization
import Transport

/// Asks other members to probe this node's mesh port.
struct Reachability: NodeComponent {
  let cluster: ClusterRuntime
  let system: SocketActorSystem
  let log: NodeLog
  let peers: PeerTable
  /// A node that stops closes its mesh port before it leaves.
  let isStopping: @Sendable () async -> Bool
  var startPhase: StartPhase { .established }

  /// The probe interval while no member has responded, or some member could not connect.
  private static let retryInterval: Duration = .seconds(3)
  /// Long, since firewalls rarely change. `check`, or a peer whose calls fail, triggers a probe at once.
  private static let interval: Duration = .seconds(300)

  func run() async {
    let isDoubted = Atomic(false)
    let actor = ReachabilityActor(cluster: cluster, doubted: { isDoubted.store(true, ordering: .relaxed) }, actorSystem: system)
    // Keep the actor alive, since the actor system holds it weakly.
    defer { withExtendedLifetime(actor) {} }
    var due = ContinuousClock.now
    var wasUnreachable = false
    await Reconciler().run(after: Self.retryInterval) {
      await tellUnreachedNodes()
      let isUnreached: Bool =
        if case .node(let own)? = cluster.view.registry.entry(.node(cluster.local.name))?.content {
          !own.unreachableFrom.isEmpty
        } else { false }
      let isDue = isDoubted.exchange(false, ordering: .relaxed) || ContinuousClock.now >= due || isUnreached
      guard isDue, await !isStopping() else { return .poll(Self.retryInterval) }
      let found = await survey()
      if let problem = found.problem, !wasUnreachable { log.warning(problem) }
      wasUnreachable = found.problem != nil
      if !found.reachedFrom.isEmpty { due = .now + Self.interval }
      return .poll(Self.retryInterval)
    }
  }

  /// Tells some of the nodes that this proxy cannot reach to have their own mesh ports probed.
  private func tellUnreachedNodes() async {
    let nodes = peers.outages(at: EventLoop.monotonicNow())
    guard !nodes.isEmpty else { return }
    _ = await askAll(Array(nodes.shuffled().prefix(MembershipLimits.witnessesMax))) { node in
      try? await RemoteCall.with(timeout: .seconds(1)) { try await ReachabilityActor.on(node, using: system).doubt() }
    }
  }

  func survey() async -> ReachabilityInfo {
    let answers = await ReachabilityActor.survey(cluster, using: system).sorted { $0.key < $1.key }
    let failed = answers.filter { !$0.value }.map(\.key)
    return ReachabilityInfo(
      reachedFrom: answers.filter(\.value).map(\.key.string),
      problem: failed.isEmpty ? nil : wording.sentence(of: cluster.local.name, at: cluster.local.address.host, from: failed))
  }

  func problems() async -> [Problem] { wording.all(in: cluster.view).map(\.problem) }

  private var wording: ReachabilityProblems { ReachabilityProblems(of: cluster.local) }
}
