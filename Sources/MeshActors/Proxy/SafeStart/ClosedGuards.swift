import MeshObjects
import Primitives

/// Fail-closed substitutes for the access-control objects that a safe start omits. They deny whatever the omitted objects might deny.
struct ClosedGuards {
  private(set) var objects: [StoredObject] = []
  /// The omitted filters, by `ExtensionFilter.name`. They never run, so streams that need them fail.
  private(set) var filters: Set<String> = []
  private let rootNamespace: String
  private var closedNamespaces: Set<String> = []

  private typealias Scope = KindTraits.Closure

  private static let jsonLimits = JSONValue.Limits(bytes: .max, depth: 128, values: .max)

  /// Whether the object's previous content may serve while the present one is left out.
  static func mayFallBack(_ key: ObjectKey) -> Bool { key == MeshConfiguration.key || key.kind.traits.safeStart.fallsBack }

  /// Closes the narrowest scope that covers each omitted object: its routes, else its target, else all that it can affect.
  /// A served object also closes all that it can affect, if its kind demands that when its target is omitted.
  ///
  /// - Parameter served: the objects that the safe start does not omit.
  init(for leftOut: [MeshObject], beside served: [StoredObject], teams: Set<String> = []) {
    let settings = MeshConfiguration.of(served.first { $0.key == MeshConfiguration.key }?.object)
    rootNamespace = settings?.rootNamespace ?? MeshConfiguration.key.namespace
    var isAllClosed = false
    for object in leftOut where object.isEnforced && !isAllClosed {
      let spec = Self.spec(of: object)
      let scope = object.key == MeshConfiguration.key ? .everything : Self.scope(object.key.kind.traits.safeStart.closes, spec)
      if scope == .nothing { continue }
      if scope == .routes, let spec, closeRoutes(of: spec, in: object.key.namespace) { continue }
      if scope == .received || scope == .receivedAndSent, let spec,
        close(Self.target(of: spec), in: object.key.namespace, scope)
      {
        continue
      }
      isAllClosed = closeAll(reachedBy: object, teams: teams)
    }
    let missing = MissingTargets(leftOut: leftOut, served: served)
    for object in served.map(\.object) where !isAllClosed {
      let duty = object.key.kind.traits.safeStart.withoutTarget
      guard duty != .nothing, missing.concern(object), object.isEnforced, Self.scope(duty, Self.spec(of: object)) == .everything
      else { continue }
      isAllClosed = closeAll(reachedBy: object, teams: teams)
    }
  }

  /// Blocks all traffic that the object could affect, and returns whether that is the whole node. A team's object affects only
  /// its namespace, unless it is a route used by other namespaces. `SafeFeed` blocks its routes at shared gateways.
  private mutating func closeAll(reachedBy object: MeshObject, teams: Set<String>) -> Bool {
    let namespace: String = object.key.namespace
    let parents: [JSONValue] = Self.spec(of: object)?["parentRefs"]?.array ?? []
    guard teams.contains(namespace), !parents.contains(where: { $0["kind"]?.string == "Service" }) else {
      return close([:], in: rootNamespace, .receivedAndSent)
    }
    if closedNamespaces.insert(namespace).inserted { _ = close([:], in: namespace, .receivedAndSent) }
    return false
  }

  private static func spec(of object: MeshObject) -> JSONValue? {
    (try? JSONValue(parsing: object.canonical, limits: jsonLimits)).map { $0["spec"] ?? .null }
  }

  /// Resolves a scope that depends on the object's content. A `spec` that could not be read counts as the worst case.
  private static func scope(_ duty: Scope, _ spec: JSONValue?) -> Scope {
    guard case .everythingWith(let member, let words) = duty else { return duty }
    let mayHaveMember: Bool = spec?.has(member, among: words) ?? true
    return mayHaveMember ? .everything : .nothing
  }

  private static func target(of spec: JSONValue) -> [String: JSONValue] {
    if let references = spec["targetRefs"], references.array?.isEmpty == false { return ["targetRefs": references] }
    if let reference = spec["targetRef"] { return ["targetRefs": .array([reference])] }
    let labels = spec["selector"]?["matchLabels"] ?? spec["workloadSelector"]?["labels"]
    return labels.map { ["selector": .object(["matchLabels": $0])] } ?? [:]
  }

  /// Adds objects that refuse the target's traffic. Returns false if no policy can have such a target.
  private mutating func close(_ target: [String: JSONValue], in namespace: String, _ scope: Scope) -> Bool {
    let denial: [String: JSONValue] = ["action": .string("DENY"), "rules": .array([.object([:])])]
    guard add(.authorizationPolicy, target.merging(denial) { $1 }, in: namespace) != nil else { return false }
    if scope == .received { return true }
    // No policy can refuse the calls that a workload sends. A filter that never runs does, so the script itself is irrelevant.
    let script: [String: JSONValue] = ["phase": .string("AUTHN"), "lua": .object(["inlineCode": .string("return")])]
    guard let key = add(.trafficExtension, target.merging(script) { $1 }, in: namespace) else { return false }
    filters.insert(key.description)
    return true
  }

  /// Blocks a policy's routes by adding a login whose Secret is missing, since such a login responds with 500.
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
  /// Whether a member with this name, at any depth, has one of these values. With no values, whether it exists at all.
  fileprivate func has(_ name: String, among words: Set<String>) -> Bool {
    switch self {
    case .array(let items): items.contains { $0.has(name, among: words) }
    case .object(let members):
      members[name].map { words.isEmpty || $0.string.map(words.contains) == true } == true
        || members.values.contains { $0.has(name, among: words) }
    default: false
    }
  }
}
