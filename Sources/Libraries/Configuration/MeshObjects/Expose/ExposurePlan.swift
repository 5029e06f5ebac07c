/// What a run of `expose` writes and deletes in a configuration. It never takes a guard from a host: the edits of its objects
/// stay, and where a guard cannot stay, the plan has a refusal.
public struct ExposurePlan: Sendable {
  /// The kinds that a plan depends on, besides the mesh's settings.
  public static let kinds: Set<ObjectKind> = GatewayWays.kinds.union([
    .certificate, .clusterIssuer, .serviceEntry, .ipAddressPool,
  ])
  public static let settings: ObjectKey = MeshConfiguration.key

  public private(set) var written: [(key: ObjectKey, document: String)] = []
  /// They are written, too, and never printed.
  public private(set) var secrets: [(key: ObjectKey, document: String)] = []
  /// What the hosts no longer need, once the rest is written.
  public private(set) var dropped: [ObjectKey] = []
  /// What the command wrote for these hosts in the other API. They go once the new certificates are issued.
  public private(set) var obsolete: [MeshObject] = []
  /// With any of these, nothing may be written or deleted.
  public private(set) var refusals: [String] = []
  public private(set) var remarks: [String] = []

  /// - Parameters:
  ///   - variants: by host, what holds in place of `exposure`.
  ///   - issuer: the document of `exposure.issuer`, where the run writes that too.
  ///   - attempts: by host, the time of a retry.
  ///   - dedicated: the Gateways that have gateways of their own.
  public init(
    _ exposure: Exposure, hosts: [String], variants: [String: Exposure] = [:], issuer: String? = nil,
    retrying attempts: [String: Int64] = [:],
    among objects: [MeshObject], dedicated: Set<ObjectKey> = []
  ) {
    let ways = GatewayWays(objects)
    if let fresh = issuer.flatMap({ YAMLParser.parse(Array($0.utf8)).documents.first }) {
      write(Exposure.Document(key: exposure.issuer, tree: fresh), in: ways) { ExposureUpdate.issuer($0, like: fresh) }
    }
    let present: [ExposedHost] = ExposedHost.all(among: objects).filter { $0.namespace == exposure.namespace }
    let hasOwnGateways: Bool = (hosts + present.map(\.host)).contains {
      dedicated.contains(ObjectKey(kind: .kubernetesGateway, namespace: exposure.namespace, name: Exposure.name(of: $0)))
    }
    addEntry(of: exposure, isForOwnGateways: hasOwnGateways, in: ways)
    for host in hosts {
      let exposure: Exposure = variants[host] ?? exposure
      if let exposed = present.first(where: { $0.host == host }) { consider(exposed, for: exposure) }
      let documents: [Exposure.Document] = exposure.objects(for: host, retrying: attempts[host])
      let gateway: MeshObject? = documents.first(where: \.isGateway).flatMap { ways.objects[$0.key] }
      let update = ExposureUpdate(exposure, host: host, gateway: gateway)
      let start: Int = written.count
      for fresh in documents {
        write(fresh, in: ways) { (stored: MeshObject) throws(ExposureUpdate.Obstacle) in
          try update.updated(stored, like: fresh.tree)
        }
      }
      let sources: [ConfigSource] = written[start...].map { ConfigSource(name: "expose", text: $0.document) }
      let change = HostChange(update, to: ChangeSet(sources).objects, in: ways, dedicated: dedicated)
      obsolete += change.obsolete.map(\.stored)
      refusals += change.losses
      remarks += change.remarks
      addPolicies(
        exposure, of: host, on: documents.compactMap { ways.objects[$0.key] }, in: ways, isMoving: !change.obsolete.isEmpty)
    }
    let trees: [Exposure.Document] = written.compactMap { key, document in
      YAMLParser.parse(Array(document.utf8)).documents.first.map { Exposure.Document(key: key, tree: $0) }
    }
    dropped += ways.unusedEntries(in: exposure.namespace, writing: trees, deleting: [])
  }

  /// An entry that lies in the other place moves, with the edits of its spec.
  private mutating func addEntry(of exposure: Exposure, isForOwnGateways: Bool, in ways: GatewayWays) {
    guard let fresh = exposure.entry(isForOwnGateways: isForOwnGateways) else { return }
    var tree: YAMLNode = fresh.tree
    if let key = exposure.entry(isForOwnGateways: !isForOwnGateways)?.key, key != fresh.key, let former = ways.objects[key],
      Exposure.hasWritten(former)
    {
      tree = tree.setting("spec", to: former.tree["spec"]?.setting("exportTo", to: tree["spec"]?["exportTo"]))
      dropped.append(key)
    }
    write(Exposure.Document(key: fresh.key, tree: tree), in: ways) { $0.tree }
  }

  /// What the run would do to the routes that it does not name.
  private mutating func consider(_ present: ExposedHost, for exposure: Exposure) {
    let host: String = present.host
    if exposure.kind == .redirect {
      guard present.routes.contains(where: { !$0.targets.isEmpty }) else { return }
      return refusals.append(
        "\(host) is a site of its own; to make it a redirect, first run: mesh-node expose --remove \(host)")
    }
    guard present.routes.contains(where: { $0.path != exposure.path }) else { return }
    if let path = exposure.path, exposure.options.changesAllPaths, !exposure.options.isForWholeHost {
      refusals.append(
        "guards, limits and headers hold for all paths of \(host), not only for \(path); "
          + "add --whole-host if you want that, or give \(path) a host name of its own")
    } else if !present.options.isEmpty, !present.routes.contains(where: { $0.path == exposure.path }) {
      remarks.append("\(host)\(exposure.path ?? "/") gets the options of its host: \(present.options.joined(separator: " "))")
    }
  }

  /// - Parameter isMoving: to the other API, in which its policies would have other targets.
  private mutating func addPolicies(
    _ exposure: Exposure, of host: String, on own: [MeshObject], in ways: GatewayWays, isMoving: Bool
  ) {
    let former: [ObjectKey] = HostPolicy.allCases.map { $0.key(of: host, in: exposure.namespace, isIstio: !exposure.isIstio) }
    if isMoving, let key = former.first(where: { ways.objects[$0].map(Exposure.hasWritten) == true }) {
      refusals.append(
        "\(host) has to move to the other API, and \(key) cannot follow; expose --remove the host, and expose it again")
    }
    let plan = HostPolicyPlan(exposure, host: host, among: ways.objects, attached: ways.policies(on: own))
    for document in plan.written { write(document, in: ways) { _ in document.tree } }
    secrets += plan.secrets.map { ($0.key, $0.tree.yaml) }
    dropped += plan.dropped
    refusals += plan.refusals
    remarks += plan.remarks
  }

  private mutating func write(
    _ fresh: Exposure.Document, in ways: GatewayWays, updating update: (MeshObject) throws(ExposureUpdate.Obstacle) -> YAMLNode
  ) {
    var tree: YAMLNode = fresh.tree
    if let stored = ways.objects[fresh.key] {
      if Exposure.hasWritten(stored) {
        do { tree = try update(stored) } catch {
          refusals.append(
            "\(fresh.key) was edited, and expose cannot update it: \(error.reason); change it with mesh-node edit")
        }
      } else {
        refusals.append("\(fresh.key) exists, and expose has not written it; delete it first")
      }
    }
    written.append((fresh.key, tree.yaml))
  }
}
