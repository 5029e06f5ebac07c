import SnapshotModel

/// Runtime information from a live mesh that the analysis of access controls needs in addition to the objects.
public struct LiveGuardFacts: Codable, Sendable {
  fileprivate let workloads: [ReferenceRules.Settings.Workload]
  fileprivate let gateways: [ReferenceRules.Settings.Workload]
  fileprivate let hosts: Set<String>
  fileprivate let teams: Set<String>
  fileprivate let sites: [GatewaySite]
  fileprivate let trustDomain: String?
  fileprivate let stoppedHosts: Set<String>
  fileprivate let guardsOfAllHosts: Set<ObjectKey>?
  /// The ages of the stored objects, by `Kind namespace/name`. Where objects compete, the oldest wins.
  let created: [String: UInt64]

  public init(_ settings: ReferenceRules.Settings, created: [(ObjectKey, UInt64)]) {
    workloads = Array(settings.workloads ?? [])
    gateways = settings.gateways
    hosts = settings.registeredHosts
    teams = settings.teams
    sites = settings.gatewaySites
    trustDomain = settings.trustDomain
    stoppedHosts = settings.stoppedHosts
    guardsOfAllHosts = settings.guardsOfAllHosts
    self.created = Dictionary(created.map { ($0.description, $1) }, uniquingKeysWith: min)
  }
}

/// Reports access controls that protect less traffic than they appear to.
enum GuardAnalysis {
  static let analyzers: [Analyzer] = [
    Analyzer(
      "guards.Coverage", "access controls that select nothing, or cannot check the traffic that they select", .everything,
      coverage)
  ]

  @Sendable private static func coverage(_ input: AnalysisInput, _ report: inout AnalysisReport) {
    guard GuardCoverage.guardKinds.contains(where: { !input.all($0.documentKind).isEmpty }) else { return }
    // Istio's analyzer already reports AuthorizationPolicies whose selector matches nothing.
    let alreadyReported: Set<String> = input.hasWorkloads ? AuthorizationAnalysis.policiesWithoutWorkload(input) : []
    for gap in GuardCoverage(PolicyTargets(input.index.objects, settings(of: input), isWhole: true)).all {
      guard let resource = input.find(gap.key) else { continue }
      if gap.effect == .unattached, alreadyReported.contains(resource.label) { continue }
      report.add(gap.finding(in: resource.source, resource.root.node))
    }
  }

  /// Builds the settings for the reference checks from the live mesh's facts, if there are any, and from the input's Pods.
  static func settings(of input: AnalysisInput) -> ReferenceRules.Settings {
    var settings = ReferenceRules.Settings(domain: input.domain, rootNamespace: input.rootNamespace)
    settings.isolatesTenants = input.isolatesTenants
    settings.hasImports = !input.all("ServiceImport").isEmpty
    var workloads: Set<ReferenceRules.Settings.Workload> = Set(input.guardFacts?.workloads ?? [])
    if let facts = input.guardFacts {
      settings.gateways = facts.gateways
      settings.registeredHosts = facts.hosts
      settings.stoppedHosts = facts.stoppedHosts
      settings.teams = facts.teams
      settings.guardsOfAllHosts = facts.guardsOfAllHosts ?? []
      settings.gatewaySites = facts.sites
      settings.trustDomain = facts.trustDomain
    }
    for pod in input.pods {
      // A Pod without a source file stands for a registered workload, which the live facts already list.
      let isListedInFacts: Bool = input.guardFacts != nil && pod.source.isEmpty
      if isListedInFacts { continue }
      var workload = ReferenceRules.Settings.Workload(namespace: pod.namespace, labels: pod.labels)
      let isGateway: Bool = pod.labels["istio"] != nil
      guard isGateway else {
        workloads.insert(workload)
        continue
      }
      // The implicit default gateway has only the label that Gateways select, so add its other default labels.
      if pod.source.isEmpty { workload.labels.merge(GatewayDefinition.nodeDefault.labels) { own, _ in own } }
      settings.gateways.append(workload)
    }
    settings.workloads = input.guardFacts != nil || input.hasWorkloads ? workloads : nil
    return settings
  }
}
