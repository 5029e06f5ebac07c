import HTTPCodec
import Networking
import Primitives
import SnapshotModel
import Traffic

/// A workload's plain request that no virtual host claims. It goes to the ServiceEntry that would take a connection to its destination.
struct EntryRequest {
  let exchange: Exchange

  /// False when no entry can be meant; otherwise the request goes on, at once or when its host is resolved.
  func follow() -> Bool {
    let context = exchange.routeContext
    guard !exchange.isGateway, !context.isHTTPS, let index = exchange.tableIndex, exchange.snapshot.tcp.indices.contains(index),
      exchange.snapshot.tcp[index].port(context.port)?.hasEntries == true
    else { return false }
    let table = exchange.snapshot.tcp[index]
    let asked = exchange.caller.destination.map { String(decoding: $0.host, as: UTF8.self) }
    let host = asked ?? AddressForm.unbracketed(exchange.head.headers.text(exchange.head.host)[...])
    let request =
      IPAddress(host).map { TCPRequest(to: $0, port: context.port) } ?? TCPRequest(host: Array(host.utf8), port: context.port)
    guard EntryLookup.needsAddresses(request, in: table) else {
      guard route(request, in: table) else { return false }
      exchange.follow(isFinal: true)
      return true
    }
    let serial = exchange.serial
    EntryResolver(worker: exchange.worker, table: table).resolve(request) { address in
      // The client may have gone, or another request have begun, while the name was looked up.
      guard exchange.serial == serial, exchange.phase == .deciding else { return }
      if let address, route(TCPRequest(to: address, port: request.port), in: table) { exchange.routing.address = address }
      exchange.follow(isFinal: true)
    } resumed: {
      exchange.client?.flush()
    }
    return true
  }

  private func route(_ request: TCPRequest, in table: TCPRouteTable) -> Bool {
    guard let entry = EntryLookup.entry(for: request, in: table), let routes = exchange.routeTable else { return false }
    if entry.protocol.isHTTP {
      var context = RequestContext(port: request.port)
      context.host = Array(entry.host.utf8)
      var facts = RouteFacts.none
      exchange.routing.plan = Router.route(exchange.head, context, in: routes, random: &exchange.worker.random, facts: &facts)
      exchange.routing.facts = facts
    } else if case .forward(let cluster, _) = TCPRouter.route(
      request, in: table, fallback: .notFound, random: &exchange.worker.random)
    {
      exchange.routing.plan = RoutePlan(route: nil, outcome: .forward(cluster: cluster, destination: 0))
    } else {
      exchange.routing.plan = RoutePlan(route: nil, outcome: .notFound)
    }
    return true
  }
}
