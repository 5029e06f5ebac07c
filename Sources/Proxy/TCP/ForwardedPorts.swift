import HTTPCodec
import Networking
import Primitives
import Traffic

// A port that `run --forward` has opened is called by its address. Programs that heed `http_proxy` ask the mesh for that address, like
// for any other: they mean what stands behind the port.
extension Worker {
  /// The destination of a forwarded port of this node.
  func forwardTarget(at address: IPAddress, port: UInt16) -> DownstreamConnectionInfo.Destination? {
    for open in ports.values where open.address.port == port {
      guard case .forward(_, let host, let number) = open.listener.kind, let own = open.address.ip,
        own == address || own.isUnspecified
      else { continue }
      return DownstreamConnectionInfo.Destination(host: Array(host.utf8), port: number)
    }
    return nil
  }
}

extension Exchange {
  /// Where no rule is for the request: whether it is for a forwarded port, and then has the plan of what stands behind that.
  func goesBehindForwardedPort() -> Bool {
    // Most strangers are asked for by name.
    guard !isGateway, let table = routeTable, !head.host.isEmpty, case let first = head.headers.bytes[head.host.lowerBound],
      ASCII.isDigit(first) || first == UInt8(ascii: "["),
      let address = IPAddress(AddressForm.unbracketed(head.headers.text(head.host))),
      let target = worker.forwardTarget(at: address.unmapped, port: head.port ?? 80)
    else { return false }
    var context = RequestContext(port: target.port)
    context.host = target.host
    routing.plan = Router.route(head, context, in: table, draws: &worker.draws, facts: &routing.facts)
    return true
  }
}
