import AdminProtocol
import Cluster
import Consensus
import FeatureSupport
import MeshActors
import MeshObjects
import Networking
import Primitives
import SnapshotModel

/// Gives `analyze` the stored objects, the registered workloads and the state of the credentials.
struct AnalysisSource {
  let cluster: ClusterRuntime
  let settings: NodeSettings
  let snapshots: SnapshotPublisher
  let tlsFiles: TLSFiles
  let features: ServedFeatures
  let clock: WallClock
  let configurationReader: ConfigurationReader
  let nodeInspection: NodeInspection
  let teamNamespaces: TeamNamespaces

  /// - Parameter query: with `hosts=all`, the result also lists the reachable ports of the other nodes.
  func live(_ query: QueryParameters) async throws -> LiveConfiguration {
    let objects: [String] = try await LongWork.run { [control = cluster.view.control] _ in
      control.sortedObjects.compactMap { _, stored in (try? MeshObject.decode(canonical: stored.bytes))?.yaml }
    }
    let reachable = await nodeInspection.reachablePorts(ofAllNodes: query["hosts"] == "all")
    var live = await facts()
    live.objects = objects.joined(separator: "---\n")
    live.reachablePorts = reachable.ports
    live.missing = reachable.missing
    live.sharedAccounts = await snapshots.sharedAccounts()
    return live
  }

  /// Returns the facts about the objects that only a running node knows.
  func facts() async -> LiveConfiguration {
    // Analyzers find the conflicts among Istio's Gateways by themselves.
    let ofLocalGateways: [Finding] =
      await snapshots.serving.map { $0.unservedListeners + $0.uncoveredHosts(files: tlsFiles) } ?? []
    let displacements: [Finding] = await configurationReader.gatewayStatus()?.displacements ?? []
    let notInForce = features.confinement.feed.findings + (ofLocalGateways + displacements).removingRepeats()
    // Only the node has the Secrets that decide whether a login can work.
    let guards: GuardSurvey = features.guards
    let guardGaps: [Finding] = guards.gaps.map(\.finding)
    let served: [Finding] = await snapshots.serving?.findings ?? []
    let logins: [Finding] = served.filter { $0.code == Finding.Code.login && !guardGaps.contains($0) }
    let selectors: [Finding] =
      await snapshots.serving.map { ServiceSelector.findings(in: $0.snapshot, cluster.view.control) } ?? []
    return LiveConfiguration(
      objects: "", registry: await registeredObjects(),
      isolatesTenants: cluster.view.control.settings.isolatesTenants ?? settings.isolatesTenants,
      credentialProblems: credentialProblems(),
      teamFindings: teamNamespaces.findings(in: cluster.view.control.rights.teamNames) + notInForce + logins
        + selectors,
      guardFacts: guards.facts(in: cluster.view.control), compilerFindings: await snapshots.compilerWarnings,
      domain: await snapshots.serving?.snapshot.settings.domain)
  }

  /// Workloads as Pods, and the Services that they imply, as YAML.
  private func registeredObjects() async -> String {
    guard let snapshot = await snapshots.serving?.snapshot else { return "" }
    // By service host: the labels of its workloads in other sites, each as a YAML mapping.
    var imported: [String: Set<String>] = [:]
    for workload in snapshot.workloads where workload.site != nil {
      imported[ExportedService.host(workload.service ?? "", in: workload.namespace), default: []].insert(
        Self.mapping(workload.labels))
    }
    func isImplied(_ service: Service) -> Bool {
      if service.isUnlisted || service.isBareName { return false }
      if service.origin == .serviceImport { return ExportedService.wholeHost(of: service.host) == nil }
      return service.origin == .registration
    }
    let implied = snapshot.services.filter(isImplied).sorted { $0.precedes($1) }
    let services = implied.map { document(of: $0, imported: imported[$0.host] ?? []) }
    return (snapshot.workloads.ofThisSite.map(Self.pod) + services).joined(separator: "---\n")
  }

  private func credentialProblems() -> [String: String] {
    var problems: [String: String] = [:]
    for (key, stored) in cluster.view.control.objects where key.kind == ObjectKind.secret.rawValue {
      guard let object = try? MeshObject.decode(canonical: stored.bytes, opening: cluster.secrets.open),
        case .secret(let secret) = object.spec, let chain = secret.certificateChain
      else { continue }
      problems["\(key.namespace)/\(key.name)"] = Certificate.problem(ofChain: chain, now: clock.seconds)
    }
    return problems
  }

  private static func pod(_ workload: WorkloadFacts) -> String {
    """
    apiVersion: v1
    kind: Pod
    metadata:
      name: \(JSONText.quoted("\(workload.name).\(workload.node)"))
      namespace: \(JSONText.quoted(workload.namespace))
      labels: \(mapping(workload.labels))

    """
  }

  /// The service as the YAML of a Service or a ServiceImport.
  ///
  /// - Parameter imported: the labels of the service's workloads in other sites.
  private func document(of service: Service, imported: Set<String>) -> String {
    let ports = service.ports.map { port in
      let name = port.name.isEmpty ? "\(port.protocol)-\(port.number)" : port.name
      return "{port: \(port.number), name: \(JSONText.quoted(name))}"
    }
    let isImport: Bool = service.origin == .serviceImport && service.host.hasSuffix(ExportedService.suffix)
    let status: String =
      "status: {site: '\(cluster.siteName)', workloads: [\(imported.sorted().joined(separator: ", "))]}\n"
    let apiVersion = isImport ? "multicluster.x-k8s.io/v1beta1" : "v1"
    let kind = isImport ? "ServiceImport" : "Service"
    return """
      apiVersion: \(apiVersion)
      kind: \(kind)
      metadata: {name: \(JSONText.quoted(service.name)), namespace: \(JSONText.quoted(service.namespace))}
      spec: {ports: [\(ports.joined(separator: ", "))]}
      \(isImport ? status : "")
      """
  }

  private static func mapping(_ labels: [String: String]) -> String {
    "{\(labels.sorted { $0.key < $1.key }.map { "\(JSONText.quoted($0.key)): \(JSONText.quoted($0.value))" }.joined(separator: ", "))}"
  }

}
