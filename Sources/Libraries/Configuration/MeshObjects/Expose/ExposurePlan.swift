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
    addEntry(of: exposure)
    for host in hosts {
      add(host, variants[host] ?? exposure, over: present.first { $0.host == host }, retrying: attempts[host])
    }
    change.dropUnusedEntries()
  }

  /// Plans one host's Certificate, Gateway, routes and policies. A host that still has Istio's objects is migrated first.
  private mutating func add(_ host: String, _ exposure: Exposure, over present: ExposedHost?, retrying attempt: Int64?) {
    change.concern(host, exposure.options)
    let fresh = exposure.objects(for: host, certifiedIn: present?.certificateNamespace, retrying: attempt)
    if let present { consider(present, for: exposure) }
    // The Certificate is the same whether the host uses Istio's API or the Gateway API.
    write(fresh.filter { $0.key.kind == .certificate }, for: exposure, at: host)
    var beforeMove = change
    let move = present.flatMap { $0.isIstio ? change.move($0) : nil }
    let afterMoveAlone = change
    write(fresh.filter { $0.key.kind != .certificate }, for: exposure, at: host)
    addPolicies(of: exposure, at: host)
    // Skip a migration that manual edits block if the command changes nothing, as when a script repeats it.
    guard let move, !move.obstacles.isEmpty, !move.mendsPolicy, change.hasSameEffect(as: afterMoveAlone) else { return }
    beforeMove.secrets = change.secrets
    beforeMove.remarks.append("\(host) has these routes and policies already, so its edited objects stay as they are")
    change = beforeMove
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

  /// A new ServiceEntry goes in the gateways' namespace, where a hardened cluster allows loopback endpoints. One from an older
  /// version stays in the host's namespace, whose DestinationRules apply to it.
  private mutating func addEntry(of exposure: Exposure) {
    let entries = [exposure.namespace, GatewayDefinition.defaultNamespace].compactMap(exposure.entry)
    if let entry = entries.first(where: { change.own($0.key) != nil }) ?? entries.last { change.write(entry) { $0.tree } }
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
