import Primitives

/// Error messages for objects that exceed the compile budget.
extension CompileBudget {
  /// Errors for the objects that a change would push over budget: its own, and stored ones whose cost it multiplies.
  mutating func findings(applying changeSet: ChangeSet, created: (ObjectKey) -> UInt64?) -> [Finding] {
    let (excess, limit) = excess(of: changeSet.objects.map { StoredObject($0, created: created($0.key) ?? .max) })
    return Self.largestFirst(excess).prefix(ConfigLimits.findingsMax).map { key, bytes in
      let place = changeSet.places[key]
      return Finding(
        severity: .error, code: Finding.Code.schema, source: place?.source ?? "", position: place?.document.position(of: .spec),
        object: key.description, path: .spec,
        reason: (place == nil ? "with this change " : "") + Self.reason(key, bytes, limit: limit), hint: Self.hint)
    }
  }

  /// Errors for the stored objects that are excluded because they exceed the budget.
  package var findings: [Finding] {
    Self.largestFirst(leftOut).map { key, bytes in
      Finding(
        severity: .error, code: Finding.Code.notEnforced, object: key.description, path: .spec,
        reason: "\(Self.consequence(key.kind)): \(Self.reason(key, bytes, limit: limit))", hint: Self.hint)
    }
  }

  /// Validates the budget annotation on the mesh's ConfigMap.
  static func check(_ meta: ObjectMeta, into report: inout Report) {
    guard let text = meta.annotations[annotation], mebibytes(in: meta) == nil else { return }
    let range = BudgetLimits.mebibytesAllowed
    report.errorUnlessStored(
      .root.field("metadata") / "annotations" / annotation, "'\(text.prefix(40))' is no budget",
      hint: "write a number of MiB from \(range.lowerBound) to \(range.upperBound)")
  }

  private static let hint = "make it smaller, or raise the annotation \(annotation) of \(MeshConfiguration.key)"

  /// Sorts by descending size, then by ascending key, which is why only the sizes are swapped in the comparison.
  private static func largestFirst(_ sizes: [ObjectKey: Int]) -> [(key: ObjectKey, value: Int)] {
    sizes.sorted { ($1.value, $0.key) < ($0.value, $1.key) }
  }

  private static func reason(_ key: ObjectKey, _ bytes: Int, limit: Int) -> String {
    let size =
      if bytes >= BudgetLimits.saturation {
        "more than \(BudgetLimits.saturation >> 20) MiB"
      } else if bytes >= 1 << 20 {
        "about \(bytes >> 20) MiB"
      } else {
        "about \(1 + bytes >> 10) KiB"
      }
    return "it compiles to \(size)\(factors(key.kind)), which does not fit the budget of \(limit >> 20) MiB for all objects"
  }

  private static func factors(_ kind: ObjectKind) -> String {
    if case .product(let factors) = kind.traits.cost { " (\(factors))" } else { "" }
  }

  private static func consequence(_ kind: ObjectKind) -> String {
    switch kind {
    case .authorizationPolicy: "left out, and denies all calls to its targets unless it only audits or is a dry run"
    case .destinationRule: "its subsets and load balancers are left out"
    case .sidecar: "its listeners are left out"
    case .securityPolicy: "its Secrets are left out, so its routes answer 500"
    case .issuer, .clusterIssuer, .certificate, .secret: "in force"
    case .backendTLSPolicy: "its authorities are left out, so connections fail"
    default: kind.traits.isGuard ? "in force, as it may be an access control" : "left out"
    }
  }
}

extension StoredObject {
  /// The substitute compiled for an over-budget object, so that no restriction is lifted. Nil if there is none.
  package var fallback: StoredObject? {
    let spec: MeshObject.Spec
    switch object.spec {
    case .authorizationPolicy(var policy) where policy.action != .audit:
      policy.action = .deny
      policy.provider = nil
      policy.rules = [AuthorizationPolicy.Rule(from: [], to: [], when: [])]
      spec = .authorizationPolicy(policy)
    case .destinationRule(var rule):
      rule.subsets = []
      rule.trafficPolicy?.blocks.loadBalancer = nil
      for index in (rule.trafficPolicy?.portLevelSettings ?? []).indices {
        rule.trafficPolicy?.portLevelSettings[index].blocks.loadBalancer = nil
      }
      spec = .destinationRule(rule)
    case .sidecar(var sidecar):
      for index in sidecar.egress.indices {
        sidecar.egress[index].bind = nil
        sidecar.egress[index].captureMode = .byDefault
      }
      spec = .sidecar(sidecar)
    case .backendTLSPolicy(var policy):
      policy.authorities = []
      spec = .backendTLSPolicy(policy)
    case .securityPolicy(var policy):
      let missing = LoginPolicy.SecretName(name: "(left out for its size)")
      if policy.oidc?.clientID != nil { policy.oidc?.clientID = missing }
      if policy.oidc?.clientSecret != nil { policy.oidc?.clientSecret = missing }
      policy.basicAuth?.users = missing
      policy.apiKeyAuth?.credentials = [missing]
      spec = .securityPolicy(policy)
    case .authorizationPolicy: return nil
    case .secret: return self
    case .configMap where key == MeshConfiguration.key: return self
    default: return key.kind.traits.isGuard ? self : nil
    }
    return StoredObject(MeshObject(key: key, meta: object.meta, spec: spec, canonical: []), created: created)
  }
}
