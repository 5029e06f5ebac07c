extension PolicyTarget {
  /// The labels that Istio gives the Pods of a Gateway of the Gateway API.
  private static let gatewayNameLabels = ["gateway.networking.k8s.io/gateway-name", "istio.io/gateway-name"]

  /// The Gateway whose Pods this selector would match in Istio. There are no Pods here, so it acts as a target reference.
  package var selectedGateway: String? {
    guard let matchLabels, matchLabels.keys.allSatisfy(Self.gatewayNameLabels.contains), Set(matchLabels.values).count == 1
    else {
      return nil
    }
    return matchLabels.values.first
  }

  /// Whether a non-empty selector matches these labels. False for a namespace-wide policy.
  package func singlesOut(_ labels: [String: String]) -> Bool { matchLabels?.isEmpty == false && selects(labels) }
}

/// Detects access controls that match nothing, since a typo in a selector or target leaves traffic unprotected.
struct PolicyReach {
  private let targets: PolicyTargets
  private let key: ObjectKey
  private var namespace: String { key.namespace }

  init(_ targets: PolicyTargets, _ key: ObjectKey) {
    self.targets = targets
    self.key = key
  }

  func gaps(of object: MeshObject) -> [GuardGap] {
    let selector = FieldPath.spec / "selector"
    let workloadSelector = FieldPath.spec / "workloadSelector"
    switch object.spec {
    case .peerAuthentication(let policy):
      if namespace == targets.rootNamespace, policy.target.matchLabels?.isEmpty == false {
        let reason = "a PeerAuthentication with a selector is ignored in the root namespace, as in Istio"
        return [selectsNothing(selector, reason, hint: "write it in the namespace of the workloads")]
      }
      return shadowing(of: policy).map { [$0] } ?? gaps(of: policy.target, at: selector, reachesGateways: false)
    case .sidecar(let sidecar):
      guard let labels = sidecar.workloadSelector, !labels.isEmpty else { return [] }
      return gaps(of: PolicyTarget(matchLabels: labels, references: []), at: workloadSelector, reachesGateways: false)
    default:
      return object.guardTarget.map { gaps(of: $0, at: key.kind == .envoyFilter ? workloadSelector : selector) } ?? []
    }
  }

  /// Only the oldest PeerAuthentication of a workload or a namespace counts.
  private func shadowing(of policy: PeerAuthentication) -> GuardGap? {
    guard targets.isWhole, let own = targets.stored(key) else { return nil }
    let labels: [String: String] = policy.target.matchLabels ?? [:]
    let older: [StoredObject] = targets.all(.peerAuthentication).filter { other in
      guard other.key.namespace == namespace, StoredObject.isOlder(other, own), let target = other.object.guardTarget else {
        return false
      }
      let isOtherForWholeNamespace: Bool = target.matchLabels?.isEmpty ?? true
      return labels.isEmpty ? isOtherForWholeNamespace : target.singlesOut(labels)
    }
    return older.min(by: StoredObject.isOlder).map {
      selectsNothing(.spec, "the older \($0.key) applies to its workloads instead", hint: "merge the two")
    }
  }

  // MARK: Selectors

  /// Reports each target reference that leads nowhere, or a selector that matches no workload.
  ///
  /// - Parameter reachesGateways: whether this kind of policy can select gateways, and from the root namespace select workloads
  ///   of other namespaces.
  private func gaps(of target: PolicyTarget, at path: FieldPath, reachesGateways: Bool = true) -> [GuardGap] {
    guard target.references.isEmpty else {
      return targets.isWhole ? target.references.enumerated().compactMap { gap(of: $1, at: (.spec / "targetRefs")[$0]) } : []
    }
    guard let workloads = targets.settings.workloads else { return [] }
    let labels = target.matchLabels ?? [:]
    let isOfMesh = namespace == targets.rootNamespace && (reachesGateways || labels.isEmpty)
    if isOfMesh && labels.isEmpty { return [] }
    if targets.workloads(seenFrom: namespace).contains(where: {
      (isOfMesh || $0.namespace == namespace) && target.selects($0.labels)
    }) {
      return []
    }
    if reachesGateways {
      if !targets.placements(selectedBy: target, of: namespace).isEmpty { return [] }
      let gateways: [PolicyTargets.Workload] = targets.gateways(selectedBy: target, of: namespace)
      if !gateways.isEmpty {
        let guardsOnlyOwn: Bool =
          gateways.allSatisfy { targets.isGuest(namespace, at: $0) } && !targets.settings.guardsOfAllHosts.contains(key)
        guard guardsOnlyOwn, !targets.hasGateways(in: namespace) else { return [] }
        let reason = "at the default gateway it guards only the Gateways of its namespace, and \(namespace) has none"
        return [selectsNothing(path, reason, hint: "write it in the Gateway's namespace, or in \(targets.rootNamespace)")]
      }
    }
    let ofNamespace = isOfMesh ? "" : "of the namespace \(namespace) "
    let reason =
      labels.isEmpty
      ? "the namespace \(namespace) has no workload"
      : "no workload \(ofNamespace)has the labels \(GatewayAnalysis.text(labels))"
    let place = labels.isEmpty ? FieldPath.spec : path
    // Users apply policies before starting their workloads, so that these are never unprotected.
    if !targets.services(expecting: labels, in: namespace).isEmpty {
      return [selectsNothing(place, reason + " yet", hint: "it holds for those that start later", severity: .info)]
    }
    return [selectsNothing(place, reason, hint: hint(for: target, workloads))]
  }

  private func hint(for target: PolicyTarget, _ workloads: Set<PolicyTargets.Workload>) -> String {
    let later: String = "it holds for those that start later; mesh-node services lists those that run"
    let gateways: [PolicyTargets.Workload] = targets.settings.gateways
    if targets.settings.teams.contains(namespace) { return later }
    let elsewhere = (workloads + gateways).filter { target.singlesOut($0.labels) }.map(\.namespace)
    if let namespace = elsewhere.min() { return "such workloads are in the namespace \(namespace)" }
    let labels = target.matchLabels ?? [:]
    let seemsMeantForGateway: Bool = labels.contains { key, value in "\(key) \(value)".contains("gateway") || key == "istio" }
    if seemsMeantForGateway, let gateway = gateways.first {
      return "the gateways here have \(GatewayAnalysis.text(gateway.labels)), in the namespace \(gateway.namespace)"
    }
    return later
  }

  // MARK: References

  private func gap(of reference: PolicyTarget.Reference, at path: FieldPath) -> GuardGap? {
    func named(_ kind: ObjectKind) -> ObjectKey { ObjectKey(kind: kind, namespace: namespace, name: reference.name) }
    let name = "\(namespace)/\(reference.name)"
    switch reference.kind {
    case "GatewayClass":
      guard namespace == targets.rootNamespace else {
        return selectsNothing(
          path, "only policies of the root namespace can target a GatewayClass", hint: "write it in \(targets.rootNamespace)")
      }
      let isUsed: Bool =
        reference.name == "istio-waypoint"
        || targets.placements.contains { targets[$0.gateway]?.classKey?.name == reference.name }
      return isUsed ? nil : selectsNothing(path, "the mesh serves no Gateway of the class \(reference.name)", hint: nil)
    case "Gateway":
      guard let gateway = targets[named(.kubernetesGateway)] else {
        let hint = "the one of this name is Istio's: select its workloads by their labels"
        return selectsNothing(path, "there is no Gateway \(name)", hint: targets[named(.gateway)] == nil ? nil : hint)
      }
      if isUsedAsWaypoint(gateway.key) { return nil }
      guard !gateway.isWaypoint else {
        return selectsNothing(path, "no service uses the waypoint \(name)", hint: "target the Service instead")
      }
      return refusal(of: gateway).map { selectsNothing(path, $0, hint: nil) }
    case "ServiceEntry":
      return targets[named(.serviceEntry)] != nil ? nil : selectsNothing(path, "there is no ServiceEntry \(name)", hint: nil)
    default:
      let isKnown =
        targets[named(.service)] != nil
        || targets.settings.registeredHosts.contains("\(reference.name).\(namespace).svc.\(targets.settings.domain)")
      return isKnown ? nil : selectsNothing(path, "there is no Service \(name)", hint: nil)
    }
  }

  private func isUsedAsWaypoint(_ gateway: ObjectKey) -> Bool {
    [ObjectKind.namespace, .service, .serviceEntry].contains { kind in
      targets.all(kind).contains { $0.object.meta.labels[IstioKey.waypoint.name] == gateway.name }
    }
  }

  /// Returns the reason why a Gateway serves no traffic, or nil if it is served.
  private func refusal(of gateway: MeshObject) -> String? {
    if let name = gateway.foreignClass(among: { targets[$0] }) {
      return "the Gateway \(gateway.key.name) has the class \(name.prefix(80)), which the mesh does not serve"
    }
    return targets.topology(of: [gateway.key]).refusals[gateway.key].map {
      "the Gateway \(gateway.key.name) is not accepted: \($0.message)"
    }
  }

  // MARK: Routes

  /// Reports targets that exist but receive no requests. `LoginAttachments` reports the other cases.
  func gaps(of policy: LoginPolicy) -> [GuardGap] {
    policy.targets.compactMap { target in
      guard let object = targets[ObjectKey(kind: target.kind, namespace: namespace, name: target.name)] else { return nil }
      let reason: String? =
        switch object.spec {
        case .kubernetesGateway: refusal(of: object)
        case .httpRoute(let route): refusal(ofRoute: object.key, route.common)
        case .grpcRoute(let route): refusal(ofRoute: object.key, route.common)
        default: nil
        }
      return reason.map { GuardGap(.unattached, of: key, code: Finding.Code.login, at: .spec, $0, hint: Self.statusHint) }
    }
  }

  /// Reports if another route may serve this route's requests, bypassing its ExternalAuth filters.
  func gaps(ofRoute route: GatewayAPI.RouteParents) -> [GuardGap] {
    let reason: String? = route.parents.isEmpty ? "the \(key) has no parent" : refusal(ofRoute: key, route)
    return reason.map { [selectsNothing(.spec / "parentRefs", "\($0), so its authorizer is not asked", hint: Self.statusHint)] }
      ?? []
  }

  private static let statusHint: String = "mesh-node get -o yaml shows the status"

  /// Returns the reason why a route whose parents are all Gateways is served by none of them.
  private func refusal(ofRoute route: ObjectKey, _ common: GatewayAPI.RouteParents) -> String? {
    let parents: [ObjectKey] = common.parents.compactMap { $0.key(from: route.namespace) }.filter {
      $0.kind == .kubernetesGateway || $0.kind == .listenerSet
    }
    guard !parents.isEmpty, parents.count == common.parents.count else { return nil }
    let topology: GatewayAPI.Topology = targets.topology(of: parents + [route])
    if topology.attachments.contains(where: { topology.listeners[$0.listener].isGatewayAccepted }) { return nil }
    let cause: String? = topology.parents.first { !$0.accepted.isTrue }?.accepted.message
    return "no Gateway serves the \(route): \(cause ?? "its parents are missing or not accepted")"
  }

  private func selectsNothing(_ path: FieldPath, _ reason: String, hint: String?, severity: Finding.Severity = .warning)
    -> GuardGap
  {
    GuardGap(
      .unattached, of: key, code: Code.noMatchingWorkloads, at: path, "it selects nothing: \(reason)",
      hint: hint, severity: severity)
  }
}

extension GatewayAPI.HTTPRule {
  var asksAuthorizer: Bool {
    (filters + backends.flatMap(\.filters)).contains { if case .externalAuth = $0 { true } else { false } }
  }
}
