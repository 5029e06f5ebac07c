/// Warns of stored routes from which a change takes a destination, as a narrower `exportTo` or a subset less does.
struct BrokenRoutes {
  private struct Place: Hashable {
    let key: ObjectKey
    let path: FieldPath
  }

  private static let routeKinds: Set<ObjectKind> = [
    .virtualService, .httpRoute, .grpcRoute, .tlsRoute, .tcpRoute, .udpRoute, .ingress,
  ]

  private let settings: ReferenceRules.Settings
  private let routes: [ObjectKey]
  private let known: Set<Place>

  init(_ changes: [Plan.Change], before state: ConfigurationIndex, _ settings: ReferenceRules.Settings) {
    func defaults(_ object: MeshObject?) -> Visibility.Defaults {
      MeshConfiguration.of(object).map(Visibility.Defaults.init) ?? Visibility.Defaults()
    }
    var concerned: Set<ObjectKey> = []
    var changesDefaults = false
    for change in changes where change.action != .unchanged {
      let old = state[change.key]?.object
      if change.key == MeshConfiguration.key { changesDefaults = defaults(old) != defaults(change.object) }
      guard [.service, .serviceEntry, .destinationRule, .virtualService, .gateway].contains(change.key.kind) else { continue }
      var users = [old, change.object].compactMap { $0 }.flatMap { state.concerned(by: $0) }
      if case .virtualService(let rules) = change.object.spec {
        users += rules.http.compactMap { $0.delegate?.key(from: change.key.namespace) }
      }
      // A team is not told of the objects of other namespaces.
      concerned.formUnion(
        users.filter { !settings.teams.contains(change.key.namespace) || $0.namespace == change.key.namespace })
    }
    if changesDefaults { concerned.formUnion(state.objects.keys) }
    concerned.subtract(changes.map(\.key))
    self.settings = settings
    routes = Array(concerned.filter { Self.routeKinds.contains($0.kind) }.sorted().prefix(ConfigLimits.analyzedMax))
    known = Set(Self.problems(of: routes, in: state, settings).map { Place(key: $0.key, path: $0.problem.path) })
  }

  func findings(after next: ConfigurationIndex) -> [Finding] {
    Self.problems(of: routes, in: next, settings).filter { !known.contains(Place(key: $0.key, path: $0.problem.path)) }.map {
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
      resolver.problems(of: route).filter { !$0.isSuppressed(by: route) }.map { (key: route.key, problem: $0) }
    }
  }
}
