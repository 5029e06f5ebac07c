import Cluster
import Consensus
import FeatureSupport
import MeshActors
import NodeSetup
import Primitives
import Problems

/// Runs the rounds of the `DiscoveryActor` while this node holds the role, and reports what they find.
actor DiscoveryRole: NodeComponent {
  private static let comparisonInterval: Duration = .seconds(5)
  /// Short, since new services wait for their addresses meanwhile. A write that fails is repeated within a minute.
  private static let writeTimeout: Duration = .seconds(2)

  private let parts: NodeParts
  private let access: ConnectedCluster
  private let discovery: DiscoveryActor
  private let discoveryWakeup: Wakeup
  private var nextComparison: ContinuousClock.Instant = .now
  private var outOfStep: [NodeName] = []
  private var hostsWithoutAddress: [String] = []

  init(parts: NodeParts, access: ConnectedCluster, discovery: DiscoveryActor, discoveryWakeup: Wakeup) {
    self.parts = parts
    self.access = access
    self.discovery = discovery
    self.discoveryWakeup = discoveryWakeup
  }

  /// Rounds follow snapshots and not changes, because only the compiler knows the new services of a change.
  func run() async {
    await Reconciler(access, holding: .discovery, wakeup: discoveryWakeup).run {
      await settleAddresses()
      if nextComparison <= .now { await compareRegistries() }
      return .after(nextComparison - .now)
    } resign: {
      outOfStep = []
      hostsWithoutAddress = []
      await discovery.resign()
    }
  }

  private func settleAddresses() async {
    do {
      let settlement = try await discovery.settleAddresses(at: access.clock.seconds)
      hostsWithoutAddress = settlement.hostsWithoutAddress
      if let records = settlement.records {
        _ = try await access.write(records, author: "discovery", within: Self.writeTimeout)
      }
    } catch {
      parts.log.warning("updating service addresses: \(error)")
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

  func problems() async -> [Problem] { registryProblems + addressProblems }

  private var addressProblems: [Problem] {
    guard let first = hostsWithoutAddress.min() else { return [] }
    let others = hostsWithoutAddress.count > 1 ? " and \(hostsWithoutAddress.count - 1) more" : ""
    let text = "no virtual address is left for \(first)\(others): all \(ControlLimits.serviceAddressesMax) are in use"
    return [Problem(.addressesExhausted, text, remedy: "delete ServiceEntries, or see: mesh-node services absent")]
  }

  private var registryProblems: [Problem] {
    if outOfStep.isEmpty { return [] }
    let text = "registries out of step: \(outOfStep.map(\.string).joined(separator: ", "))"
    return [Problem(.gossipFailure, text, remedy: "check that TCP and UDP \(parts.file.ports.link) are open between the hosts")]
  }
}
