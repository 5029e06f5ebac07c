import MeshObjects
import Primitives
import SnapshotModel

/// Objects that stand in for guards which a safe start leaves out, and refuse all that those might have refused.
struct ClosedGuards {
  private(set) var objects: [StoredObject] = []
  /// Of those, by `ExtensionFilter.name`. They are never run, so their streams fail.
  private(set) var filters: Set<String> = []
  private let rootNamespace: String

  /// What an object restricts.
  private enum Scope {
    case nothing
    /// The calls to the workloads that it selects.
    case received
    /// Their own calls, too.
    case receivedAndSent
    /// It cannot be told which.
    case everything
  }

  private static let jsonLimits = JSONValue.Limits(bytes: .max, depth: 128, values: .max)

  /// Whether an earlier version may serve meanwhile. One of these kinds could let in what the new one shuts out; their absence
  /// lets nothing in.
  static func mayFallBack(_ key: ObjectKey) -> Bool {
    key == MeshConfiguration.key
      || ![.gateway, .kubernetesGateway, .listenerSet, .ingress, .referenceGrant, .secret, .configMap, .securityPolicy]
        .contains(key.kind)
  }

  /// - Parameter served: the other objects.
  init(for leftOut: [MeshObject], beside served: [StoredObject]) {
    let settings = MeshConfiguration.of(served.first { $0.key == MeshConfiguration.key }?.object)
    rootNamespace = settings?.rootNamespace ?? MeshConfiguration.key.namespace
    var isAllClosed = false
    for object in leftOut where object.isEnforced && !isAllClosed {
      let spec = (try? JSONValue(parsing: object.canonical, limits: Self.jsonLimits)).map { $0["spec"] ?? .null }
      if object.key.kind == .securityPolicy, let spec, closeRoutes(of: spec, in: object.key.namespace) { continue }
      let scope = Self.scope(of: object.key, spec)
      if scope == .nothing { continue }
      if scope != .everything, let spec, close(Self.target(of: spec), in: object.key.namespace, scope) { continue }
      isAllClosed = close([:], in: rootNamespace, .receivedAndSent)
    }
  }

  private static func scope(of key: ObjectKey, _ spec: JSONValue?) -> Scope {
    switch key.kind {
    case .authorizationPolicy, .peerAuthentication, .requestAuthentication: .received
    case .envoyFilter, .wasmPlugin, .trafficExtension, .sidecar: .receivedAndSent
    // Calls would leave without TLS, or take another route, which asks no authorizer.
    case .backendTLSPolicy, .securityPolicy: .everything
    case .destinationRule: spec?.has("mode", among: ["SIMPLE", "MUTUAL"]) ?? true ? .everything : .nothing
    case .httpRoute, .grpcRoute: spec?.has("type", among: ["ExternalAuth", "ExtensionRef"]) ?? true ? .everything : .nothing
    default: key == MeshConfiguration.key ? .everything : .nothing
    }
  }

  private static func target(of spec: JSONValue) -> [String: JSONValue] {
    if let references = spec["targetRefs"], references.array?.isEmpty == false { return ["targetRefs": references] }
    if let reference = spec["targetRef"] { return ["targetRefs": .array([reference])] }
    let labels = spec["selector"]?["matchLabels"] ?? spec["workloadSelector"]?["labels"]
    return labels.map { ["selector": .object(["matchLabels": $0])] } ?? [:]
  }

  /// False when the target is none that a policy can have.
  private mutating func close(_ target: [String: JSONValue], in namespace: String, _ scope: Scope) -> Bool {
    let denial: [String: JSONValue] = ["action": .string("DENY"), "rules": .array([.object([:])])]
    guard add(.authorizationPolicy, target.merging(denial) { $1 }, in: namespace) != nil else { return false }
    if scope == .received { return true }
    let script: [String: JSONValue] = ["phase": .string("AUTHN"), "lua": .object(["inlineCode": .string("return")])]
    guard let key = add(.trafficExtension, target.merging(script) { $1 }, in: namespace) else { return false }
    filters.insert(key.description)
    return true
  }

  /// A login whose Secret is missing answers 500.
  private mutating func closeRoutes(of policy: JSONValue, in namespace: String) -> Bool {
    let targets: [JSONValue] = (policy["targetRefs"]?.array ?? []) + [policy["targetRef"]].compactMap(\.self)
    let method: JSONValue = .object(["users": .object(["name": .string("(left out by the safe start)")])])
    return add(.securityPolicy, ["targetRefs": .array(targets), "basicAuth": method], in: namespace) != nil
  }

  private mutating func add(_ kind: ObjectKind, _ spec: [String: JSONValue], in namespace: String) -> ObjectKey? {
    let document = JSONValue.object([
      "apiVersion": .string(kind.apiVersion), "kind": .string(kind.documentKind), "spec": .object(spec),
      "metadata": .object(["name": .string("mesh-safe-start-\(objects.count)"), "namespace": .string(namespace)]),
    ])
    guard let object = try? MeshObject.decode(canonical: document.text) else { return nil }
    objects.append(StoredObject(object, created: 0))
    return object.key
  }
}

extension JSONValue {
  /// Whether a member of this name, at any depth, is one of these words.
  fileprivate func has(_ name: String, among words: Set<String>) -> Bool {
    switch self {
    case .array(let items): items.contains { $0.has(name, among: words) }
    case .object(let members):
      members[name]?.string.map(words.contains) == true || members.values.contains { $0.has(name, among: words) }
    default: false
    }
  }
}
