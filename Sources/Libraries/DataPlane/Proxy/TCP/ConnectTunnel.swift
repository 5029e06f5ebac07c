import Glibc
import HTTPCodec
import Networking
import Primitives
import Traffic

/// CONNECT host:port (RFC 9110 9.3.6), after which no HTTP follows. On a workload's outbound port it opens a connection by the mesh's
/// rules; on the mesh port another node hands over an opaque connection by it (HBONE).
struct ConnectRequest {
  let exchange: Exchange

  /// Answers a CONNECT request, at once or when the other end is there.
  func open() {
    guard let routeInput = tunnelRouteInput() else { return }
    guard let client = exchange.client else { return }
    // The forwarding counts and logs this connection; as a request it is over.
    exchange.phase = .tunnel
    let end: any TCPEnd
    if let socket = client.giveSocket() {
      exchange.phase = .idle
      do throws(SystemError) {
        try socket.open()
      } catch {
        return socket.close(abortively: true)
      }
      end = socket
    } else {
      let stream = TunnelEnd(exchange, client)
      exchange.tunnel = stream
      end = stream
    }
    let forwarding = TCPForwarding(end, from: exchange.caller, for: routeInput, worker: exchange.worker)
    exchange.tunnel?.forwarding = forwarding
    forwarding.open()
  }

  private func tunnelRouteInput() -> TCPRouteInput? {
    let host = Array(exchange.head.headers.bytes[exchange.head.host])
    guard exchange.head.form == .authority, let port = exchange.head.port, !host.isEmpty else {
      exchange.reply(
        ProxyReply(
          LocalReply(
            status: 400, body: "CONNECT asks for a host and its port: db:3306", flags: .downstreamProtocolError,
            details: "connect_without_port"), closes: true))
      return nil
    }
    let bare = host.first == ASCII.leftBracket ? Array(host.dropFirst().dropLast()) : host
    let address = IPAddress(String(decoding: bare, as: UTF8.self))?.unmapped
    var request = TCPRequest(host: bare, port: port, address: address?.bytes ?? [])
    let authority = Array(exchange.head.headers.bytes[exchange.head.authority])
    if exchange.caller.port.isMeshInbound {
      // Without a server name, the authority chooses the workload (HBONE as ztunnel speaks it).
      let named = exchange.peers.inbound.map { asked -> InboundTarget? in
        // Another site knows no address here, and was admitted for this one port.
        if exchange.caller.peer?.isForeign == true { return asked.port == port ? asked : nil }
        return exchange.state.tunnelTarget(asked, host: bare, port: port)
      }
      // A connection that was opened for one port, perhaps the only one that a gateway exposes, leads to no other.
      guard let target = named ?? exchange.state.tunnelTarget(host: bare, port: port),
        !exchange.caller.isInner || target.port == exchange.peers.inbound?.port
      else {
        // Never to an address that is not this workload's (checklist F15).
        exchange.reply(
          ProxyReply(
            LocalReply(
              status: 404, body: "no port of a workload of this node", flags: .noRouteFound,
              details: "connect_to_foreign_address"), closes: false))
        return nil
      }
      return TCPRouteInput(
        way: .inbound(exchange.state.target(target, for: exchange.head)), request: request, source: exchange.peers.source,
        authority: authority)
    }
    guard !exchange.isGateway else {
      exchange.reply(
        ProxyReply(
          LocalReply(
            status: 405, body: "a gateway takes no CONNECT", flags: .downstreamProtocolError, details: "connect_not_configured"),
          closes: true))
      return nil
    }
    // Only a caller that has asked for the node's own proxy may have it connect elsewhere.
    guard exchange.caller.destination == nil, exchange.peers.inbound == nil else {
      exchange.reply(
        ProxyReply(
          LocalReply(
            status: 501, body: "a CONNECT reaches this service only as the first request of a connection of HTTP/1.1",
            flags: .downstreamProtocolError, details: "connect_after_request"), closes: true))
      return nil
    }
    if let address { request = TCPRequest(to: address, port: port) }
    if let target = address.flatMap({ exchange.worker.forwardTarget(at: $0, port: port) }) {
      request = TCPRequest(host: target.host, port: target.port)
    }
    return TCPRouteInput(
      way: .mesh, request: request, source: exchange.peers.source, sourceLocal: exchange.peers.sourceLocal, authority: authority
    )
  }
}

/// The client's side of a tunnel that is a stream of an HTTP/2 connection.
final class TunnelEnd: TCPEnd {
  var observer: (any TCPEndObserver)?
  fileprivate weak var forwarding: TCPForwarding?
  private let exchange: Exchange
  /// Nil once the stream is over: it may carry another request by then, and so may the exchange.
  private var client: (any Downstream)?
  /// Where the bytes of `read` go while the client is asked for them.
  private var target: UnsafeMutableRawBufferPointer?
  private var targetCount = 0
  /// Bytes that came and found no room.
  private var rest: ArraySlice<UInt8> = []
  private var hasEnded = false
  private var isAccepted = false
  private var hasEndedWriting = false
  /// A field of the response that accepts the stream.
  var announcement: HeaderLine?

  init(_ exchange: Exchange, _ client: any Downstream) {
    self.exchange = exchange
    self.client = client
  }

  // MARK: What the exchange tells

  func received(_ bytes: UnsafeBufferPointer<UInt8>) {
    var bytes = UnsafeRawBufferPointer(bytes)
    if let target, targetCount < target.count {
      let count = min(bytes.count, target.count - targetCount)
      UnsafeMutableRawBufferPointer(rebasing: target[targetCount...]).copyMemory(
        from: UnsafeRawBufferPointer(rebasing: bytes[..<count]))
      targetCount += count
      bytes = UnsafeRawBufferPointer(rebasing: bytes[count...])
    }
    if !bytes.isEmpty { rest.append(contentsOf: bytes) }
  }

  /// Bytes may be there, or room.
  func moved() { observer?.endReady(self) }

  /// The stream is over, but the server may not have read everything yet.
  func takeAllThatCame(hasEnded: Bool) {
    while (try? client?.nextBodyEvent()) == .data {}
    self.hasEnded = hasEnded
  }

  func gone() {
    detach()
    observer?.endReady(self)
  }

  /// A relay that waits for its server would not notice that the stream is gone, and would keep that socket's memory.
  func dropForMemory() {
    detach()
    forwarding?.dropForMemory()
    observer?.endReady(self)
  }

  /// Lets go of the stream and of its exchange.
  private func detach() {
    guard client != nil else { return }
    client = nil
    exchange.tunnel = nil
    exchange.phase = .idle
  }

  // MARK: An end of a relay

  func read(into buffer: UnsafeMutableRawBufferPointer) -> IOResult {
    if !rest.isEmpty { return takeRest(into: buffer) }
    if hasEnded { return .endOfStream }
    guard let client else { return .failed(ECONNRESET) }
    target = buffer
    targetCount = 0
    let event = try? client.nextBodyEvent()
    target = nil
    if targetCount > 0 { return .bytes(targetCount) }
    switch event {
    case .data, .needMore: return .wouldBlock
    case .end:
      hasEnded = true
      return .endOfStream
    case nil: return .failed(EPROTO)
    }
  }

  private func takeRest(into buffer: UnsafeMutableRawBufferPointer) -> IOResult {
    let part = rest.prefix(buffer.count)
    part.withUnsafeBytes { buffer.copyMemory(from: $0) }
    rest = rest.dropFirst(part.count)
    if rest.isEmpty { rest = [] }
    return .bytes(part.count)
  }

  var hasMore: Bool { !rest.isEmpty }
  var heldBytes: Int { rest.count }
  var undeliveredBytes: Int { client?.pendingOutput ?? 0 }
  var isBroken: Bool { client == nil && !(hasEnded && hasEndedWriting) }

  /// A stream cannot be looked at without taking it; its rules go by what was asked for.
  func peekHello() -> ClientHello.Outcome? { .notTLS }

  var awaitsAnswer: Bool { !isAccepted }

  func accept() {
    guard !isAccepted, let client else { return }
    isAccepted = true
    var response = ResponseHead()
    response.begin(status: 200, framing: .untilClose)
    if let announcement { response.headers.add(announcement) }
    _ = client.respond(response, closing: false)
    client.beginTunnel()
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

  func askForRoom() -> Bool { lend(&client) { $0?.pendingOutput } ?? 0 < ProxyLimits.outputHighWater }

  func write(_ bytes: UnsafeRawBufferPointer) -> IOResult {
    guard let client else { return .failed(EPIPE) }
    guard askForRoom() else { return .wouldBlock }
    let part = UnsafeRawBufferPointer(rebasing: bytes.prefix(ProxyLimits.relayReadBytes))
    part.withMemoryRebound(to: UInt8.self) { client.write($0) }
    return .bytes(part.count)
  }

  func flush() { client?.flush() }

  func startKeepAlive() { (client as? HTTP2Downstream)?.connection.startKeepAlive() }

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
    // A client that was accepted and is refused after all would wait for ever.
    if isAccepted, !hasEndedWriting { client.end(trailers: nil) }
    client.exchangeEnded(keepAlive: false)
  }

  var plainDescriptor: Int32? { nil }
  var addressText: String { exchange.caller.addressText }
  var localAddressText: String { exchange.caller.localAddressText }
}
