import HTTPCodec
import Primitives
import SnapshotModel
import Traffic

/// CONNECT-UDP (RFC 9298), by which a gateway forwards a UDP flow to the node of a workload.
///
/// CONNECT-UDP uses separate connections, with TLS server names of their own, for two reasons. Datagrams do not wait behind
/// bulk transfers. And a node without UDP support refuses such a connection, whereas on a shared connection it would pass the
/// request to the application's TCP port.
enum ConnectUDP {
  static let token = "connect-udp"
  static let capsuleProtocol = HeaderName("capsule-protocol").flatMap { HeaderLine($0, Array("?1".utf8)) }

  private static func path(to address: String, port: UInt16) -> String {
    "/.well-known/masque/udp/\(address.replacing(":", with: "%3A"))/\(port)/"
  }

  /// - Parameter source: the key of the gateway workload, for the logs and metrics of the other node.
  static func request(to endpoint: Endpoint, source: [UInt8]?, forwardedFor client: String) -> RequestHead? {
    guard let mesh = endpoint.mesh else { return nil }
    let lines = [
      "GET \(path(to: endpoint.address, port: endpoint.port)) HTTP/1.1", "host: \(mesh.serverName)", "connection: upgrade",
      "upgrade: \(token)", "capsule-protocol: ?1",
    ]
    guard var head = RequestHead.tunnel(lines.joined(separator: "\r\n"), source: source, client: client) else { return nil }
    head.headers.removeHopByHop(keepingUpgrade: true)
    head.setScheme(secure: true)
    return head
  }

  /// Accepts a CONNECT-UDP request. Only the connection's SNI, which names a UDP port, selects the destination.
  static func accept(_ exchange: Exchange, to target: InboundTarget, from source: WorkloadIndex?) {
    let head = exchange.head
    let snapshot = exchange.snapshot
    var target = target
    let workload = snapshot.localWorkloads[target.localWorkload]
    // The path is `/.well-known/masque/udp/<host>/<port>/`.
    let segments = head.headers.text(head.path).split(separator: "/")
    guard exchange.caller.isHTTP2, head.wantsUpgrade, head.headers.text(.upgrade) == token, let client = exchange.client,
      segments.count == 5, segments.starts(with: [".well-known", "masque", "udp"]), UInt16(segments[4]) == target.port
    else {
      let text = "this connection takes CONNECT-UDP for port \(target.port), and nothing else"
      return exchange.reply(
        ProxyReply(LocalReply(status: 400, body: text, flags: .downstreamProtocolError, details: "connect_udp_expected")))
    }
    // As for other calls, the service that the peer names is accepted only if it is in front of this port.
    if let named = head.headers.value(.meshService).flatMap({ exchange.state.sharedServices[head.headers.copy($0)] }),
      workload.udpServices[target.port]?.contains(named) == true
    {
      target.service = named
      target.isAmbiguous = false
    }
    let stream = exchange.beginTunnel(from: client)
    stream.announcement = capsuleProtocol
    let tally = exchange.worker.udp.tally(atGateway: false, of: target.service.map { snapshot.services[$0].host } ?? "")
    UDPFlow(counted: tally, isDNS: false, exchange.worker).open(
      stream, from: exchange.caller,
      for: TCPRouteInput(
        way: .inbound(target), request: TCPRequest(host: Array(workload.address.utf8), port: target.port), source: source,
        authority: Array("\(AddressForm.hostPort(workload.address, target.port))/udp".utf8)))
  }
}

extension InboundTarget {
  /// The target for the same port number over UDP, to which TCP connection limits and redirections do not apply.
  var overUDP: InboundTarget {
    var target = self
    target.cluster = nil
    target.protocol = .tcp
    target.declared = .tcp
    return target
  }
}
