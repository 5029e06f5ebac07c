import Cluster
import Consensus
import MeshActors
import MeshObjects
import Networking

/// The findings of `analyze` for the configuration in force, computed on demand and once a revision.
actor ConfigurationReview {
  typealias Findings = [String: [Finding]]
  private var latest: (revision: LogIndex, work: Task<Findings, Never>)?

  /// By object, as `VirtualService default/reviews`; the lines are those of the object's own YAML.
  func findings(in control: ControlState, of node: NodeServices) async -> Findings {
    if let latest, latest.revision == control.revision { return await latest.work.value }
    let work = Task { await Self.analyze(control, node) }
    latest = (control.revision, work)
    return await work.value
  }

  private static func analyze(_ control: ControlState, _ node: NodeServices) async -> Findings {
    let now = node.clock.seconds
    var input = AnalysisInput { Certificate.problem(ofChain: $0, now: now) }
    input.nodesOpenPorts = true
    input.guardFacts = node.features.guards.facts(in: control)
    input.isolatesTenants = node.settings.isolatesTenants
    input.use(credentialProblems: AnalysisSource(node: node).credentialProblems())
    input.add(ConfigSource(name: "", text: await AnalysisSource(node: node).registeredObjects()))
    // Each is a source of its own, so that places are those within it.
    let sources = control.sortedObjects.map { key, stored in
      ConfigSource(name: ShownDifference.id(of: key), text: StoredDifference.text(key, stored.bytes))
    }
    for source in sources { input.add(source) }
    var found = ChangeSet(sources).findings
    for analyzer in Analyzer.all {
      guard [.configuration, .everything].contains(analyzer.scope) || analyzer.scope == .workloads && input.hasWorkloads else {
        continue
      }
      found += analyzer.findings(in: input)
    }
    let told = found.map(\.asAnalyzed).filter { $0.severity >= .warning && !$0.source.isEmpty && !input.suppresses($0) }
    return Dictionary(grouping: told.removingRepeats(), by: \.source)
  }
}
