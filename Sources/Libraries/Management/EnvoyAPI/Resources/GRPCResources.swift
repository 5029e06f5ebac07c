import Networking
import SnapshotModel

/// The resources of a workload that uses gRPC without a proxy. gRPC asks for each by name.
final class GRPCResources: ResourceSource {
  private let workload: LocalWorkload
  private let isServer: Bool
  private let shared: SharedResources
  private let translation: Translation
  private var made: [ResourceType: [String: Resource]] = [:]

  init(_ workload: LocalWorkload, isServer: Bool, _ shared: SharedResources) {
    self.workload = workload
    self.isServer = isServer
    self.shared = shared
    translation = Translation(shared.snapshot)
    translation.noteFilters(of: workload)
  }

  var revision: UInt64 { shared.snapshot.revision }
  var limitations: Set<String> { translation.limitations }

  func all(_ type: ResourceType) -> [Resource] { [] }

  func resource(_ type: ResourceType, named name: String) -> Resource? {
    if let known = made[type]?[name] { return known }
    guard made[type, default: [:]].count < XDSLimits.namesMax, let new = make(type, name) else { return nil }
    made[type, default: [:]][name] = new
    return new
  }

  private func make(_ type: ResourceType, _ name: String) -> Resource? {
    switch type {
    case .secret: return nil
    case .cluster where name == GRPCRoutes.emptyCluster: return Resource(name, V3.Cluster(discovered: name))
    case .cluster: return cluster(name)?.cluster
    case .endpoints: return cluster(name)?.endpoints
    case .listener: return name.hasPrefix(Bootstrap.serverListenerPrefix) ? serverListener(name) : Self.clientListener(name)
    case .routes:
      let table = shared.snapshot.outbound[workload.outbound]
      return Resource(name, GRPCRoutes(translation: translation, target: name).configuration(in: table))
    }
  }

  /// Looks up `CLUSTER` or `CLUSTER#LAYER` among the clusters that the workload's routes lead to.
  private func cluster(_ name: String) -> SharedResources.ClusterResources? {
    let base = name.prefix { $0 != ClusterReference.layerSeparator }
    guard let index = shared.destinations(ofTable: workload.outbound)[String(base)] else { return nil }
    let layer = Int(UInt16(name.dropFirst(base.count + 1)) ?? 0)
    let reference = ClusterReference(index: index, form: .proxyless(layer: layer))
    guard reference.name(in: shared.snapshot) == name else { return nil }
    let resources = shared.resources(of: reference)
    if let limitation = resources.limitation { translation.note(limitation) }
    return resources
  }

  private static func clientListener(_ target: String) -> Resource {
    var manager = V3.HttpConnectionManager()
    manager.rds.configSource = .aggregated
    manager.rds.routeConfigName = target
    manager.httpFilters = [.faults, .router()]
    var listener = V3.Listener()
    listener.name = target
    listener.apiListener.apiListener = manager.packed
    return Resource(target, listener)
  }

  private func serverListener(_ name: String) -> Resource? {
    let place = String(name.dropFirst(Bootstrap.serverListenerPrefix.count))
    guard isServer, let address = try? SocketAddress(parsing: place), let ip = address.ip, let port = address.port,
      let position = workload.ports.firstIndex(where: { $0.port == port && $0.protocol == .grpc })
    else {
      translation.note(
        "the xDS server on \(place) stays closed: it needs --xds grpc-server, and that port with the protocol grpc")
      return nil
    }
    let bound = V3.Address("\(ip)", port: port)
    let policies = PolicyFilters(port: position, of: workload, at: .grpcServer, translation).grpc
    let closed = Resource(name, Self.listener(name, on: bound, policies: PolicyFilters.denyingAll))
    return Resource(name, Self.listener(name, on: bound, policies: policies), onRejection: .replace(closed))
  }

  private static func listener(_ name: String, on address: V3.Address, policies: [V3.HttpFilter]) -> V3.Listener {
    var route = V3.Route()
    route.match = .everything
    route.nonForwardingAction = .init()
    var manager = V3.HttpConnectionManager()
    manager.routeConfig = V3.RouteConfiguration("inbound", routes: [route])
    manager.httpFilters = policies + [.router()]
    var tls = V3.DownstreamTlsContext()
    tls.commonTlsContext = GRPCCluster.workloadTLS
    tls.requireClientCertificate = true
    var chain = V3.FilterChain()
    chain.filters = [V3.Filter(http: manager)]
    chain.transportSocket = V3.TransportSocket(tls: tls.packed)
    var listener = V3.Listener()
    listener.name = name
    listener.address = address
    listener.filterChains = [chain]
    return listener
  }
}
