import HTTPCodec
import SnapshotModel
import Traffic

/// A filter that is compiled into the proxy and transforms one request and its response. The route selects the filter.
///
/// Built-in filters are closest to the client, so plug-ins, retries, mirrors and upstreams all see the decoded messages. A
/// built-in filter runs synchronously and never pauses a stream. If the filter changes the length of a body, it must remove the
/// old length from the head, with `forgetLength` or `reframe`.
protocol BuiltinFilter: AnyObject {
  /// Changes the next part of the request's body. The last part may be empty.
  func decode(_ body: inout [UInt8], isLast: Bool) throws(MessageError)
  /// Changes the head of the response, which may be a local reply.
  func encode(_ head: inout ResponseHead)
  /// Changes the next part of the response's body.
  func encode(_ body: inout [UInt8])
  /// Returns the bytes that end the response's body.
  func endResponse(trailers: inout HeaderBlock?) -> [UInt8]
}

extension BuiltinFilter {
  func decode(_ body: inout [UInt8], isLast: Bool) throws(MessageError) {}
  func encode(_ head: inout ResponseHead) {}
  func encode(_ body: inout [UInt8]) {}
  func endResponse(trailers: inout HeaderBlock?) -> [UInt8] { [] }
}

/// The configuration by which a filter is selected. Each part is looked up only when a filter asks for it.
struct SelectedRoute {
  private let exchange: Exchange

  init(of exchange: Exchange) { self.exchange = exchange }

  /// A setting of the gateway's listener; nil outside a gateway. The closure avoids a copy of the listener, which would retain its members.
  @inline(__always) func listener<Value>(_ setting: (borrowing GatewayListener) -> Value) -> Value? {
    guard exchange.isGateway, let index = exchange.caller.gateway(in: exchange.state) else { return nil }
    return setting(exchange.snapshot.gateways[index])
  }

  /// An EnvoyFilter has inserted `grpc_web` on the request's way.
  var insertsGRPCWeb: Bool {
    guard let additions = exchange.original.additions else { return false }
    return additions.clientRoute?.translatesGRPCWeb == true || additions.workloadRoute?.translatesGRPCWeb == true
  }

  /// The protocol that the destination's port declares.
  var portProtocol: PortProtocol {
    if let inbound = exchange.peers.inbound { return inbound.protocol }
    guard case .forward(let cluster, _) = exchange.routing.plan.outcome else { return .auto }
    return exchange.snapshot.clusters[cluster].protocol
  }
}
