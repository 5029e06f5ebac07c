/// Warns of configuration that counts on a proxy which does not exist here, or on the absence of one that does.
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
    case .kubernetesGateway where object.isWaypoint:
      index.users(of: .waypoint(namespace: object.key.namespace, account: object.key.name)).prefix(1).map {
        waypoint(object.key, subject: "\($0)", at: .spec / "gatewayClassName")
      }
    default: []
    }
  }

  // MARK: Namespaces without sidecars

  private func problems(ofNamespace object: MeshObject) -> [Problem] {
    guard object.refusesSidecars, object.key.name != rootNamespace else { return [] }
    let policy = [object.key.name, rootNamespace].lazy.compactMap { index.definitions(of: .policies($0)).first }.first
    return policy.map { [enforced("\($0)", in: [object.key], at: .root / "metadata" / "labels")] } ?? []
  }

  private func uninjected(reachedBy policy: ObjectKey, _ target: PolicyTarget) -> [Problem] {
    // A selector in the root namespace is written for a gateway.
    guard target.selects(policy.namespace == rootNamespace ? [:] : target.matchLabels ?? [:]) else { return [] }
    let reached = index.definitions(of: .withoutSidecars).filter {
      policy.namespace == rootNamespace || $0.name == policy.namespace
    }
    // Gateways have their proxy without injection, and Istio's own namespace has little else.
    .filter { $0.name != rootNamespace }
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
        waypoint($0, subject: "the rule", at: (.spec / "rules")[named.rule] / "from")
      }
    }
  }

  private func waypoint(_ key: ObjectKey, subject: String, at path: FieldPath) -> Problem {
    Problem(
      severity: .warning, code: Finding.Code.differentProxy, path: path,
      reason:
        "\(subject) names the identity of the waypoint \(key.namespace)/\(key.name), which nobody has here: workloads see their callers",
      hint: "name the callers; a policy with targetRefs to the Service holds without a waypoint")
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
  /// The service accounts that its rules let in or shut out by name.
  var namedAccounts: [(rule: Int, namespace: String, account: String)] {
    var found: [(rule: Int, namespace: String, account: String)] = []
    for (position, rule) in rules.enumerated() {
      let lists: [Values] = rule.from.flatMap { [$0.principals, $0.serviceAccounts] }
      for name in lists.flatMap(\.any) + lists.flatMap(\.none) {
        let parts: [Substring] = name.split(separator: "/")
        if parts.count == 5 { found.append((position, String(parts[2]), String(parts[4]))) }
        if parts.count == 2 { found.append((position, String(parts[0]), String(parts[1]))) }
      }
    }
    return found
  }
}
