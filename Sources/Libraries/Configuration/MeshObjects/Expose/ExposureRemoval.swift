import Primitives

/// What `expose --remove` deletes and writes. A host's TLS Secret stays, so that it needs no new certificate if it returns.
public struct ExposureRemoval: Sendable {
  /// Routes that lose a rule.
  public private(set) var written: [String] = []
  public private(set) var deleted: [ObjectKey] = []
  public private(set) var refusals: [String] = []
  public private(set) var remarks: [String] = []

  /// - Parameter path: only the rule for this prefix goes.
  public init(of names: [String], path: String?, in namespace: String, among all: [MeshObject]) {
    let ways = GatewayWays(all)
    let exposed: [ExposedHost] = ExposedHost.all(among: all)
    for name in names where !exposed.contains(where: { $0.host == name && $0.namespace == namespace }) {
      let place: String? = exposed.first { $0.host == name }.map { "add -n \($0.namespace)" }
      refusals.append("\(name) is not exposed in the namespace \(namespace); \(place ?? "see: mesh-node expose --list")")
    }
    let chosen: [ExposedHost] = exposed.filter { one in
      let isSecondName: Bool = path == nil && one.routes.count == 1 && one.routes[0].redirect.map(names.contains) == true
      return one.namespace == namespace && (names.contains(one.host) || isSecondName)
    }
    var routes: [Exposure.Document] = []
    for one in chosen {
      var exposure = Exposure(namespace: namespace, service: "any", port: 80, issuer: ExposurePlan.settings)
      exposure.isIstio = one.isIstio
      let own: [MeshObject] = exposure.objects(for: one.host).compactMap { ways.objects[$0.key] }.filter(Exposure.hasWritten)
      if let path { routes += remove(path, of: one, own) } else { remove(one, own, ways) }
    }
    written = routes.map(\.tree.yaml)
    deleted = (deleted + ways.unusedEntries(in: namespace, writing: routes, deleting: Set(deleted))).removingRepeats()
  }

  private mutating func remove(_ host: ExposedHost, _ own: [MeshObject], _ ways: GatewayWays) {
    let keys: Set<ObjectKey> = Set(own.map(\.key))
    for way in ways.all where keys.contains(way.gateway.key) && !keys.contains(way.route.key) {
      refusals.append("\(way.route.key) is served by the Gateway of \(host.host); delete or move it first")
    }
    let policies: [ObjectKey] = HostPolicy.allCases.map { $0.key(of: host.host, in: host.namespace, isIstio: host.isIstio) }
    deleted += own.map(\.key) + policies.filter { ways.objects[$0].map(Exposure.hasWritten) == true }
    deleted += [false, true].map { HostPolicy.secret(of: host.host, in: host.namespace, isOfPasswords: $0) }
  }

  private mutating func remove(_ path: String, of host: ExposedHost, _ own: [MeshObject]) -> [Exposure.Document] {
    guard host.routes.contains(where: { $0.path == path }), host.routes.count > 1 else {
      let isOnly: Bool = host.routes.map(\.path) == [path]
      refusals.append(
        isOnly ? "\(path) is the only route of \(host.host); leave out --path" : "\(host.host) has no --path \(path)")
      return []
    }
    if !host.options.isEmpty { remarks.append("\(host.host) keeps its options: \(host.options.joined(separator: " "))") }
    let place: ArraySlice<String> = ["spec", host.isIstio ? "http" : "rules"]
    return own.compactMap { route in
      let rules: [YAMLNode] = route.tree.nodes(at: place)
      let kept: [YAMLNode] = rules.filter { ExposedRoute.path(of: $0) != path }
      return kept.count == rules.count
        ? nil : Exposure.Document(key: route.key, tree: route.tree.putting(.list(kept), at: place))
    }
  }
}

extension GatewayWays {
  /// The ServiceEntries of `expose` that no route leads to after a change.
  func unusedEntries(in namespace: String, writing documents: [Exposure.Document], deleting deleted: Set<ObjectKey>)
    -> [ObjectKey]
  {
    let entries: [MeshObject] = objects.values.filter { entry in
      entry.key.kind == .serviceEntry && Exposure.hasWritten(entry)
        && DocumentTree(entry.tree)["spec"]["hosts"].texts.contains { $0.hasSuffix(Exposure.entryDomain(of: namespace)) }
    }
    if entries.isEmpty { return [] }
    let gone: Set<ObjectKey> = deleted.union(documents.map(\.key))
    let routes: [YAMLNode] = all.flatMap { [$0.route] + $0.delegates }.filter { !gone.contains($0.key) }.map(\.tree)
    let used: Set<String> = Set(
      (routes + documents.map(\.tree)).flatMap(ExposedRoute.rules).flatMap(ExposedRoute.backends).map {
        Backend($0, in: namespace).service
      })
    return entries.filter { used.isDisjoint(with: DocumentTree($0.tree)["spec"]["hosts"].texts) }.map(\.key).sorted()
  }
}
