import MeshObjects
import Primitives
import SnapshotModel

/// Finds the services of the mesh among the hosts of `jwksUri` and of issuers, such as Dex or Keycloak.
struct KeyServerCompiler: Sendable {
  /// The `jwks_uri` of issuers whose OpenID configuration names another server.
  var locations: [TokenRule.KeySource: HTTPURL] = [:]
  /// For each key source, the server of its own URL, then the server of its discovered `jwks_uri`.
  private(set) var servers: [TokenRule.KeySource: [KeyServer]] = [:]
  private var rules: [TokenRule] = []
  private var urls: [TokenRule.KeySource: HTTPURL] = [:]

  /// Recomputes `servers`: for each key source that a mesh service serves, the workloads on whose behalf the keys are fetched.
  ///
  /// - Parameter callers: returns this node's workloads with the JWT rules that they enforce. It is called only if a URL names
  ///   a service.
  mutating func update(
    _ rules: [TokenRule], callers: () -> [Verifier], _ settings: MeshSettings, _ pool: inout ClusterPool
  ) {
    if rules != self.rules {
      self.rules = rules
      urls = rules.reduce(into: [:]) { $0[$1.keys] = $1.keys.url }
    }
    servers = [:]
    let urlsInMesh = urls.filter { Self.host(of: $0.value, in: $0.key.namespace, settings, pool.catalog) != nil }
    if urlsInMesh.isEmpty { return }
    let allVerifiers = callers()
    // Sort for determinism, because new clusters are numbered in this order.
    for (source, url) in urlsInMesh.sorted(by: { ($0.value, $0.key.namespace ?? "") < ($1.value, $1.key.namespace ?? "") }) {
      var identities: Set<SPIFFEID> = []
      let verifiers = allVerifiers.filter { $0.rules.contains { $0.keys == source } }
      let onePerIdentity = verifiers.filter { identities.insert($0.identity).inserted }
      // A team's DestinationRules must not decide how the keys of a mesh-wide policy are fetched for others.
      let outsideTeams = onePerIdentity.filter { !settings.teams.contains($0.client.scope.namespace) }
      let excludesTeams: Bool = source.namespace == nil && !outsideTeams.isEmpty
      let fetchers = (excludesTeams ? outsideTeams : onePerIdentity).prefix(CompilerLimits.keyCallersMax)
      // Skip external issuers, so that their discovery documents cannot direct a JWKS fetch into the mesh.
      guard let first = Self.server(at: url, in: source.namespace, for: fetchers, settings, &pool) else { continue }
      servers[source] = [first]
      if let location = locations[source],
        let second = Self.server(at: location, in: source.namespace, for: fetchers, settings, &pool)
      {
        servers[source]?.append(second)
      }
    }
  }

  /// A workload of this node, with the JWT rules that it enforces.
  struct Verifier {
    let client: LocalClient
    let identity: SPIFFEID
    let rules: [TokenRule]

    /// - Parameter leaving: policies for calls that leave the mesh, which every workload enforces.
    static func all(
      _ workloads: [LocalWorkload], _ clients: [LocalClient], _ gateways: [GatewayListener], leaving: [Int: AccessPolicies]
    ) -> [Verifier] {
      let shared = leaving.values.flatMap(\.tokens)
      return zip(workloads.indices, clients).map { index, client in
        let listeners = gateways.filter { $0.localWorkload == index }.flatMap { [$0.access] + $0.accessByGateway }
        let access = [workloads[index].access] + workloads[index].accessByService.values + listeners
        return Verifier(client: client, identity: workloads[index].identity, rules: access.flatMap(\.tokens) + shared)
      }
    }
  }

  /// Qualifies a short host name as istiod's resolver would, falling back to the policy's namespace.
  private static func host(of url: HTTPURL, in namespace: String?, _ settings: MeshSettings, _ catalog: ServiceCatalog)
    -> String?
  {
    if url.isAddress { return nil }
    let domain = settings.domain
    let own = namespace.map { [".\($0).svc.\(domain)"] } ?? []
    let endings = ["", ".\(settings.rootNamespace).svc.\(domain)", ".svc.\(domain)", ".\(domain)"] + own
    return endings.lazy.map { url.host + $0 }.first { !catalog.services(named: $0).isEmpty }
  }

  /// Returns the service behind a URL, with the cluster through which each caller reaches it. Nil if the node fetches from the
  /// host directly, as it does for hosts outside the mesh.
  private static func server(
    at url: HTTPURL, in namespace: String?, for callers: ArraySlice<Verifier>, _ settings: MeshSettings,
    _ pool: inout ClusterPool
  ) -> KeyServer? {
    guard let host = host(of: url, in: namespace, settings, pool.catalog),
      let service = service(of: host, settings, pool.catalog),
      let port = pool.catalog.entries[service].service.port(url.port)
    else { return nil }
    let entry = pool.catalog.entries[service]
    // Require static or DNS resolution, because only listed addresses can be checked before a call.
    if case .entry(let written) = entry.source, written.resolution != .dns, written.resolution != .fixed { return nil }
    // A service that only resolves its own name in DNS adds nothing to a direct fetch, unless a policy configures TLS for it.
    let isOnlyItsName = entry.resolvedNames == [host]
    var found: [KeyServer.Requester] = []
    for caller in callers {
      let rule = pool.rule(forService: service, client: caller.client.scope)
      var desired = pool.desired(service, port: port, nil, rule, caller.client.scope)
      let mode = TrafficPolicyCompiler.blocks(rule, subset: nil, port: url.port).tls?.mode
      let originatesTLS: Bool = desired.key.backendTLS != nil || mode == .simple || mode == .mutual
      if !originatesTLS {
        if isOnlyItsName { continue }
        if url.isSecure { desired = desired.verifying(url.host) }
      }
      let cluster = pool.byKey[desired.key] ?? pool.add(desired)
      let endpoints = pool.clusters[cluster].endpoints.filter { $0.health == .healthy }.map(\.key)
      found.append(
        KeyServer.Requester(
          workload: caller.client.key, cluster: cluster, clusterName: pool.clusters.name(cluster), endpoints: endpoints))
    }
    return isOnlyItsName && found.isEmpty ? nil : KeyServer(url: url, callers: found)
  }

  /// Finds a JWKS host's service regardless of `exportTo`, since all workloads of a node share the key set. With tenant
  /// isolation, a ServiceEntry must not redirect another tenant's issuer.
  private static func service(of host: String, _ settings: MeshSettings, _ catalog: ServiceCatalog) -> Int? {
    let candidates = catalog.services(named: host).filter { index in
      let service = catalog.entries[index].service
      return !settings.isolatesTenants || service.origin != .serviceEntry || service.namespace == settings.rootNamespace
    }
    guard let chosen = candidates.first(where: { catalog.entries[$0].service.origin != .serviceEntry }) ?? candidates.first
    else { return nil }
    return catalog.isAlias(chosen) ? catalog.index(ofHost: host, seenFrom: catalog.entries[chosen].service.namespace) : chosen
  }
}

extension ClusterPool.DesiredCluster {
  /// Returns a copy that uses TLS to the application, verifying the name against the system's CAs.
  fileprivate func verifying(_ name: String) -> Self {
    let tls = UpstreamTLS.simple(serverName: name, subjectAltNames: [], caCertificates: nil, insecureSkipVerify: false)
    let secure = ClusterPool.Key(
      service: key.service, port: key.port, subset: nil, rule: key.rule, clientLabels: key.clientLabels, backendTLS: tls)
    return Self(key: secure, rule: rule, client: client, service: service)
  }
}

extension TokenRule.KeySource {
  fileprivate var url: HTTPURL? {
    switch self {
    case .inline: nil
    case .url(let text, _), .discovery(let text, _): try? HTTPURL(parsing: text)
    }
  }
}
