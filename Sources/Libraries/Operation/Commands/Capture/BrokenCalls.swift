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
    var peers: [[String]: Set<SocketAddress>] = [:]
    for unit in AttachedUnit.all {
      guard let service = unit.optionsFile.service else { continue }
      let sockets = processes.filter { unit.runs(in: $0.controlGroup) }.flatMap(\.tcp).filter { $0.state == .established }
      peers[[service.namespace, service.name], default: []].formUnion(sockets.map(\.remote))
    }
    byAddress = Set(edges.filter { $0.goesByAddress(peers[[$0.sourceNamespace, $0.source]] ?? [], among: services) })
    let idle = (try? client?.call(AdminAPI.liftObstacles))?.staying ?? []
    let guards = ((try? client?.guards()) ?? []).filter { one in
      !idle.contains {
        $0.namespace == one.namespace && $0.name == one.name && one.kind == ObjectKind.authorizationPolicy.rawValue
      }
    }
    guarded = Set(guards.map(\.namespace))
  }

  /// True for a service that was called and has called nobody.
  func onlyAnswers(_ name: String, in namespace: String) -> Bool {
    edges.contains { $0.called == (namespace, name) } && !edges.contains { $0.caller == (namespace, name) }
  }

  func warnings(of services: [(namespace: String, name: String)], staying: [WorkloadInfo]) -> [String] {
    let byName = edges.filter { !byAddress.contains($0) }
    let toGuarded = edges.filter { !guarded.isDisjoint(with: [$0.destinationNamespace, "istio-system"]) }
    return services.flatMap { service -> [String] in
      let id = "\(service.namespace)/\(service.name)"
      let hasOthers = staying.contains { $0.namespace == service.namespace && $0.service == service.name }
      let callers = byName.filter { $0.called == service && !hasOthers }.map(\.caller)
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

  /// Members of an application cluster call each other individually by address, which a service name cannot replace.
  ///
  /// - Parameter peers: the other ends of the caller's open connections.
  fileprivate func goesByAddress(_ peers: Set<SocketAddress>, among services: [ServiceInfo]) -> Bool {
    let named = services.filter { ($0.namespace, $0.name) == called }
    let virtual = Set(named.compactMap { $0.address.flatMap { IPAddress($0) } })
    // Match by port, since the caller's chosen server may already be detached, and an additional name has its own address.
    let ports = Set(named.flatMap(\.endpoints).compactMap { try? SocketAddress(parsing: $0.address).port })
    let addresses = peers.filter { $0.port.map(ports.contains) == true || $0.ip.map(virtual.contains) == true }.compactMap(\.ip)
    return !addresses.contains(where: \.isVirtual) && (caller == called || !addresses.isEmpty)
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
