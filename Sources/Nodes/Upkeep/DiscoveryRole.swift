import Consensus
import Controllers
import MeshActors
import Primitives
import Problems

/// Runs the rounds of the `DiscoveryActor` while this node holds the role, and reports what they find.
actor DiscoveryRole: NodeComponent {
  private static let comparisonInterval: Duration = .seconds(5)

  private let parts: NodeParts
  private let access: ConnectedCluster
  private let discovery: DiscoveryActor
  private let discoveryWakeup: Wakeup
  private var nextComparison: ContinuousClock.Instant = .now
  private var outOfStep: [NodeName] = []

  init(parts: NodeParts, access: ConnectedCluster, discovery: DiscoveryActor, discoveryWakeup: Wakeup) {
    self.parts = parts
    self.access = access
    self.discovery = discovery
    self.discoveryWakeup = discoveryWakeup
  }

  /// Rounds follow snapshots and not changes, because only the compiler knows the new services of a change.
  func run() async {
    await Reconciler(access, holding: .discovery, wakeup: discoveryWakeup).run {
      do { try await discovery.settleAddresses() } catch { parts.log.warning("allocating service addresses: \(error)") }
      if nextComparison <= .now { await compareRegistries() }
      return .after(nextComparison - .now)
    } resign: {
      outOfStep = []
      await discovery.resign()
    }
  }

  private func compareRegistries() async {
    let lagging: [NodeName] = await discovery.nodesOutOfStep()
    if lagging != outOfStep, !lagging.isEmpty {
      let seconds = DiscoveryActor.gracePeriod.components.seconds
      parts.log.warning(
        "the registry of \(lagging.map(\.string).joined(separator: ", ")) differs from this node's for \(seconds) s")
    }
    outOfStep = lagging
    nextComparison = .now + Self.comparisonInterval
  }

  func problems() async -> [Problem] {
    if outOfStep.isEmpty { return [] }
    let text = "registries out of step: \(outOfStep.map(\.string).joined(separator: ", "))"
    return [Problem(.gossipFailure, text, remedy: "check that TCP and UDP \(parts.file.ports.link) are open between the hosts")]
  }
}
