import Primitives
import SnapshotModel

/// A limit of the cluster or of a node that objects use up, and of which each team's namespace has a share.
package enum SharedLimit: Sendable, CaseIterable {
  case entryNames, resolvedNames, ports, logins, keySets, plugins, accessLogs
  case exports, certificates, addresses

  /// A team's share before it is multiplied by the `TeamQuota` factor.
  var share: Int {
    switch self {
    // Each host name may use a virtual address, or one of the 4,096 entries in a node's DNS resolver.
    case .entryNames, .resolvedNames: 200
    // Each port uses a file descriptor on every worker thread of the gateway's node.
    case .ports: 256
    // A tenth of the logins that a worker counts separately. Each has a cookie key and a logout list on every gateway.
    case .logins: 100
    // A node fetches eight JWKS at a time, and a slow one can delay the others for seconds.
    case .keySets: 64
    // Each plug-in needs one VM per workload and worker thread.
    case .plugins: 64
    // A node keeps at most 1,024 access logs open.
    case .accessLogs: 32
    // A tenth of a site's 500 exports, a tenth of the cluster's 1,000 certificates, and an eighth of its 64 VIPs.
    case .exports: 50
    case .certificates: 100
    case .addresses: 8
    }
  }

  /// Whether a team may exceed its share while there is spare capacity. If false, the excess is rejected.
  var lendsRoom: Bool {
    switch self {
    case .exports, .certificates, .addresses: true
    case .entryNames, .resolvedNames, .ports, .logins, .keySets, .plugins, .accessLogs: false
    }
  }

  var subject: String {
    switch self {
    case .entryNames: "hosts and endpoints of ServiceEntries"
    case .resolvedNames: "DNS names in Services, WorkloadEntries and EndpointSlices"
    case .ports: "ports of Gateways"
    case .logins: "SecurityPolicies"
    case .keySets: "key sets to fetch"
    case .plugins: "plug-ins and scripts"
    case .accessLogs: "files of access logs"
    case .exports: "exported services"
    case .certificates: "certificates"
    case .addresses: "addresses of Gateways"
    }
  }

  /// How much of this limit the objects use.
  func usage(of objects: [MeshObject]) -> Int {
    Set(objects.lazy.filter { $0.key.kind.traits.uses.contains(self) }.flatMap(items)).count
  }

  /// The items of an object that count towards this limit. Duplicates count once.
  private func items(of object: MeshObject) -> [String] {
    func numbered(_ count: Int) -> [String] { (0..<count).map { "\(object.key) \($0)" } }
    func names(_ addresses: [String]) -> [String] { addresses.filter { NameForm.isHost($0) && !AddressForm.isAddress($0) } }
    switch (self, object.spec) {
    case (.entryNames, .serviceEntry(let entry)): return numbered(entry.hosts.count + entry.endpoints.count)
    case (.resolvedNames, .service(let service)): return names([service.externalName ?? ""])
    case (.resolvedNames, .workloadEntry(let entry)): return names([entry.address.lowercased()])
    case (.resolvedNames, .endpoints(let written)):
      return names(written.groups.flatMap(\.addresses).map { $0.address.lowercased() })
    case (.ports, .gateway(let gateway)): return gateway.servers.map { "\($0.port)" }
    case (.ports, _): return object.spec.listeners.map { "\($0.port)" }
    case (.logins, _), (.exports, _): return numbered(1)
    case (.keySets, .requestAuthentication(let policy)):
      return policy.rules.filter { $0.jwks == nil }.compactMap { $0.jwksURI ?? $0.issuer }
    case (.plugins, _): return numbered(object.extensionFilters.count)
    case (.accessLogs, .envoyFilter(let filter)):
      return filter.patches.flatMap { $0.effects[ListenerPatch.self]?.settings ?? [] }.compactMap { setting -> String? in
        guard case .accessLog(let log, _) = setting, case .file(let path) = log.output else { return nil }
        return path
      }
    case (.certificates, _): return object.askedCertificates.map(\.secretName)
    case (.addresses, .kubernetesGateway(let gateway)): return gateway.askedAddresses
    default: return []
    }
  }

  /// Orders claims for allocation: in the given order, except that claims beyond their team's share come last.
  ///
  /// - Parameters:
  ///   - claims: oldest first.
  ///   - owner: returns a claim's namespace, and how much of this limit the claim uses.
  ///   - objects: looks up the Namespace objects, whose annotation may raise a team's share.
  package func inTurn<Claim>(
    _ claims: [Claim], teams: Set<String>, among objects: (ObjectKey) -> MeshObject?,
    owner: (Claim) -> (namespace: String, places: Int)
  ) -> [Claim] {
    var room: [String: Int] = [:]
    var withinShare: [Claim] = []
    var beyondShare: [Claim] = []
    for claim in claims {
      let (namespace, places) = owner(claim)
      guard teams.contains(namespace) else {
        withinShare.append(claim)
        continue
      }
      let left: Int =
        room[namespace] ?? TeamQuota(of: objects(ObjectKey(kind: .namespace, namespace: "", name: namespace))).share(of: self)
      room[namespace] = places <= left ? left - places : left
      if places <= left { withinShare.append(claim) } else { beyondShare.append(claim) }
    }
    return withinShare + beyondShare
  }
}
