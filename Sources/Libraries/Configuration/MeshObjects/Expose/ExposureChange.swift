import Primitives
import SnapshotModel

/// The objects that a run of `expose` writes and deletes, and the protections that it may remove from its hosts.
public struct ExposureChange: Sendable {
  public typealias Document = (key: ObjectKey, text: String)

  public private(set) var written: [Document] = []
  /// Secrets, which are written with the other documents but never printed.
  public internal(set) var secrets: [Document] = []
  /// The obsolete objects, which are deleted after the others have been written.
  public private(set) var dropped: [ObjectKey] = []
  /// The reasons for rejecting the change. If there are any, nothing is written or deleted.
  public var refusals: [String] = []
  public var remarks: [String] = []
  /// The host names whose access the dry run must compare before and after the change.
  public private(set) var hosts: [String] = []
  /// The configuration with the changes planned so far applied.
  private(set) var objects: [ObjectKey: MeshObject]
  private let namespace: String
  /// The options for each host, keyed by its Gateway's `namespace/name`.
  private var options: [String: HostOptions] = [:]
  /// The policies that the user has asked to change.
  private var asked: Set<String> = []

  init(in namespace: String, among all: [MeshObject]) {
    self.namespace = namespace
    objects = Dictionary(all.map { ($0.key, $0) }) { first, _ in first }
  }

  // MARK: Steps

  /// Notes that the run is about this host, and which of the host's policies its options ask to change.
  mutating func concern(_ host: String, _ given: HostOptions) {
    let name = Exposure.name(of: host)
    options["\(namespace)/\(name)"] = given
    hosts.append(host)
    for kind in [ObjectKind.gateway, .kubernetesGateway] {
      let gateway = ObjectKey(kind: kind, namespace: namespace, name: name)
      asked.formUnion(HostPolicy.allCases.filter(given.names).map { $0.key(at: gateway).description })
      hosts = (hosts + (own(gateway).map(Exposure.hosts) ?? [])).removingRepeats()
    }
  }

  /// Returns the object only if `expose` created it.
  func own(_ key: ObjectKey) -> MeshObject? { objects[key].flatMap { Exposure.hasWritten($0) ? $0 : nil } }

  /// Plans to write `fresh`, or what `update` makes of the stored object if there is one. An object that `expose` did not
  /// create causes a refusal.
  mutating func write(
    _ fresh: Exposure.Document, updating update: ((MeshObject) throws(ExposureUpdate.Obstacle) -> YAMLNode)? = nil
  ) {
    var tree = fresh.tree
    if let stored = own(fresh.key) {
      do { tree = try update?(stored) ?? tree } catch {
        refusals.append("\(fresh.key) was edited, and expose cannot update it: \(error.reason); change it with mesh-node edit")
      }
    } else if objects[fresh.key] != nil {
      refusals.append("\(fresh.key) exists, and expose has not written it; delete it first")
    }
    written.removeAll { $0.key == fresh.key }
    written.append((fresh.key, tree.yaml))
    objects[fresh.key] = Exposure.Document(key: fresh.key, tree: tree).object ?? objects[fresh.key]
  }

  mutating func drop(_ keys: [ObjectKey]) {
    written.removeAll { keys.contains($0.key) }
    dropped = (dropped + keys).removingRepeats()
    for key in keys { objects[key] = nil }
  }

  /// The objects of a host that no other host needs.
  func keys(onlyOf host: ExposedHost) -> [ObjectKey] {
    let copies = ExposedHost.all(among: Array(objects.values)).filter { $0.host == host.host && $0.gateway != host.gateway }
    let shared = copies.filter { !$0.isClosed }.flatMap(\.keys)
    return host.keys.filter { own($0) != nil && !shared.contains($0) }
  }

  /// Drops the ServiceEntries of `expose` that no route leads to any more.
  mutating func dropUnusedEntries() {
    let entries = objects.values.filter { entry in
      Exposure.hasWritten(entry)
        && entry.serviceHosts(domain: "").contains { $0.hasSuffix(Exposure.entryDomain(of: namespace)) }
    }
    if entries.isEmpty { return }
    let backends = objects.values.flatMap { ExposedRoute.rules(of: $0.tree) }.flatMap(ExposedRoute.backends)
    let used = Set(backends.compactMap { DocumentTree($0["host"] ?? $0["name"]).text })
    drop(entries.filter { used.isDisjoint(with: $0.serviceHosts(domain: "")) }.map(\.key).sorted())
  }

  // MARK: The dry run

  /// Refuses the change if it removes an access control unintentionally. Otherwise reports who gains access.
  ///
  /// - Parameter teams: the teams' namespaces. The loss of a team's access control never blocks the administrator's change.
  public mutating func judge(by comparison: GatewayComparison, teams: Set<String>) {
    if !comparison.isComplete {
      refusals.append("these host names have too many routes and policies to tell who would gain access")
    }
    for gain in comparison.gains {
      // Nil if the gain is at none of the Gateways that this run is about.
      let givenOptions = gain.gateways.compactMap { options[$0] }.first
      // A host that is split off from a wildcard need not keep the wildcard's settings, except access controls.
      let losses = gain.losses.filter { $0.keepsClientsOut || givenOptions != nil }
      let unasked = losses.filter { loss in
        if loss.kind == .removal(header: "authorization"), givenOptions?.removed.contains(.passwords) == true { return false }
        // A login that the user requests for a new host may replace the login of the wildcard that covered it.
        if loss.kind == .login, givenOptions == nil, gain.login.map(asked.contains) == true { return false }
        return !asked.contains(loss.owner) && !teams.contains(loss.namespace)
      }
      if !unasked.isEmpty {
        let words = unasked.map(\.words).joined(separator: " and ")
        let name = Exposure.name(of: gain.host)
        refusals.append(
          "\(gain.audience) would reach \(gain.pages) without \(words); "
            + "first make that hold for the HTTPRoute or Gateway \(name) of the Gateway API, or remove it")
      } else if losses.contains(where: { $0.keepsClientsOut }) {
        remarks.append("this opens \(gain.pages) to \(gain.audience)")
      }
    }
    let changed = Set((dropped + written.map(\.key)).map(\.description))
    for route in comparison.withdrawnRoutes where !changed.contains(route) {
      if isAttachedToHost(route) {
        refusals.append("\(route) would no longer be served; delete or move it first")
      } else {
        let name = objects.keys.contains { $0.description == route } ? route : "the route of an Ingress or a patch"
        remarks.append("\(name) is no longer served, because its host name gets a listener of its own")
      }
    }
    for (route, url) in comparison.closedPages.sorted(by: <) where !changed.contains(route) && !isAttachedToHost(route) {
      refusals.append(
        "\(url) would no longer be served, because expose takes over the whole host name; expose it without --path first")
    }
    for host in hosts { judgeHolders(comparison.holders.filter { $0.host == host }) }
    refusals = refusals.removingRepeats()
    remarks = (remarks + comparison.unguardedNames).removingRepeats()
  }

  /// Whether a route, given by its key's description, is bound to the Gateway of one of this run's hosts.
  private func isAttachedToHost(_ route: String) -> Bool {
    guard let object = objects.first(where: { $0.key.description == route })?.value else { return false }
    let parents = GatewayAPI.Topology.route(StoredObject(object, created: 0))?.common.parents ?? []
    var names = parents.map { "\($0.namespace ?? object.key.namespace)/\($0.name)" }
    if case .virtualService(let service) = object.spec {
      names = GatewayName.resolve(service.gateways, namespace: object.key.namespace)
    }
    return names.contains { options[$0] != nil }
  }

  /// Reports if another Gateway gets a host's requests after the change. `holders` are all of the same host.
  private mutating func judgeHolders(_ holders: [GatewayComparison.Holder]) {
    guard let host = holders.first?.host else { return }
    let name = Exposure.name(of: host)
    let ownGateway = "\(namespace)/\(name)"
    guard written.contains(where: { $0.key.kind == .httpRoute && $0.key.name == name }) else { return }
    let gateway = ObjectKey(kind: .kubernetesGateway, namespace: namespace, name: name)
    let isServedByOwnGateway: Bool = holders.contains { $0.after == ownGateway }
    if isServedByOwnGateway {
      let hasHTTPListener: Bool = (objects[gateway].map(HostListener.all) ?? []).contains { $0.protocol == "HTTP" }
      guard hasHTTPListener else { return }
      let servesOwnHTTPRoute: Bool = holders.contains { !$0.isSecure && $0.after.map(isAttachedToHost) == true }
      if !servesOwnHTTPRoute {
        remarks.append(
          "http://\(host) does not redirect to HTTPS, because another Gateway has that name or port; see: mesh-node analyze")
      }
      return
    }
    if let rival = holders.first(where: { $0.isSecure && $0.after != nil && !$0.fallsToWildcard })?.after {
      remarks.append("the Gateway \(rival) has \(host), too, and keeps it until that Gateway is removed")
    }
  }
}
