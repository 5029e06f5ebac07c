/// Warns about configuration that assumes a sidecar where this mesh has no proxy, or no sidecar where it has one.
struct SidecarAssumptions {
  private typealias Problem = References.Problem
  let index: ConfigurationIndex
  let rootNamespace: String

  func problems(of object: MeshObject) -> [References.Problem] {
    switch object.spec {
    case .namespace: problems(ofNamespace: object)
    case .authorizationPolicy(let policy): uninjected(reachedBy: object.key, policy.target) + waypoints(in: policy)
    case .peerAuthentication(let policy): uninjected(reachedBy: object.key, policy.target)
    case .requestAuthentication(let policy): uninjected(reachedBy: object.key, policy.target)
    default: []
    }
  }

  // MARK: Namespaces without sidecars

  private func problems(ofNamespace object: MeshObject) -> [Problem] {
    guard object.refusesSidecars, object.key.name != rootNamespace else { return [] }
    let policy = [object.key.name, rootNamespace].lazy.compactMap { index.definitions(of: .policies($0)).first }.first
    return policy.map { [enforced("\($0)", in: [object.key], at: .root / "metadata" / "labels")] } ?? []
  }

  /// Warns if a policy reaches namespaces that have switched sidecar injection off.
  private func uninjected(reachedBy policy: ObjectKey, _ target: PolicyTarget) -> [Problem] {
    // Skip root namespace policies with a selector, since they are meant for gateways, and any policy with `targetRefs`.
    let isMeshWide: Bool = policy.namespace == rootNamespace
    let coversWorkloads: Bool = target.selects(isMeshWide ? [:] : target.matchLabels ?? [:])
    guard coversWorkloads else { return [] }
    let reached = index.definitions(of: .withoutSidecars).filter { namespace in
      // Skip the root namespace: it holds little besides gateways, which have a proxy without sidecar injection.
      (isMeshWide || namespace.name == policy.namespace) && namespace.name != rootNamespace
    }
    return reached.isEmpty ? [] : [enforced("it", in: reached, at: .spec)]
  }

  private func enforced(_ policy: String, in namespaces: [ObjectKey], at path: FieldPath) -> Problem {
    let names = namespaces.prefix(ConfigLimits.hintNamesMax).map(\.name).joined(separator: ", ")
    return Problem(
      severity: .warning, code: Finding.Code.uninjectedNamespace, path: path,
      reason:
        "\(policy) holds for the workloads of \(names) in spite of istio-injection: disabled; Istio would enforce nothing there",
      hint: "allow their callers by an AuthorizationPolicy, or do not register these workloads")
  }

  // MARK: Waypoints

  private func waypoints(in policy: AuthorizationPolicy) -> [Problem] {
    policy.namedAccounts.compactMap { named in
      index.definitions(of: .waypoint(namespace: named.namespace, account: named.account)).first.map {
        Problem(
          severity: .warning, code: Finding.Code.differentProxy, path: (.spec / "rules")[named.rule] / "from",
          reason:
            "the rule names the identity of the waypoint \($0.namespace)/\($0.name), which nobody has here: workloads see their callers",
          hint: "name the callers; a policy with targetRefs to the Service holds without a waypoint")
      }
    }
  }
}

extension MeshObject {
  var refusesSidecars: Bool {
    meta.labels["istio-injection"] == "disabled" && meta.labels["istio.io/dataplane-mode"] != "ambient"
  }

  var isWaypoint: Bool {
    if case .kubernetesGateway(let gateway) = spec { gateway.className == "istio-waypoint" } else { false }
  }
}

extension AuthorizationPolicy {
  /// The service accounts that the policy's rules allow or deny by name.
  var namedAccounts: [(rule: Int, namespace: String, account: String)] {
    var found: [(rule: Int, namespace: String, account: String)] = []
    for (position, rule) in rules.enumerated() {
      let lists: [Values] = rule.from.flatMap { [$0.principals, $0.serviceAccounts] }
      for name in lists.flatMap(\.any) + lists.flatMap(\.none) {
        // A principal is `DOMAIN/ns/NAMESPACE/sa/ACCOUNT`, and a service account is `NAMESPACE/ACCOUNT`.
        let parts: [Substring] = name.split(separator: "/")
        if parts.count == 5 { found.append((position, String(parts[2]), String(parts[4]))) }
        if parts.count == 2 { found.append((position, String(parts[0]), String(parts[1]))) }
      }
    }
    return found
  }
}
