import MeshObjects
import Primitives
import SnapshotModel

/// Decides which clients use one route table although their namespaces differ.
///
/// A route table for each namespace would take memory in proportion to namespaces × services. But most namespaces see the same
/// routes, and differ only in how short host names resolve, which `HomeNamespace` handles. These namespaces share the table of
/// `anyNamespace`. A namespace gets its own table only if the configuration treats it specially, for example by naming it in an
/// `exportTo`.
struct TableSharing {
  /// The namespace of a shared table's client. If an object singles out this one, no table is shared.
  static let anyNamespace: String = ""

  private let sources: RouteSources
  private let catalog: ServiceCatalog
  private let destinationRules: DestinationRuleIndex
  /// The namespaces of the Gateway API's routes for services.
  private let withMeshRoutes: Set<String>

  init(_ sources: RouteSources, _ pool: ClusterPool) {
    self.sources = sources
    catalog = pool.catalog
    destinationRules = pool.destinationRules
    withMeshRoutes = sources.gatewayAPI?.namespacesOfMeshRoutes ?? []
  }

  /// Returns the scope for which this client's table is compiled.
  func scope(of client: ClientScope) -> ClientScope {
    let isOrdinary = !isSingledOut(client.namespace) && !isSingledOut(Self.anyNamespace)
    guard isOrdinary, !client.isGateway, sources.sidecars.scope(of: client) == nil else { return client }
    var shared = client
    shared.namespace = Self.anyNamespace
    return shared
  }

  private func isSingledOut(_ namespace: String) -> Bool {
    sources.settings.teams.contains(namespace)
      || catalog.singledOut.contains(namespace)
      || sources.virtualServices.singledOut.contains(namespace)
      || destinationRules.singledOut.contains(namespace)
      || withMeshRoutes.contains(namespace)
  }
}

extension ServiceCatalog.Entry {
  /// The namespaces whose clients may see this service otherwise than the rest of the mesh does.
  var singledOut: [String] {
    var namespaces = exportTo.namedNamespaces
    // A client's own services win the names and addresses that several claim. Only written ones can be claimed twice.
    let writtenAddresses = service.allocatesAddress ? [] : service.addresses.compactMap { AddressForm.parse($0) }
    if origin == .serviceEntry || !writtenAddresses.isEmpty { namespaces.append(service.namespace) }
    if origin == .serviceEntry { namespaces += service.host.secondLabel }
    // `HomeNamespace` completes only short names of one label.
    if service.name.utf8.contains(ASCII.dot) { namespaces.append(service.namespace) }
    // A service of any namespace may be allocated the same address.
    let isInVirtualRange = writtenAddresses.contains { address in AddressBlock.virtual.contains { $0.contains(address) } }
    if isInVirtualRange { namespaces.append(TableSharing.anyNamespace) }
    return namespaces
  }
}

extension VirtualServiceIndex.Entry {
  /// The namespaces whose clients may get other routes from this object than the rest of the mesh does.
  var singledOut: [String] { isForMesh ? exportTo.namedNamespaces + sourceNamespaces : [] }
}

extension GatewayAPI.Topology {
  fileprivate var namespacesOfMeshRoutes: Set<String> {
    Set(meshAttachments.values.joined().map { routes[$0.route].key.namespace })
  }
}

extension Set<String> {
  /// The namespaces of an `exportTo`, without its wildcard.
  var namedNamespaces: [String] { filter { $0 != "*" } }
}

extension String {
  /// The label that would be the namespace if this host were a service's, as `shop` in `cart.shop.svc`.
  fileprivate var secondLabel: [String] { split(separator: ".", maxSplits: 2).dropFirst().prefix(1).map(String.init) }
}
