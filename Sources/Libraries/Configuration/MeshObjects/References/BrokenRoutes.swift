import Primitives
import SnapshotModel

/// Warns of stored routes from which a change takes a destination, as a narrower `exportTo` or `discoverySelectors` do.
struct BrokenRoutes {
  private struct Place: Hashable {
    let key: ObjectKey
    let path: FieldPath
    /// A problem of some callers is news again when it reaches all of them.
    let isEvident: Bool
  }

  private static let routeKinds: Set<ObjectKind> = [
    .virtualService, .httpRoute, .grpcRoute, .tlsRoute, .tcpRoute, .udpRoute, .ingress,
  ]

  private let settings: ReferenceRules.Settings
  /// The routes that the change may affect. No others are looked at.
  let routes: [ObjectKey]
  private let known: Set<Place>

  init(_ changes: [Plan.Change], before state: ConfigurationIndex, _ settings: ReferenceRules.Settings) {
    func defaults(_ object: MeshObject?) -> Visibility.Defaults {
      MeshConfiguration.of(object).map(Visibility.Defaults.init) ?? Visibility.Defaults()
    }
    var concerned: Set<ObjectKey> = []
    var changesDefaults = false
    var discovered = state.discovered
    for change in changes where change.action != .unchanged {
      let old = state[change.key]?.object
      let new = change.action == .deleted ? nil : change.object
      discovered.use(new, at: change.key)
      if change.key == MeshConfiguration.key { changesDefaults = defaults(old) != defaults(new) }
      guard [.service, .serviceEntry, .destinationRule, .virtualService, .gateway].contains(change.key.kind) else { continue }
      var users = Self.users(of: [old, new].compactMap { $0 }, in: state)
      if case .virtualService(let rules) = change.object.spec {
        users += rules.http.compactMap { $0.delegate?.key(from: change.key.namespace) }
      }
      // A team is not told of the objects of other namespaces.
      concerned.formUnion(
        users.filter { !settings.teams.contains(change.key.namespace) || $0.namespace == change.key.namespace })
    }
    let labelled = changes.filter { $0.key.kind == .namespace }.map(\.key.name)
    concerned.formUnion(Self.concerned(by: discovered, labelled: labelled, in: state, settings))
    if changesDefaults { concerned.formUnion(state.objects.keys) }
    concerned.subtract(changes.map(\.key))
    self.settings = settings
    routes = Array(concerned.filter { Self.routeKinds.contains($0.kind) }.sorted().prefix(ConfigLimits.analyzedMax))
    known = Set(
      Self.problems(of: routes, in: state, settings).flatMap { key, problem in
        [false, problem.isEvident].map { Place(key: key, path: problem.path, isEvident: $0) }
      })
  }

  /// The objects that need these objects, directly or through an alias.
  private static func users(of objects: [MeshObject], in state: ConfigurationIndex) -> [ObjectKey] {
    var found = Set<ObjectKey>()
    var open = objects
    while let object = open.popLast() {
      open += state.concerned(by: object).filter { found.insert($0).inserted && $0.kind == .service }.compactMap {
        state[$0]?.object
      }
    }
    return Array(found)
  }

  /// The objects that lie in, or need something of, a namespace that the mesh begins or ceases to see.
  private static func concerned(
    by next: DiscoveredNamespaces, labelled: [String], in state: ConfigurationIndex, _ settings: ReferenceRules.Settings
  ) -> [ObjectKey] {
    func changes(_ namespace: String) -> Bool { next.contains(namespace) != state.discovered.contains(namespace) }
    let selectsAnew = next.selectors != state.discovered.selectors
    guard selectsAnew || labelled.contains(where: changes) else { return [] }
    // Any route may pass a gateway, and follows the defaults of the root namespace.
    let shared = settings.gateways.map(\.namespace) + [state.mesh?.rootNamespace ?? settings.rootNamespace]
    if shared.contains(where: changes) { return Array(state.objects.keys) }
    let registered = settings.registeredHosts.filter { host in
      MeshNames.service(ofHost: host, domain: settings.domain).map { changes($0.namespace) } ?? false
    }
    let objects =
      (selectsAnew ? state.namespaces : labelled).filter(changes).flatMap(state.all(in:))
      + registered.flatMap { state.users(of: .host($0)) }.compactMap { state[$0] }
    return objects.map(\.key) + users(of: objects.map(\.object), in: state)
  }

  func findings(after next: ConfigurationIndex) -> [Finding] {
    Self.problems(of: routes, in: next, settings).filter {
      !known.contains(Place(key: $0.key, path: $0.problem.path, isEvident: $0.problem.isEvident))
    }.map {
      Finding(
        severity: .warning, code: $0.problem.code.rawValue, object: $0.key.description, path: $0.problem.path,
        reason: $0.problem.reason, hint: $0.problem.hint)
    }
  }

  private static func problems(
    of routes: [ObjectKey], in index: ConfigurationIndex, _ settings: ReferenceRules.Settings
  ) -> [(key: ObjectKey, problem: UnresolvedReference)] {
    if routes.isEmpty { return [] }
    let resolver = ReferenceResolver(index, settings, directory: ServiceDirectory(index, settings))
    return routes.compactMap { index[$0]?.object }.flatMap { route in
      let found = index.discovered.contains(route.key) ? resolver.problems(of: route) : [.ignored(in: route.key.namespace)]
      return found.filter { !$0.isSuppressed(by: route) }.map { (key: route.key, problem: $0) }
    }
  }
}
