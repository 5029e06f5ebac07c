import Glibc
import HTTPCodec
import Networking
import Primitives
import Telemetry
import Traffic

/// CONNECT host:port (RFC 9110 9.3.6), after which no HTTP follows. On a workload's outbound port it opens a connection by the mesh's
/// rules; on the mesh port another node hands over an opaque connection by it (HBONE).
struct ConnectRequest {
  let exchange: Exchange

  /// Responds to a CONNECT request, either at once or when the upstream is connected.
  func open() {
    guard let routeInput = tunnelRouteInput() else { return }
    guard let client = exchange.client else { return }
    // End the request without recording it, because `TCPForwarding` counts and logs the tunnel.
    let end: any TCPEnd
    if let socket = client.giveSocket() {
      socket.answersConnect = true
      exchange.endTunnel()
      do throws(SystemError) {
        try socket.open()
      } catch {
        return socket.close(abortively: true)
      }
      end = socket
    } else {
      end = exchange.beginTunnel(from: client)
    }
    TCPForwarding(end, from: exchange.caller, for: routeInput, worker: exchange.worker).open()
  }

  /// Where the tunnel leads: to a workload of this node if it came by the mesh port, and otherwise by the caller's routes.
  /// Nil after the request has been refused.
  private func tunnelRouteInput() -> TCPRouteInput? {
    let host = Array(exchange.head.headers.bytes[exchange.head.host])
    guard exchange.head.form == .authority, let port = exchange.head.port, !host.isEmpty else {
      return refuse(400, "CONNECT asks for a host and its port: db:3306", details: "connect_without_port")
    }
    let bare = host.first == ASCII.leftBracket ? Array(host.dropFirst().dropLast()) : host
    let address = IPAddress(String(decoding: bare, as: UTF8.self))?.unmapped
    var request = TCPRequest(host: bare, port: port, address: address?.bytes ?? [])
    let authority = Array(exchange.head.headers.bytes[exchange.head.authority])
    if exchange.caller.port.isMeshInbound {
      // Without a server name, the authority chooses the workload (HBONE as ztunnel speaks it).
      // The outer optional is nil without a server name. The inner one is nil if the named workload lacks the
      // port, which is final.
      let named = exchange.peers.inbound.map { asked -> InboundTarget? in
        // A caller from another site knows no local addresses, and is authorized only for the port that it connected for.
        if exchange.caller.peer?.isForeign == true { return asked.port == port ? asked : nil }
        return exchange.state.tunnelTarget(asked, host: bare, port: port)
      }
      // Restrict the tunnel to the port that the connection was opened for, which may be the only one a gateway exposes.
      guard let target = named ?? exchange.state.tunnelTarget(host: bare, port: port),
        !exchange.caller.isInner || target.port == exchange.peers.inbound?.port
      else {
        // Never tunnel to an address that does not belong to this workload (checklist F15).
        return refuse(
          404, "no port of a workload of this node", details: "connect_to_foreign_address", flags: .noRouteFound, closes: false)
      }
      return TCPRouteInput(
        way: .inbound(exchange.state.target(target, for: exchange.head)), request: request, source: exchange.peers.source,
        authority: authority)
    }
    guard !exchange.isGateway else {
      return refuse(405, "a gateway takes no CONNECT", details: "connect_not_configured")
    }
    // Allow CONNECT to other hosts only from clients that explicitly use the node as their HTTP proxy.
    guard exchange.caller.destination == nil, exchange.peers.inbound == nil else {
      return refuse(
        501, "a CONNECT reaches this service only as the first request of a connection of HTTP/1.1",
        details: "connect_after_request")
    }
    if let address { request = TCPRequest(to: address, port: port) }
    if let target = address.flatMap({ exchange.worker.listeners.forwardTarget(at: $0, port: port) }) {
      request = TCPRequest(host: target.host, port: target.port)
    }
    return TCPRouteInput(
      way: .mesh, request: request, source: exchange.peers.source, sourceLocal: exchange.peers.sourceLocal, authority: authority
    )
  }

  private func refuse(
    _ status: UInt16, _ text: String, details: String, flags: ResponseFlags = .downstreamProtocolError, closes: Bool = true
  ) -> TCPRouteInput? {
    exchange.reply(ProxyReply(LocalReply(status: status, body: text, flags: flags, details: details), closes: closes))
    return nil
  }
}

/// The client's side of a tunnel that is a stream of an HTTP/2 connection.
final class TunnelEnd: TCPEnd {
  var observer: (any TCPEndObserver)?
  private let exchange: Exchange
  /// Nil once the stream is over: it may carry another request by then, and so may the exchange.
  private var client: (any Downstream)?
  /// Bytes that the stream had buffered, and that the reader has not taken.
  private var rest: ArraySlice<UInt8> = []
  private var hasEnded = false
  private var isAccepted: Bool
  private var hasEndedWriting = false
  /// A header for the response that accepts the stream.
  var announcement: HeaderLine?

  /// - Parameter isAccepted: the client has its response already.
  init(_ exchange: Exchange, _ client: any Downstream, isAccepted: Bool = false) {
    self.isAccepted = isAccepted
    self.exchange = exchange
    self.client = client
  }

  // MARK: What the exchange tells

  func received(_ bytes: UnsafeBufferPointer<UInt8>) { rest.append(contentsOf: bytes) }

  /// Signals that the end may be readable or writable.
  func moved() { observer?.endReady(self) }

  /// Buffers all remaining client bytes when the stream ends, because the server may not have read them yet.
  func takeAllThatCame(hasEnded: Bool) {
    while (try? client?.nextBodyEvent()) == .data {}
    self.hasEnded = hasEnded
  }

  func gone() {
    detach()
    observer?.endReady(self)
  }

  /// Resets the stream at once. An abortive `close` would keep the bytes that the client has not taken.
  func drop() {
    guard let client else { return }
    detach()
    client.drop()
  }

  /// Lets go of the stream and of its exchange.
  private func detach() {
    guard client != nil else { return }
    client = nil
    exchange.endTunnel()
  }

  // MARK: An end of a relay

  func read(into buffer: UnsafeMutableRawBufferPointer) -> IOResult {
    if !rest.isEmpty { return takeRest(into: buffer) }
    if hasEnded { return .endOfStream }
    guard let client else { return .failed(ECONNRESET) }
    let event = try? client.nextBodyEvent()
    if !rest.isEmpty { return takeRest(into: buffer) }
    switch event {
    case .data, .needMore: return .wouldBlock
    case .end:
      hasEnded = true
      return .endOfStream
    case nil: return .failed(EPROTO)
    }
  }

  func takeArriving() -> UnsafeRawBufferPointer? { rest.isEmpty ? lend(&client) { $0?.takeArrivingBody() } : nil }

  private func takeRest(into buffer: UnsafeMutableRawBufferPointer) -> IOResult {
    let part = rest.prefix(buffer.count)
    part.withUnsafeBytes { buffer.copyMemory(from: $0) }
    rest = rest.dropFirst(part.count)
    if rest.isEmpty { rest = [] }
    return .bytes(part.count)
  }

  var hasMore: Bool { !rest.isEmpty }
  var heldBytes: Int { rest.count + ((client as? HTTP2Downstream)?.heldBytes ?? 0) }
  var undeliveredBytes: Int { client?.pendingOutput ?? 0 }
  var isBroken: Bool { client == nil && !(hasEnded && hasEndedWriting) }

  /// An HTTP/2 stream cannot be peeked, so it is routed by the CONNECT's target instead.
  func peekHello() -> ClientHello.Outcome? { .notTLS }

  var awaitsAnswer: Bool { !isAccepted }

  func accept() {
    guard !isAccepted, let client else { return }
    isAccepted = true
    var response = ResponseHead()
    response.begin(status: 200, framing: .untilClose)
    if let announcement { response.headers.add(announcement) }
    _ = client.respond(response, closing: false)
    client.flush()
  }

  func refuse(_ refusal: TunnelRefusal) {
    guard !isAccepted, let client else { return }
    detach()
    let text = Array(refusal.text.utf8)
    var response = ResponseHead()
    response.begin(status: Int(refusal.status), framing: .length(UInt64(text.count)))
    response.headers.add(Names.contentType, Names.plainText)
    response.headers.set(Names.contentLength, number: UInt64(text.count))
    if let cause = refusal.cause { CauseField.write(cause, to: &response.headers) }
    _ = client.respond(response, closing: false)
    text.withUnsafeBufferPointer { client.write($0) }
    client.end(trailers: nil)
    client.exchangeEnded(keepAlive: true)
  }

  func askForRoom() -> Bool { (lend(&client) { $0?.pendingOutput } ?? 0) < ProxyLimits.outputHighWater }

  func write(_ bytes: UnsafeRawBufferPointer) -> IOResult {
    guard let client else { return .failed(EPIPE) }
    guard askForRoom() else { return .wouldBlock }
    let part = UnsafeRawBufferPointer(rebasing: bytes.prefix(ProxyLimits.relayReadBytes))
    part.withMemoryRebound(to: UInt8.self) { client.write($0) }
    return .bytes(part.count)
  }

  func write(from socket: any TCPEnd) -> IOResult? { (client as? HTTP2Downstream)?.write(from: socket) }

  func flush() { client?.flush() }

  func endWriting() -> Bool {
    hasEndedWriting = true
    client?.end(trailers: nil)
    client?.flush()
    return true
  }

  func close(abortively: Bool) {
    observer = nil
    guard let client else { return }
    detach()
    if abortively { return client.abort() }
    // End the stream, or a client that is rejected after its CONNECT succeeded would wait for ever.
    if isAccepted, !hasEndedWriting { client.end(trailers: nil) }
    client.exchangeEnded(keepAlive: false)
  }

  var plainDescriptor: Int32? { nil }
  var addressText: String { exchange.caller.addressText }
  var localAddressText: String { exchange.caller.localAddressText }
}
