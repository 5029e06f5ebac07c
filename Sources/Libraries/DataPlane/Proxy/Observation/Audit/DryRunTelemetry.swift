import Primitives
import SnapshotModel
import Telemetry
import Traffic

/// A worker's counts of what dry-run policies would have decided. Nothing is kept for calls that no such policy is asked about.
struct DryRunTelemetry {
  private struct Key: Hashable {
    var policies: ObjectIdentifier
    var port: UInt16
    var isRequest: Bool
  }
  private struct Cells {
    var policies: [DryRunMetrics.Cell]
    /// The counter for dry-run DENY policies; nil if there are none.
    var deny: DryRunMetrics.Cell?
    var allow: DryRunMetrics.Cell?
  }

  private(set) var metrics = DryRunMetrics()
  /// Cached for each serving state, since every state has its own policy objects.
  private var cachedCells: [Key: Cells] = [:]
  private var generation: UInt64 = 0
  /// The rules of the policies that are counted.
  private var rules: [DryRunMetrics.Policy: AuthorizationRules] = [:]

  /// Restarts the counts of policies that have changed: they say nothing about the new rules.
  mutating func install(_ state: ServingState) {
    generation = state.generation
    cachedCells = [:]
    guard !rules.isEmpty else { return }
    for policies in (state.policies + state.gatewayPolicies + [state.egressPolicies]).flatMap({ $0?.all ?? [] })
    where policies.leavesTrace {
      for policy in policies.dryRunPolicies(ofRequests: true) {
        let name = DryRunMetrics.Policy(policy)
        guard let countedRules = rules[name], countedRules != policy.rules else { continue }
        rules[name] = policy.rules
        metrics.restart(name)
      }
    }
  }

  mutating func count(
    _ result: DryRunResult, by policies: InboundPolicies, ofRequest isRequest: Bool, at place: DecisionTrace.Place
  ) {
    let key = Key(policies: ObjectIdentifier(policies), port: place.port, isRequest: isRequest)
    // A call that began under an older state bypasses the cache.
    let isOfCurrentState = place.state.generation == generation
    let cells = (isOfCurrentState ? cachedCells[key] : nil) ?? self.cells(of: policies, ofRequest: isRequest, at: place)
    if isOfCurrentState { cachedCells[key] = cells }
    for (cell, isAllowed) in zip(cells.policies, result.policies) {
      if let isAllowed { metrics.count(cell, isAllowed: isAllowed) }
    }
    if let verdict = result.deny, let cell = cells.deny { metrics.count(cell, isAllowed: verdict.isAllowed) }
    if let verdict = result.allow, let cell = cells.allow { metrics.count(cell, isAllowed: verdict.isAllowed) }
  }

  /// Finds or creates the counters of these policies, and notes their rules so that `install` can tell when they change.
  private mutating func cells(
    of policies: InboundPolicies, ofRequest isRequest: Bool, at place: DecisionTrace.Place
  ) -> Cells {
    let facts = place.facts
    for policy in policies.dryRunPolicies(ofRequests: true) { rules[DryRunMetrics.Policy(policy)] = policy.rules }
    let evaluated = policies.dryRunPolicies(ofRequests: isRequest)
    var cells = Cells(policies: evaluated.map { metrics.cell(of: DryRunMetrics.Policy($0)) })
    let direction: String = place.isGateway || place.service != nil ? "outbound" : "inbound"
    for action in Set(evaluated.map(\.action)) {
      let cell = metrics.cell(
        of: DryRunMetrics.Filter(
          direction: direction, port: isRequest ? place.port : nil,
          app: facts?.app ?? "unknown", namespace: facts?.namespace ?? "unknown", action: action.rawValue))
      if action == .deny { cells.deny = cell } else { cells.allow = cell }
    }
    return cells
  }
}

extension DryRunMetrics.Policy {
  fileprivate init(_ policy: DryRunPolicy) {
    self.init(namespace: policy.namespace, name: policy.name, action: policy.action.rawValue)
  }
}
