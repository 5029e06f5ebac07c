import HTTPCodec
import Primitives
import SnapshotModel

/// Finds the ServiceEntry for a request to the explicit HTTP proxy, which a captured client would reach by address.
public enum EntryLookup {
  /// Whether an unknown host must be resolved to compare it with ServiceEntry `addresses`. A captured client resolves names
  /// itself, but a client of the explicit proxy does not.
  public static func needsAddresses(_ request: TCPRequest, in table: TCPRouteTable, domain: String) -> Bool {
    guard table.isRegistryOnly, request.address.isEmpty, !request.host.isEmpty, let port = table.port(request.port),
      port.recognizesAddresses, !UnexportedService.isInZone(request.host),
      !MeshNames.isOfService(String(decoding: request.host, as: UTF8.self), domain: domain)
    else { return false }
    return port.service(host: request.host, address: []) == nil
      && !port.serverNames.contains { $0.pattern.admits(request.host) }
  }

  /// Whether an entry has the request's address among its `addresses`.
  public static func isListed(_ request: TCPRequest, in table: TCPRouteTable) -> Bool {
    guard let port = table.port(request.port), let index = port.service(host: request.host, address: request.address)
    else { return false }
    return port.services[index].recognition == .address
  }

  /// For a plaintext request that matches no virtual host, the ServiceEntry that matches its destination as TCP.
  public static func entry(for request: TCPRequest, in table: TCPRouteTable) -> TCPService? {
    guard let port = table.port(request.port),
      let index = port.service(host: request.host, address: request.address) ?? (request.address.isEmpty ? nil : port.catchAll)
    else { return nil }
    return port.services[index].recognition == nil ? nil : port.services[index]
  }
}

extension Explanation {
  /// Explains a workload's plain request to `destination`, by the tables at `index`.
  ///
  /// - Parameter host: chooses the virtual host instead of the request's authority.
  public init(
    _ request: RequestHead, to destination: TCPRequest, routedAs host: [UInt8]? = nil, byTables index: Int,
    _ snapshot: MeshSnapshot
  ) {
    var context = RequestContext(port: destination.port)
    context.host = host
    let isClaimed = Router.find(request, context, in: snapshot.outbound[index]) != nil
    let entry = isClaimed ? nil : EntryLookup.entry(for: destination, in: snapshot.tcp[index])
    if let entry, !entry.protocol.isHTTP {
      self.init(destination, in: snapshot.tcp[index], fallback: snapshot.outbound[index].fallback, snapshot)
      return
    }
    if let entry { context.host = Array(entry.host.utf8) }
    let table = snapshot.outbound[index]
    self.init(request, context, in: table, snapshot)
    var facts = RouteFacts.none
    var random = SeededGenerator(seed: 0)
    let plan: RoutePlan = Router.route(request, context, in: table, random: &random, facts: &facts)
    guard plan.outcome.meetsGuardsOfRoute, let route = plan.route else { return }
    if OtherRoutes(of: request, on: route, in: table, isHTTPS: false).haveStricterRoute { refuseAmbiguousPath() }
  }
}
