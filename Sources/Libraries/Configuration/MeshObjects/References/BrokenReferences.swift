import Primitives
import SnapshotModel

/// Warns about stored objects whose references a change breaks, such as by a deletion or a narrower `exportTo`.
struct BrokenReferences {
  private struct Place: Hashable {
    let key: ObjectKey
    let path: FieldPath
    let code: String
    /// Whether the problem affects all callers. A problem that spreads from some callers to all is reported again.
    let isEvident: Bool
  }

  private static let routeKinds: Set<ObjectKind> = [
    .virtualService, .httpRoute, .grpcRoute, .tlsRoute, .tcpRoute, .udpRoute, .ingress,
  ]

  private let settings: ReferenceRules.Settings
  /// The objects that the change may affect. No others are looked at.
  let routes: [ObjectKey]
  /// The problems that `routes` had before the change. They are not reported again.
  private let problemsBefore: Set<Place>

  /// Collects the objects that refer to a changed object, or that a change of `exportTo` defaults or of the discovered
  /// namespaces affects, and notes which problems they already have.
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
      var users = Self.users(of: [old, new].compactMap { $0 }, in: state)
      if case .virtualService(let rules) = change.object.spec {
        users += rules.http.compactMap { $0.delegate?.key(from: change.key.namespace) }
      }
      if change.key.kind == .secret { users += state.users(of: .secret(change.key.name)) }
      if case .referenceGrant(let grant)? = old?.spec { users += grant.from.flatMap { state.all(in: $0.namespace).map(\.key) } }
      // Warnings for a team must not reveal objects in other namespaces.
      concerned.formUnion(
        users.filter { !settings.teams.contains(change.key.namespace) || $0.namespace == change.key.namespace })
    }
    let labelled = changes.filter { $0.key.kind == .namespace }.map(\.key.name)
    let indirectlyConcerned =
      changesDefaults ? Array(state.objects.keys) : Self.concerned(by: discovered, labelled: labelled, in: state, settings)
    concerned.formUnion(indirectlyConcerned.filter { Self.routeKinds.contains($0.kind) })
    concerned.subtract(changes.map(\.key))
    self.settings = settings
    routes = Array(concerned.sorted().prefix(ConfigLimits.analyzedMax))
    // A problem that already affected all callers also counts as known for some callers.
    problemsBefore = Set(
      Self.problems(of: routes, in: state, settings).flatMap { key, problem in
        [false, problem.isEvident].map { Place(key: key, path: problem.path, code: problem.code, isEvident: $0) }
      })
  }

  /// The objects that need these objects, directly or through an alias.
  private static func users(of objects: [MeshObject], in state: ConfigurationIndex) -> [ObjectKey] {
    var found = Set<ObjectKey>()
    var unvisited = objects
    while let object = unvisited.popLast() {
      for user in state.concerned(by: object) {
        let isNew: Bool = found.insert(user).inserted
        // A Service that refers to another is an alias, so its own users are affected too.
        if isNew, user.kind == .service, let alias = state[user]?.object { unvisited.append(alias) }
      }
    }
    return Array(found)
  }

  /// The objects that are in, or depend on, a namespace that enters or leaves the discovered set.
  private static func concerned(
    by next: DiscoveredNamespaces, labelled: [String], in state: ConfigurationIndex, _ settings: ReferenceRules.Settings
  ) -> [ObjectKey] {
    func changes(_ namespace: String) -> Bool { next.contains(namespace) != state.discovered.contains(namespace) }
    let selectsAnew = next.selectors != state.discovered.selectors
    guard selectsAnew || labelled.contains(where: changes) else { return [] }
    // A gateway's namespace or the root namespace can affect any route.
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
      $0.problem.severity == .warning
        && !problemsBefore.contains(
          Place(key: $0.key, path: $0.problem.path, code: $0.problem.code, isEvident: $0.problem.isEvident))
    }.map { $0.problem.finding(of: $0.key) }
  }

  private static func problems(
    of keys: [ObjectKey], in index: ConfigurationIndex, _ settings: ReferenceRules.Settings
  ) -> [(key: ObjectKey, problem: References.Problem)] {
    if keys.isEmpty { return [] }
    var rules = References(settings, index)
    return keys.compactMap { index[$0]?.object }.flatMap { object in
      if index.discovered.contains(object.key) { return rules.problems(of: object).map { (object.key, $0) } }
      let ignored = UnresolvedReference.ignored(in: object.key.namespace)
      return ignored.isSuppressed(by: object) ? [] : [(object.key, rules.warning(ignored))]
    }
  }
}
