import HTTPCodec
import Networking
import Primitives
import SnapshotModel
import Traffic

/// A plaintext outbound request that matches no virtual host. It is routed to the ServiceEntry that would match a TCP connection
/// to the same destination.
struct EntryRequest {
  private let exchange: Exchange
  let table: TCPRouteTable
  let request: TCPRequest

  /// Returns nil if no ServiceEntry can match the request.
  init?(_ exchange: Exchange) {
    let context = exchange.routeContext
    guard !exchange.isGateway, !context.isHTTPS, let index = exchange.tableIndex, exchange.snapshot.tcp.indices.contains(index),
      exchange.snapshot.tcp[index].port(context.port)?.hasEntries == true
    else { return nil }
    self.exchange = exchange
    table = exchange.snapshot.tcp[index]
    let asked = exchange.caller.destination.map { String(decoding: $0.host, as: UTF8.self) }
    let host = asked ?? AddressForm.unbracketed(exchange.head.headers.text(exchange.head.host)[...])
    request =
      IPAddress(host).map { TCPRequest(to: $0, port: context.port) } ?? TCPRequest(host: Array(host.utf8), port: context.port)
  }

  /// The route to the entry; nil if no entry takes the request.
  ///
  /// - Parameter address: the resolved address of the request's host; nil if no lookup was needed.
  func route(at address: IPAddress?) -> (RoutePlan, RouteFacts)? {
    let request = address.map { TCPRequest(to: $0, port: self.request.port) } ?? self.request
    guard let entry = EntryLookup.entry(for: request, in: table), let routes = exchange.routeTable else { return nil }
    if entry.protocol.isHTTP {
      var context = RequestContext(port: request.port)
      context.host = Array(entry.host.utf8)
      var facts = RouteFacts.none
      let plan = Router.route(exchange.head, context, in: routes, random: &exchange.worker.random, facts: &facts)
      return (plan, facts)
    }
    var plan = RoutePlan(route: nil, outcome: .notFound)
    if case .forward(let cluster, _) = TCPRouter.route(request, in: table, fallback: .notFound, random: &exchange.worker.random)
    {
      plan.outcome = .forward(cluster: cluster, destination: 0)
    }
    return (plan, exchange.routing.facts)
  }
}
