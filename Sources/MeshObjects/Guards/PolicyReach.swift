import SnapshotModel

extension PolicyTarget {
  /// The labels that Istio gives the Pods of a Gateway of the Gateway API.
  private static let gatewayNameLabels = ["gateway.networking.k8s.io/gateway-name", "istio.io/gateway-name"]

  /// The Gateway whose Pods the selector means. No Pods are made here, so the selector stands for a reference to it.
  package var selectedGateway: String? {
    guard let matchLabels, matchLabels.keys.allSatisfy(Self.gatewayNameLabels.contains), Set(matchLabels.values).count == 1
    else {
      return nil
    }
    return matchLabels.values.first
  }

  /// Whether a selector names a workload with these labels; a policy for its whole namespace does not.
  package func singlesOut(_ labels: [String: String]) -> Bool { matchLabels?.isEmpty == false && selects(labels) }
}

/// Finds the policies of a change that apply to nothing: a guard with a slip in its selector leaves a door open.
final class PolicyReach {
  private typealias Problem = References.Problem
  private let settings: ReferenceRules.Settings
  private let index: ConfigurationIndex
  /// Read from the mesh's settings once for a change.
  private lazy var rootNamespace =
    MeshConfiguration.of(index[MeshConfiguration.key]?.object)?.rootNamespace ?? settings.rootNamespace

  private lazy var placements: [GatewayAPI.Placement] = index.all(.kubernetesGateway).compactMap { stored in
    guard case .kubernetesGateway(let gateway) = stored.object.spec else { return nil }
    return GatewayAPI.Placement(gateway, stored.key, in: index)
  }

  init(_ settings: ReferenceRules.Settings, _ index: ConfigurationIndex) {
    self.settings = settings
    self.index = index
  }

  func problems(of object: MeshObject) -> [References.Problem] {
    selection(of: object) + SidecarAssumptions(index: index, rootNamespace: rootNamespace).problems(of: object)
  }

  private func selection(of object: MeshObject) -> [Problem] {
    let namespace = object.key.namespace
    let selector = FieldPath.spec / "selector"
    switch object.spec {
    case .authorizationPolicy(let policy): return problems(of: policy.target, in: namespace, at: selector)
    case .requestAuthentication(let policy): return problems(of: policy.target, in: namespace, at: selector)
    case .proxyExtension(let plugin): return problems(of: plugin.target, in: namespace, at: selector)
    case .envoyFilter(let filter): return problems(of: filter.target, in: namespace, at: .spec / "workloadSelector")
    case .peerAuthentication(let policy):
      if namespace == rootNamespace, policy.target.matchLabels?.isEmpty == false {
        let reason = "a PeerAuthentication with a selector is ignored in the root namespace, as in Istio"
        return [nothing(selector, reason, hint: "write it in the namespace of the workloads")]
      }
      return problems(of: policy.target, in: namespace, at: selector, reachesGateways: false)
    case .sidecar(let sidecar):
      guard let labels = sidecar.workloadSelector, !labels.isEmpty else { return [] }
      let target = PolicyTarget(matchLabels: labels, references: [])
      return problems(of: target, in: namespace, at: .spec / "workloadSelector", reachesGateways: false)
    default: return []
    }
  }

  private func problems(of target: PolicyTarget, in namespace: String, at path: FieldPath, reachesGateways: Bool = true)
    -> [Problem]
  {
    guard let workloads = settings.workloads else { return [] }
    guard target.references.isEmpty else {
      return target.references.enumerated().compactMap { problem(of: $1, in: namespace, at: (.spec / "targetRefs")[$0]) }
    }
    let labels = target.matchLabels ?? [:]
    let isOfMesh = namespace == rootNamespace && (reachesGateways || labels.isEmpty)
    if isOfMesh && labels.isEmpty { return [] }
    func isSelected(_ workload: ReferenceRules.Settings.Workload) -> Bool {
      (isOfMesh || workload.namespace == namespace) && target.selects(workload.labels)
    }
    if workloads.contains(where: isSelected) { return [] }
    if reachesGateways {
      if settings.gateways.contains(where: isSelected) { return [] }
      if !settings.isolatesTenants,
        settings.gateways.contains(where: { GatewayLabels.isDefault($0.labels) && target.singlesOut($0.labels) })
      {
        return []
      }
      if let name = target.selectedGateway, exists(.kubernetesGateway, namespace, name) { return [] }
      if placements.contains(where: { (isOfMesh || $0.gateway.namespace == namespace) && target.singlesOut($0.podLabels) }) {
        return []
      }
    }
    let reason =
      labels.isEmpty
      ? "the namespace \(namespace) has no workload"
      : "no workload \(isOfMesh ? "" : "of the namespace \(namespace) ")has the labels \(GatewayAnalysis.text(labels))"
    let place = labels.isEmpty ? FieldPath.spec : path
    // Policies come before their workloads where nothing is to be open for a moment.
    if isExpected(labels, in: namespace) {
      return [nothing(place, reason + " yet", hint: "it holds for those that start later", severity: .info)]
    }
    return [nothing(place, reason, hint: hint(for: target, workloads))]
  }

  /// Whether a Service says that such workloads are to come.
  private func isExpected(_ labels: [String: String], in namespace: String) -> Bool {
    index.definitions(of: .domain(".\(namespace).svc.\(settings.domain)")).contains { key in
      guard case .service(let service)? = index[key]?.object.spec, service.selector["istio"] == nil else { return false }
      return Labels.match(labels, service.selector.isEmpty ? ["app": key.name] : service.selector)
    }
  }

  private func hint(for target: PolicyTarget, _ workloads: Set<ReferenceRules.Settings.Workload>) -> String {
    let elsewhere = (workloads + settings.gateways).filter { target.singlesOut($0.labels) }.map(\.namespace)
    if let namespace = elsewhere.min() { return "such workloads are in the namespace \(namespace)" }
    let labels = target.matchLabels ?? [:]
    if let gateway = settings.gateways.first, labels.contains(where: { "\($0) \($1)".contains("gateway") || $0 == "istio" }) {
      return "the gateways here have \(GatewayAnalysis.text(gateway.labels)), in the namespace \(gateway.namespace)"
    }
    return "it holds for those that start later; mesh-node services lists those that run"
  }

  private func problem(of reference: PolicyTarget.Reference, in namespace: String, at path: FieldPath) -> Problem? {
    let name = "\(namespace)/\(reference.name)"
    switch reference.kind {
    case "GatewayClass":
      if namespace == rootNamespace { return nil }
      return nothing(
        path, "only policies of the root namespace can target a GatewayClass", hint: "write it in \(rootNamespace)")
    case "Gateway":
      if exists(.kubernetesGateway, namespace, reference.name) { return nil }
      let hint = "the one of this name is Istio's: select its workloads by their labels"
      return nothing(path, "there is no Gateway \(name)", hint: exists(.gateway, namespace, reference.name) ? hint : nil)
    case "ServiceEntry":
      return exists(.serviceEntry, namespace, reference.name)
        ? nil : nothing(path, "there is no ServiceEntry \(name)", hint: nil)
    default:
      let isKnown =
        exists(.service, namespace, reference.name)
        || settings.registeredHosts.contains("\(reference.name).\(namespace).svc.\(settings.domain)")
      return isKnown ? nil : nothing(path, "there is no Service \(name)", hint: nil)
    }
  }

  private func exists(_ kind: ObjectKind, _ namespace: String, _ name: String) -> Bool {
    index[ObjectKey(kind: kind, namespace: namespace, name: name)] != nil
  }

  private func nothing(_ path: FieldPath, _ reason: String, hint: String?, severity: Finding.Severity = .warning) -> Problem {
    Problem(
      severity: severity, code: AnalysisMessage.noMatchingWorkloads.rawValue, path: path,
      reason: "it selects nothing: \(reason)", hint: hint)
  }
}
