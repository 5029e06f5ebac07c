import Primitives

/// Plans a run of `expose`. It changes only what the options specify, so manual edits to a host's objects are kept.
public struct ExposurePlan: Sendable {
  /// The kinds that a plan depends on.
  public static let kinds: Set<ObjectKind> = [
    .gateway, .kubernetesGateway, .virtualService, .httpRoute, .grpcRoute, .tlsRoute, .tcpRoute, .udpRoute, .referenceGrant,
    .securityPolicy, .authorizationPolicy, .envoyFilter, .backendTrafficPolicy, .certificate, .clusterIssuer, .serviceEntry,
    .ipAddressPool,
  ]

  public private(set) var change: ExposureChange

  /// - Parameters:
  ///   - variants: the settings that replace `exposure` for particular hosts, keyed by host.
  ///   - issuer: the YAML document of `exposure.issuer`, if this run also writes the issuer.
  ///   - attempts: the time at which a failed certificate order is retried, keyed by host.
  public init(
    _ exposure: Exposure, hosts: [String], variants: [String: Exposure] = [:], issuer: String? = nil,
    retrying attempts: [String: Int64] = [:],
    among objects: [MeshObject]
  ) {
    change = ExposureChange(in: exposure.namespace, among: objects)
    if let key = exposure.issuer, let fresh = issuer.flatMap({ YAMLParser.parse(Array($0.utf8)).documents.first }) {
      change.write(Exposure.Document(key: key, tree: fresh)) { ExposureUpdate.issuer($0, like: fresh) }
    }
    let present: [ExposedHost] = ExposedHost.all(among: objects).filter { $0.namespace == exposure.namespace }
    var exposure: Exposure = exposure
    exposure.isNamedAfterNode = needsEntryOfItsOwn(exposure, hosts: hosts)
    addEntry(of: exposure)
    for host in hosts {
      var variant: Exposure = variants[host] ?? exposure
      variant.isNamedAfterNode = exposure.isNamedAfterNode
      add(host, variant, over: present.first { $0.host == host }, retrying: attempts[host])
    }
    change.dropUnusedEntries()
  }

  /// Plans one host's Certificate, Gateway, routes and policies.
  private mutating func add(_ host: String, _ exposure: Exposure, over present: ExposedHost?, retrying attempt: Int64?) {
    change.concern(host, exposure.options)
    if present?.isIstio == true {
      return change.refusals.append(
        "\(host) has an Istio Gateway, which expose cannot update; change its objects with mesh-node edit, "
          + "or run mesh-node expose --remove \(host) and expose it again with all its options")
    }
    if let present { consider(present, for: exposure) }
    // A repeated command that only adds an option must not publish another host's program.
    let target: String = AddressForm.hostPort(exposure.service, exposure.port)
    if let owner = present?.routes.first(where: { $0.path == exposure.path && $0.targets == [target] })?.node,
      owner != exposure.node
    {
      let removal: String = "mesh-node expose --remove \(host)" + (exposure.path.map { " --path \($0)" } ?? "")
      return change.refusals.append(
        "\(host) leads to \(target) on \(owner), so run this command there; to move it to this host, first run: \(removal)")
    }
    write(exposure.objects(for: host, certifiedIn: present?.certificateNamespace, retrying: attempt), for: exposure, at: host)
    addPolicies(of: exposure, at: host)
  }

  private mutating func write(_ documents: [Exposure.Document], for exposure: Exposure, at host: String) {
    let gateway = ObjectKey(kind: .kubernetesGateway, namespace: exposure.namespace, name: Exposure.name(of: host))
    let update = ExposureUpdate(exposure, host: host, gateway: change.own(gateway))
    for fresh in documents {
      change.write(fresh) { (stored: MeshObject) throws(ExposureUpdate.Obstacle) in try update.updated(stored, like: fresh.tree)
      }
    }
  }

  private mutating func addPolicies(of exposure: Exposure, at host: String) {
    let policies = HostPolicyPlan(exposure, host: host, among: change.objects)
    for document in policies.written { change.write(document) }
    change.secrets += policies.secrets.map { ($0.key, $0.tree.yaml) }
    change.drop(policies.dropped)
    change.refusals += policies.refusals
    change.remarks += policies.remarks
  }

  /// A new ServiceEntry goes in the gateways' namespace, which needs no permission for loopback endpoints. One that is stored
  /// in the host's namespace stays there, since that namespace's DestinationRules apply to it.
  private mutating func addEntry(of exposure: Exposure) {
    let entries: [Exposure.Document] = Self.entries(of: exposure)
    guard let entry = entries.first(where: { change.own($0.key) != nil }) ?? entries.last else { return }
    change.write(entry) { stored in
      guard let node = exposure.node else { return stored.tree }
      return stored.tree.changing(["spec", "endpoints"]) { $0.putting(.text(node), at: ["labels", Exposure.nodeLabel]) }
    }
  }

  private static func entries(of exposure: Exposure) -> [Exposure.Document] {
    [exposure.namespace, GatewayDefinition.defaultNamespace].compactMap(exposure.entry)
  }

  /// Whether a loopback address cannot use the ServiceEntry with the usual name, since that may mean another host.
  private func needsEntryOfItsOwn(_ exposure: Exposure, hosts: [String]) -> Bool {
    func stored(_ exposure: Exposure) -> MeshObject? { Self.entries(of: exposure).compactMap { change.own($0.key) }.first }
    guard let node = exposure.node else { return false }
    var named: Exposure = exposure
    named.isNamedAfterNode = true
    if stored(named) != nil { return true }
    guard case .serviceEntry(let usual)? = stored(exposure)?.spec else { return false }
    if let owner = usual.endpoints.first?.labels[Exposure.nodeLabel] { return owner != node }
    // An entry that names no node yet becomes this node's only if no rule outside this run leads to it.
    let routes = Set(hosts.map { ObjectKey(kind: .httpRoute, namespace: exposure.namespace, name: Exposure.name(of: $0)) })
    return change.objects.values.contains { object in
      let others: [YAMLNode] = ExposedRoute.rules(of: object.tree).filter {
        !routes.contains(object.key) || ExposedRoute.path(of: $0) != exposure.path
      }
      return others.flatMap(ExposedRoute.backends).contains {
        DocumentTree($0["host"] ?? $0["name"]).text == exposure.backendHost
      }
    }
  }

  /// Checks how the run would affect routes that it does not name.
  private mutating func consider(_ present: ExposedHost, for exposure: Exposure) {
    let host: String = present.host
    if exposure.kind == .redirect {
      guard present.routes.contains(where: { !$0.targets.isEmpty }) else { return }
      return change.refusals.append(
        "\(host) is a site of its own; to make it a redirect, first run: mesh-node expose --remove \(host)")
    }
    guard present.routes.contains(where: { $0.path != exposure.path }) else { return }
    if let path = exposure.path, exposure.options.changesAllPaths, !exposure.options.isForWholeHost {
      change.refusals.append(
        "access controls, limits and headers apply to all paths of \(host), not only for \(path); "
          + "add --whole-host if you want that, or give \(path) a host name of its own")
    } else if !present.options.isEmpty, !present.routes.contains(where: { $0.path == exposure.path }) {
      change.remarks.append(
        "\(host)\(exposure.path ?? "/") gets the options of its host name: \(present.options.joined(separator: " "))")
    }
  }
}
