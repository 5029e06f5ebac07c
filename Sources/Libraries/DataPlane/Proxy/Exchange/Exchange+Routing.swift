import HTTPCodec
import Networking
import Primitives
import SnapshotModel
import Traffic

// The route of a request, and the policies and filters that it selects.
extension Exchange {
  /// The route of the plan, when one matched.
  var route: Route? {
    guard let reference = routing.plan.route, let table = routeTable else { return nil }
    return table[reference]
  }

  var routeTable: RouteTable? {
    if isGateway { return caller.gateway(in: state).map { snapshot.gateways[$0].table } }
    guard let index = tableIndex else { return nil }
    return snapshot.outbound.indices.contains(index) ? snapshot.outbound[index] : nil
  }

  /// The index of the route table: that of the Sidecar listener on which the request arrived (`isOwn`), if it has one, or else
  /// the calling workload's.
  @inline(__always) var tableIndex: Int? {
    guard let sourceLocal = peers.sourceLocal else { return nil }
    return (caller.port.isOwn ? ownListener?.table : nil) ?? snapshot.localWorkloads[sourceLocal].outbound
  }

  /// The Sidecar listener on which the request arrived, as defined in the request's serving state.
  var ownListener: WorkloadListener? {
    guard caller.port.isOwn, case .sidecar(_, let bind, let port) = caller.port.listener.kind,
      let sourceLocal = peers.sourceLocal,
      snapshot.localWorkloads.indices.contains(sourceLocal)
    else { return nil }
    return snapshot.localWorkloads[sourceLocal].listeners.first { $0.bind == bind && $0.port == port }
  }

  /// The context that a workload's connection gives to its request.
  var routeContext: RequestContext {
    let isHTTPS = head.form == .absolute && head.isHTTPS
    var context = RequestContext(port: head.port ?? (isHTTPS ? 443 : 80), isHTTPS: isHTTPS)
    if let destination = caller.destination {
      context.port = destination.port
      if !caller.routesByAuthority { context.host = destination.host }
    } else if caller.port.isOwn, case .http = ownListener?.role, let port = ownListener?.port {
      context.port = port
    }
    return context
  }

  /// Whether the client used HTTPS. At a gateway, that includes TLS that a trusted proxy has terminated.
  var isHTTPS: Bool { isGateway ? head.isHTTPS : caller.isTLS }

  /// The policies of the Gateway whose route the request takes.
  func policies(atGateway index: Int) -> InboundPolicies? { policies(at: index, on: routing.plan.route) }

  /// The policies of the Gateway that owns `route`. If `route` is nil, the route that matches the request now is used.
  func policies(at gateway: Int, on route: RouteReference?) -> InboundPolicies? {
    guard let all = state.gatewayPolicies[gateway] else { return nil }
    return all.areForAll ? all : all.policies(for: head, on: route, at: snapshot.gateways[gateway], isHTTPS: head.isHTTPS)
  }

  /// The caller's or gateway's filters, excluding those that patches insert.
  var clientFilters: SelectedFilters {
    guard let local = peers.sourceLocal else { return SelectedFilters() }
    guard isGateway, let index = caller.gateway(in: state) else {
      return SelectedFilters(from: local, port: routeContext.port, passing: [], in: state)
    }
    // A request passes the Gateways of its listener. If there are several, only those that its route belongs to count.
    // Read only this property: copying the whole listener would retain each of its members.
    var passedGateways = snapshot.gateways[index].gateways
    if passedGateways.count > 1 {
      passedGateways = snapshot.gateways[index].gateways(
        ofGuardian: routing.plan.route.flatMap { snapshot.gateways[index].guardian(of: $0) })
    }
    return SelectedFilters(from: local, port: snapshot.gateways[index].port, passing: passedGateways, in: state)
  }

  var routeRetry: RetryPolicy? {
    guard let patches = original.additions?.clientRoute else { return route?.retry }
    return patches.route.retry(over: route?.retry)
  }

  var chosenDestination: WeightedDestination? {
    guard case .forward(_, let index) = routing.plan.outcome, case .forward(let destinations)? = route?.action,
      destinations.indices.contains(index)
    else { return nil }
    return destinations[index]
  }

  /// The authority of an HTTP/1.0 request without `Host`: the address that its client has called (RFC 9112 3.3). Nil at an
  /// outbound port, whose address names no destination.
  var impliedAuthority: [UInt8]? {
    if let called = caller.destination {
      return Self.authority(String(decoding: called.host, as: UTF8.self), called.port)
    }
    guard let port = peers.inbound?.port ?? (isGateway ? caller.localAddress.port : nil) else { return nil }
    let serverName = isGateway ? caller.tls?.serverName : nil
    return Self.authority(serverName ?? caller.localAddress.ip?.unmapped.description ?? "localhost", port)
  }

  private static func authority(_ host: String, _ port: UInt16) -> [UInt8] {
    let name = AddressForm.unbracketed(host)
    return (name.contains(":") ? "[\(name)]:\(port)" : "\(name):\(port)").utf8.map(ASCII.lowercased)
  }
}

extension RequestHead {
  /// The scheme is `http` or `https`, so its length tells them apart.
  @inline(__always) var isHTTPS: Bool { scheme.count == 5 }
}
