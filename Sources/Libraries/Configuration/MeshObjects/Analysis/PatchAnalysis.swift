import SnapshotModel

/// Reports EnvoyFilter patches that refer to something which no object defines.
enum PatchAnalysis {
  static let analyzers = [
    Analyzer("envoyfilter.References", "patches that name a filter, a script or an authorizer that nobody has", references),
    Analyzer("envoyfilter.Match", "patches for a port, host or route that no gateway has", .workloads, matches),
  ]

  struct Written {
    let resource: AnalyzedResource
    let path: FieldPath
    let patch: EnvoyFilter.Patch

    var placed: PatchDefinitions.Placed { PatchDefinitions.Placed(patch, of: resource.namespace) }
  }

  static func patches(in input: AnalysisInput) -> [Written] {
    input.all("EnvoyFilter").flatMap { resource in
      (resource.envoyFilter?.patches ?? []).enumerated().filter { $1.proxy?.mismatch == nil }.map { index, patch in
        Written(resource: resource, path: (.spec / "configPatches")[index], patch: patch)
      }
    }
  }

  @Sendable private static func references(_ input: AnalysisInput, _ report: inout AnalysisReport) {
    let all = patches(in: input)
    if all.isEmpty { return }
    let known = KnownParts(all, input)
    let directory = input.directory
    for written in all {
      for problem in known.problems(of: written) {
        report.add(Code.referenceNotFound, written.resource, at: written.path, problem)
      }
      if let problem = missingCluster(of: written.patch, directory) {
        let path = written.path / "patch" / "value" / "route" / "cluster"
        report.add(Code.referenceNotFound, written.resource, at: path, "\(problem.reason): the route's requests get 503")
      }
    }
  }

  private static func missingCluster(of patch: EnvoyFilter.Patch, _ directory: ServiceDirectory) -> UnresolvedReference? {
    guard let (host, port, subset) = patch.routedCluster else { return nil }
    let services = directory.services(named: host)
    if services.isEmpty { return .unknown(host: host, at: .root) }
    let ports = services.flatMap { $0.ports ?? [] }
    if !ports.isEmpty, !ports.contains(port) { return .unknown(port: port, of: host, at: .root) }
    if subset.isEmpty || directory.subsets(of: host).contains(subset) { return nil }
    return .unknown(subset: subset, of: host, among: [], at: .root)
  }

  /// Checks patches' match conditions. It covers only gateways, whose ports and hosts are all declared in objects.
  @Sendable private static func matches(_ input: AnalysisInput, _ report: inout AnalysisReport) {
    let servers = input.all(.istioGateway).flatMap { $0.spec["servers"].items }
    let listeners = (input.all(.kubernetesGateway) + input.all("ListenerSet")).flatMap { $0.spec["listeners"].items }
    let gatewayPorts = Set((servers + listeners).compactMap { $0["port"]["number"].number ?? $0["port"].number })
    // A gateway listens on the target port if its Service translates the port that the Gateway names.
    let forwarded = input.all("Service").flatMap { $0.spec["ports"].items }.filter {
      gatewayPorts.contains($0["port"].number ?? 0)
    }
    let ports = gatewayPorts.union(forwarded.compactMap { $0["targetPort"].number })
    let services = input.all("VirtualService")
    let hosts = Set(services.flatMap { $0.spec["hosts"].texts } + servers.flatMap { $0["hosts"].texts.map(withoutNamespace) })
    // Istio names a route after its rule, or `rule.match` if the match has a name too.
    let routes = Set(
      services.flatMap { $0.spec["http"].items }.flatMap { rule in
        let name = rule["name"].text ?? "default"
        return [name] + rule["match"].items.compactMap { $0["name"].text }.map { "\(name).\($0)" }
      })
    // Route names generated from these kinds are not computed here, so names can be checked only if there are none.
    let knowsRoutes = ["HTTPRoute", "GRPCRoute", "Ingress"].allSatisfy { input.all($0).isEmpty }
    for item in patches(in: input) where item.patch.match.context == .gateway && !item.patch.effects.isEmpty && !ports.isEmpty {
      let match = item.patch.match
      func add(_ reason: String) { report.add(Code.referenceNotFound, item.resource, at: item.path / "match", reason) }
      let hostParts = match.routes.virtualHost?.split(separator: ":") ?? []
      let wanted = match.listener.ports + [match.routes.port, hostParts.last.flatMap { Int($0) }].compactMap(\.self)
      if let port = wanted.first(where: { !ports.contains($0) }) {
        add("no Gateway has the port \(port), and no Service leads there: the patch holds only at a gateway that opens it")
      } else if let name = match.routes.virtualHost,
        hostParts.count != 2 || (knowsRoutes && !hosts.contains(String(hostParts[0])))
      {
        add("no gateway has the virtual host '\(name.prefix(120))', which is written host:port: the patch holds nowhere")
      } else if let name = match.routes.route, item.patch.applyTo == .httpRoute, knowsRoutes, !routes.contains(name) {
        add("no VirtualService has a route '\(name.prefix(120))': the patch holds nowhere")
      }
    }
  }

  private static func withoutNamespace(_ host: String) -> String { String(host.split(separator: "/").last ?? "") }
}

/// The filters, clusters and services of a configuration, whatever workloads they are for.
private struct KnownParts {
  /// The patches that insert filters, keyed by filter name.
  private let inserted: [String: [PatchAnalysis.Written]]
  private let extensions: [String: [PatchAnalysis.Written]]
  private let definitions: PatchDefinitions
  private let countsRequests: Bool
  private let directory: ServiceDirectory

  init(_ all: [PatchAnalysis.Written], _ input: AnalysisInput) {
    func byName(_ isWanted: (EnvoyFilter.Patch) -> Bool) -> [String: [PatchAnalysis.Written]] {
      Dictionary(grouping: all.filter { isWanted($0.patch) }, by: \.patch.name)
    }
    inserted = byName { $0.addsFilter && $0.applyTo == .httpFilter }
    extensions = byName { $0.addsFilter && $0.applyTo == .extensionConfig }
    definitions = PatchDefinitions(all.map(\.placed), rootNamespace: input.rootNamespace)
    countsRequests = all.contains { $0.patch.addsFilter && $0.patch.countsRequests }
    directory = input.directory
  }

  /// One sentence for each filter, extension, rate limiter or authorizer that the patch needs and that no object defines.
  func problems(of written: PatchAnalysis.Written) -> [String] {
    let patch = written.patch
    let resolved = definitions.effects(of: written.placed)
    guard !patch.effects.isEmpty else { return [] }
    var found = patch.effects.all.compactMap { $0 as? FilterOverride }.compactMap(problem)
    let name = "'\(patch.name.prefix(120))'"
    if let neighbour = patch.placement?.neighbour, !hasFilter(neighbour, besides: patch) {
      let outcome = patch.effects.mayGuard ? "may restrict access, so it is inserted before the router" : "is not inserted"
      found.append("neither Istio nor an EnvoyFilter has the filter '\(neighbour.prefix(120))': \(name) \(outcome)")
    }
    if resolved[DiscoveredFilter.self] != nil {
      found.append("no EXTENSION_CONFIG of this or the root namespace has the name \(name): requests get 500")
    }
    if patch.applyTo == .extensionConfig, inserted[patch.name] == nil {
      found.append("no HTTP_FILTER with config_discovery has the name \(name): the filter does not run")
    }
    if patch.effects[RouteDescriptors.self] != nil, !countsRequests {
      found.append("no EnvoyFilter inserts the filter ratelimit or local_ratelimit: requests are not counted")
    }
    if patch.effects[InsertedAuthorizer.self] != nil, let host = resolved.askedService?.host, !directory.has(called: host) {
      found.append("no Service or ServiceEntry has the authorizer's host '\(host.prefix(120))': requests are refused")
    }
    return found
  }

  /// Whether Istio, one of its extensions or another patch provides a filter of this name.
  private func hasFilter(_ name: String, besides patch: EnvoyFilter.Patch) -> Bool {
    if IstioFilters.has(name) || name.hasPrefix("extensions.istio.io/") { return true }
    return (inserted[name] ?? []).contains { $0.patch != patch }
  }

  private func problem(of override: FilterOverride) -> String? {
    let name = "'\(override.filter.prefix(120))'"
    guard let filters = inserted[override.filter] else {
      return "no EnvoyFilter inserts a filter of the name \(name): the settings for it have no effect"
    }
    guard let script = override.effects[LuaScripts.Choice.self]?.name else { return nil }
    let isKnown = (filters + extensions[override.filter, default: []]).contains {
      $0.patch.effects[LuaScripts.self]?.named[script] != nil
    }
    return isKnown ? nil : "the filter \(name) has no script '\(script.prefix(120))' in source_codes: none runs"
  }
}

extension EnvoyFilter.Patch {
  fileprivate var countsRequests: Bool { words.first?.hasSuffix("ratelimit") == true }

  /// The destination of the route that this patch inserts, if any.
  var routedCluster: (host: String, port: Int, subset: String)? {
    guard case .forward(let cluster, _, _)? = effects[InsertedRoute.self]?.action else { return nil }
    return ClusterName(cluster).map { ($0.host.lowercased(), Int($0.port) ?? 0, $0.subset) }
  }

  /// The names by which other patches depend on this one.
  var providedNames: [String] {
    var names: [String] = []
    if addsFilter || effects[AddedCluster.self] != nil { names.append(name) }
    if countsRequests { names.append("rate_limits") }
    return names
  }

  /// The names by which this patch depends on others.
  var neededNames: [String] {
    let overridden = effects.all.compactMap { ($0 as? FilterOverride)?.filter }
    let cluster = effects[InsertedAuthorizer.self]?.cluster ?? effects[RateLimitPolicy.self]?.cluster
    return overridden + [placement?.neighbour, cluster].compactMap(\.self)
      + (effects[RouteDescriptors.self] != nil ? ["rate_limits"] : [])
  }
}
