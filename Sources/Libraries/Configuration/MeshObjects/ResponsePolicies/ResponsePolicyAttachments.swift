import Primitives
import SnapshotModel
import Telemetry

/// The BackendTrafficPolicies with their targets and error pages resolved. If two share a target, the older wins.
package struct ResponsePolicyAttachments: Sendable {
  /// The kinds that policies can name.
  package static let kinds: Set<ObjectKind> = [
    .backendTrafficPolicy, .configMap, .kubernetesGateway, .httpRoute, .grpcRoute, .gateway, .virtualService,
  ]

  /// Cached information about a policy's target.
  private struct Subject {
    /// The Gateways that the target is attached to, or the target itself if it is a Gateway.
    let gateways: [ObjectKey]
    /// The index of each section, by name.
    let sections: [String: Int]
    var hasPolicy = false
  }

  private struct Place: Hashable {
    let target: ObjectKey
    let section: String?
  }

  private var byPlace: [Place: ResponsePolicy] = [:]
  package private(set) var routes: [ResponsePolicyTable.RouteKey: ResponsePolicy] = [:]
  /// The parent Gateways of the targeted routes.
  package private(set) var gatewaysOfRoutes: Set<ObjectKey> = []
  /// The first problem of each policy at each Gateway. A target without a Gateway is itself used as the ancestor.
  private(set) var ancestors: [ObjectKey: [ObjectKey: GatewayAPI.Condition]] = [:]
  package private(set) var findings: [Finding] = []
  private var findingCounts: [ObjectKey: Int] = [:]
  private var subjects: [ObjectKey: Subject] = [:]
  /// Parsed error pages, cached by ConfigMap so that policies share them; nil if the ConfigMap has no page.
  private var pages: [ObjectKey: [CommandFormat.Part]?] = [:]

  /// - Parameter objects: oldest first.
  package init(_ objects: [StoredObject], teams: Set<String> = []) {
    guard objects.contains(where: { $0.key.kind == .backendTrafficPolicy }) else { return }
    let byKey = Dictionary(objects.map { ($0.key, $0.object) }) { first, _ in first }
    let byKind = Dictionary(grouping: objects.map(\.object)) {
      ObjectKey(kind: $0.key.kind, namespace: $0.key.namespace, name: "")
    }
    for stored in objects {
      guard case .backendTrafficPolicy(var written) = stored.object.spec else { continue }
      let namespace = stored.key.namespace
      if teams.contains(namespace) { written.overrides?.removeAll(where: \.rule.namesHost) }
      let (policy, problem) = resolve(written, stored.key, byKey)
      let targets = written.targets + Self.selectedTargets(of: written, in: namespace, among: byKind)
      var conditions: [ObjectKey: GatewayAPI.Condition] = [:]
      for target in targets {
        let key = ObjectKey(kind: target.kind, namespace: namespace, name: target.name)
        if subjects[key] == nil, let object = byKey[key] {
          let sections = Dictionary(object.sectionNames.enumerated().map { ($1, $0) }) { first, _ in first }
          subjects[key] = Subject(gateways: object.gateways, sections: sections)
        }
        let refusal = attach(policy, to: key, section: target.section)
        if let refusal { note(refusal, of: stored.key, at: target.path) }
        let gateways = subjects[key]?.gateways.prefix(ResponsePolicyLimits.ancestors) ?? []
        for gateway in gateways.isEmpty ? [key] : gateways {
          // Keep the first problem at each Gateway, and add no Gateway beyond the limit.
          let hasRoom: Bool = conditions.count < ResponsePolicyLimits.ancestors
          let mayRecord: Bool = if let recorded = conditions[gateway] { recorded.isTrue } else { hasRoom }
          guard mayRecord else { continue }
          conditions[gateway] = refusal ?? problem ?? .accepted
        }
      }
      if !conditions.isEmpty { ancestors[stored.key] = conditions }
    }
  }

  /// The objects that a policy's `targetSelectors` select.
  ///
  /// - Parameter byKind: all objects, grouped under a key that has their kind and namespace, and an empty name.
  private static func selectedTargets(
    of policy: BackendTrafficPolicy, in namespace: String, among byKind: [ObjectKey: [MeshObject]]
  ) -> [BackendTrafficPolicy.Target] {
    let path = FieldPath.spec / "targetSelectors"
    var targets: [BackendTrafficPolicy.Target] = []
    for (kind, selectors) in Dictionary(grouping: policy.selectors, by: \.kind).sorted(by: { $0.key < $1.key }) {
      for object in byKind[ObjectKey(kind: kind, namespace: namespace, name: "")] ?? []
      where selectors.contains(where: { $0.labels.matches(object.meta.labels) }) {
        targets.append(BackendTrafficPolicy.Target(kind: kind, name: object.key.name, section: nil, path: path))
      }
    }
    return targets
  }

  package var isEmpty: Bool { byPlace.isEmpty }

  /// The policy of a listener, else that of its whole Gateway.
  package func policy(of gateway: ObjectKey, listener: String? = nil) -> ResponsePolicy? {
    byPlace[Place(target: gateway, section: listener)] ?? byPlace[Place(target: gateway, section: nil)]
  }

  /// Builds the policy, with its error pages read from ConfigMaps. An override whose page is missing is skipped; the others still apply.
  private mutating func resolve(_ written: BackendTrafficPolicy, _ key: ObjectKey, _ objects: [ObjectKey: MeshObject])
    -> (ResponsePolicy, problem: GatewayAPI.Condition?)
  {
    let name = "\(key.namespace)/\(key.name)"
    var problem: GatewayAPI.Condition?
    let overrides = written.overrides?.enumerated().compactMap { position, written -> ResponseOverride? in
      var rule = written.rule
      rule.policy = name
      guard let map = written.configMap, case .page(var page) = rule.action else { return rule }
      let source = ObjectKey(kind: .configMap, namespace: key.namespace, name: map)
      let parts: [CommandFormat.Part]? = pages[source] ?? Self.page(of: objects[source])
      pages.updateValue(parts, forKey: source)
      guard let parts else {
        let lack = objects[source] == nil ? "is not found" : "has no response.body of at most 1 MiB"
        let missing = GatewayAPI.Condition("Accepted", false, "Invalid", "the \(source) \(lack), so its page is not shown")
        note(missing, of: key, at: (.spec / "responseOverride")[position] / "response" / "body" / "valueRef")
        problem = missing
        return nil
      }
      page.body = parts
      rule.action = .page(page)
      return rule
    }
    return (
      ResponsePolicy(name: name, compressors: written.compressors, overrides: overrides, inherits: written.inherits), problem
    )
  }

  private static func page(of object: MeshObject?) -> [CommandFormat.Part]? {
    guard case .configMap(let map)? = object?.spec, let text = map.page, text.utf8.count <= ResponsePolicyLimits.pageBytes
    else { return nil }
    return PageText.parts(of: text)
  }

  /// Attaches the policy to a target, and returns the reason if that fails.
  private mutating func attach(_ policy: ResponsePolicy, to key: ObjectKey, section: String?) -> GatewayAPI.Condition? {
    guard let subject = subjects[key] else {
      return GatewayAPI.Condition("Accepted", false, "TargetNotFound", "the \(key) is not found")
    }
    let position = section.flatMap { subject.sections[$0] }
    if let section, position == nil {
      return GatewayAPI.Condition("Accepted", false, "TargetNotFound", "the \(key) has no section \(section.prefix(253))")
    }
    let place = Place(target: key, section: section)
    if let older = byPlace[place], older.name != policy.name {
      return GatewayAPI.Condition("Accepted", false, "Conflicted", "the older policy \(older.name) has the \(key)")
    }
    byPlace[place] = policy
    guard key.kind != .gateway, key.kind != .kubernetesGateway else { return nil }
    routes[ResponsePolicyTable.RouteKey(kind: key.kind.rawValue, namespace: key.namespace, name: key.name, rule: position)] =
      policy
    if !subject.hasPolicy { gatewaysOfRoutes.formUnion(subject.gateways) }
    subjects[key]?.hasPolicy = true
    guard subject.gateways.isEmpty else { return nil }
    return GatewayAPI.Condition("Accepted", false, "Invalid", "the \(key) names no Gateway, and the policy acts only there")
  }

  private mutating func note(_ problem: GatewayAPI.Condition, of policy: ObjectKey, at path: FieldPath) {
    findingCounts[policy, default: 0] += 1
    guard findingCounts[policy, default: 0] <= ResponsePolicyLimits.findings else { return }
    findings.append(
      Finding(
        severity: .warning, code: problem.reason == "Conflicted" ? Finding.Code.notEnforced : Finding.Code.referenceNotFound,
        object: policy.description, path: path, reason: problem.message))
  }
}

extension MeshObject {
  fileprivate var sectionNames: [String] {
    switch spec {
    case .kubernetesGateway(let gateway): gateway.listeners.map(\.name)
    case .httpRoute(let route): route.rules.map(\.name)
    case .grpcRoute(let route): route.rules.map(\.name)
    case .virtualService(let service): service.http.map(\.name)
    default: []
    }
  }

  /// The parent Gateways and ListenerSets of a route. For a Gateway, this is the Gateway itself.
  fileprivate var gateways: [ObjectKey] {
    if case .virtualService(let service) = spec {
      return GatewayName.resolve(service.gateways, namespace: key.namespace).compactMap { name in
        let parts = name.split(separator: "/").map(String.init)
        return parts.count == 2 ? ObjectKey(kind: .gateway, namespace: parts[0], name: parts[1]) : nil
      }
    }
    guard let route = GatewayAPI.Topology.route(StoredObject(self, created: 0)) else { return [key] }
    return route.common.parents.filter { $0.group == GatewayAPI.group }.compactMap { $0.key(from: key.namespace) }
  }
}

extension References {
  /// Reports the policy's missing targets and error pages.
  func problems(of policy: BackendTrafficPolicy, _ key: ObjectKey) -> [Problem] {
    let related = Set(policy.references(from: key.namespace) + [key]).sorted().compactMap { index[$0] }
    return ResponsePolicyAttachments(related).findings.map {
      Problem(severity: $0.severity, code: $0.code, path: $0.path, reason: $0.reason, hint: nil)
    }
  }
}
