import Consensus
import Controllers
import MeshActors
import Primitives
import Problems

/// Runs the rounds of the `DiscoveryActor` while this node holds the role, and reports what they find.
actor DiscoveryRole: NodeComponent {
  private static let comparisonInterval: Duration = .seconds(5)

  private let node: NodeRuntime
  private var nextComparison: ContinuousClock.Instant = .now
  private var outOfStep: [NodeName] = []

  init(node: NodeRuntime) { self.node = node }

  /// Rounds follow snapshots and not changes, because only the compiler knows the new services of a change.
  func run() async {
    await Reconciler(node.access, holding: .discovery, wakeup: node.discoveryWakeup).run {
      do { try await node.discovery.settleAddresses() } catch { node.log.warning("allocating service addresses: \(error)") }
      if nextComparison <= .now { await compareRegistries() }
      return .after(nextComparison - .now)
    } resign: {
      outOfStep = []
      await node.discovery.resign()
    }
  }

  private func compareRegistries() async {
    let lagging: [NodeName] = await node.discovery.nodesOutOfStep()
    if lagging != outOfStep, !lagging.isEmpty {
      let seconds = DiscoveryActor.gracePeriod.components.seconds
      node.log.warning(
        "the registry of \(lagging.map(\.string).joined(separator: ", ")) differs from this node's for \(seconds) s")
    }
    outOfStep = lagging
    nextComparison = .now + Self.comparisonInterval
  }

  func problems() async -> [Problem] {
    if outOfStep.isEmpty { return [] }
    let text = "registries out of step: \(outOfStep.map(\.string).joined(separator: ", "))"
    return [Problem(.gossipFailure, text, remedy: "check that TCP and UDP \(node.file.ports.link) are open between the hosts")]
  }
}
