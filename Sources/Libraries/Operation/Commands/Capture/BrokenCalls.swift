import AdminProtocol
import Capture
import MeshObjects
import Networking
import Primitives

/// The calls of the last minutes that depend on workloads which are about to be detached.
struct BrokenCalls {
  private typealias Service = (namespace: String, name: String)

  private let edges: [EdgeTraffic]
  /// The service graph edges whose long-lived connections from this host's units all go by address, not service name.
  private let byAddress: Set<EdgeTraffic>
  /// The namespaces in which a caller needs an identity.
  private let guarded: Set<String>

  /// Without a running node, no calls are known.
  init(client: AdminClient?) {
    edges = ((try? client?.call(AdminAPI.traffic))?.edges ?? []).filter(\.mutualTLS)
    let services = edges.isEmpty ? [] : (try? client?.call(AdminAPI.services)) ?? []
    let processes = edges.isEmpty ? [] : ProcessSockets.all
    let peers = Self.peersByService(of: processes)
    byAddress = Set(edges.filter { $0.goesByAddress(peers[[$0.sourceNamespace, $0.source]] ?? [], among: services) })
    guarded = Self.namespacesNeedingIdentity(client)
  }

  /// The remote ends of the attached units' open TCP connections, keyed by `[namespace, name]` of each unit's service.
  private static func peersByService(of processes: [ProcessSockets]) -> [[String]: Set<SocketAddress>] {
    var peers: [[String]: Set<SocketAddress>] = [:]
    for unit in AttachedUnit.all {
      guard let service = unit.optionsFile.service else { continue }
      let sockets = processes.filter { unit.runs(in: $0.controlGroup) }.flatMap(\.tcp).filter { $0.state == .established }
      peers[[service.namespace, service.name], default: []].formUnion(sockets.map(\.remote))
    }
    return peers
  }

  /// The namespaces with STRICT mutual TLS, or with an AuthorizationPolicy that is not only for gateways.
  private static func namespacesNeedingIdentity(_ client: AdminClient?) -> Set<String> {
    let gatewayPolicies = (try? client?.call(AdminAPI.liftObstacles))?.staying ?? []
    let guards = ((try? client?.guards()) ?? []).filter { object in
      guard object.kind == ObjectKind.authorizationPolicy.rawValue else { return true }
      return !gatewayPolicies.contains { $0.namespace == object.namespace && $0.name == object.name }
    }
    return Set(guards.map(\.namespace))
  }

  /// True for a service that was called and has called nobody.
  func onlyAnswers(_ name: String, in namespace: String) -> Bool {
    edges.contains { $0.called == (namespace, name) } && !edges.contains { $0.caller == (namespace, name) }
  }

  /// Says for each service to be detached who can no longer call it, and which of its own calls will fail.
  ///
  /// - Parameter staying: the workloads that remain in the mesh.
  func warnings(of services: [(namespace: String, name: String)], staying: [WorkloadInfo]) -> [String] {
    let byName = edges.filter { !byAddress.contains($0) }
    let isWholeMeshGuarded: Bool = guarded.contains("istio-system")
    let toGuarded = edges.filter { isWholeMeshGuarded || guarded.contains($0.destinationNamespace) }
    return services.flatMap { service -> [String] in
      let id = "\(service.namespace)/\(service.name)"
      let keepsWorkloads = staying.contains { $0.namespace == service.namespace && $0.service == service.name }
      let callers = byName.filter { $0.called == service && !keepsWorkloads }.map(\.caller)
      let needingIdentity = toGuarded.filter { $0.caller == service }.map(\.called)
      let needingNames = byName.filter { $0.caller == service && !toGuarded.contains($0) }.map(\.called)
      return [
        Self.warning("\(id) will have no workload left, so calls to its name in the mesh fail; its callers are", callers),
        Self.warning("\(id) loses the mesh's names; it has called", needingNames),
        Self.warning("\(id) loses the mesh's names, and the identity that policies ask for; it has called", needingIdentity),
      ].compactMap(\.self)
    }
  }

  private static func warning(_ start: String, _ services: [Service]) -> String? {
    let names = Set(services.map { "\($0.namespace)/\($0.name)" }).sorted()
    return names.isEmpty ? nil : "\(start) \(names.joined(separator: ", "))"
  }
}

extension EdgeTraffic {
  fileprivate var caller: (namespace: String, name: String) { (sourceNamespace, source) }
  fileprivate var called: (namespace: String, name: String) { (destinationNamespace, destination) }

  /// Whether the caller reaches the called service only by its workloads' own addresses, and so does not need the mesh's names.
  /// Members of an application cluster call each other that way.
  ///
  /// - Parameter peers: the other ends of the caller's open connections.
  fileprivate func goesByAddress(_ peers: Set<SocketAddress>, among services: [ServiceInfo]) -> Bool {
    let named = services.filter { ($0.namespace, $0.name) == called }
    let virtual = Set(named.compactMap { $0.address.flatMap { IPAddress($0) } })
    // Match by port, since the caller's chosen server may already be detached, and an additional name has its own address.
    let ports = Set(named.flatMap(\.endpoints).compactMap { try? SocketAddress(parsing: $0.address).port })
    let connectionsToService = peers.filter { peer in
      if let port = peer.port, ports.contains(port) { return true }
      guard let ip = peer.ip else { return false }
      return virtual.contains(ip)
    }
    let addresses: [IPAddress] = connectionsToService.compactMap(\.ip)
    if addresses.contains(where: \.isVirtual) { return false }
    // Without an open connection to judge by, only a service's calls to itself are taken to go by address.
    return !addresses.isEmpty || caller == called
  }
}

extension AdminClient {
  /// The AuthorizationPolicies, and the PeerAuthentications that are STRICT.
  func guards() throws -> [StoredObjectInfo] {
    try objects("kind=PeerAuthentication,AuthorizationPolicy").filter {
      $0.kind != "PeerAuthentication" || $0.json.contains("STRICT")
    }
  }
}
