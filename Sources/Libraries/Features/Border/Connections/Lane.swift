import HTTP2
import HTTPCodec
import Networking
import Primitives
import Sites
import SnapshotModel

/// An HTTP/2 connection whose streams are CONNECT tunnels: between two borders, or from a node to a border of its site.
final class Lane: WireOwner, HTTP2Events {
  let wire: Wire
  let session: HTTP2Session
  var opened: () -> Void = {}
  var heard: () -> Void = {}
  /// Called on the server's side for each incoming CONNECT.
  var requested: (StreamEnd, SiteRoute) -> Void = { end, _ in end.refuse(.notExported) }
  var closed: () -> Void = {}

  private let loop: EventLoop
  /// Whether this side dialled. It then sends the PINGs, as only it can get through an expired NAT mapping or reconnect.
  private let isDialler: Bool
  private var heardAt: Instant
  private var hasPinged: Bool = false

  init(_ role: HTTP2Role, over wire: Wire, isDialler: Bool, on loop: EventLoop) {
    self.wire = wire
    self.isDialler = isDialler
    self.loop = loop
    heardAt = loop.now
    session = HTTP2Session(role, limits: BorderLimits.http2, allowsExtendedConnect: false)
    session.withholdsConnectionWindow = true
    session.events = self
    wire.owner = self
    wire.backlog = SendBacklog()
    wire.flush()
  }

  var hasRoom: Bool { session.role == .client && !wire.isClosed && session.availableStreams > 0 }
  var streamCount: Int { session.openStreams }

  func open(_ route: SiteRoute) -> StreamEnd? {
    // The real port is encoded in the host name, but CONNECT requires one, so use a dummy.
    let text: [UInt8] = Array("CONNECT \(route.host):1 HTTP/1.1\r\nhost: \(route.host):1\r\n\r\n".utf8)
    var parser = RequestParser()
    var head = RequestHead()
    guard (try? parser.parse(text.span, from: 0, into: &head)) != nil, let stream = session.request(head, ends: false) else {
      return nil
    }
    wire.flush()
    let end = StreamEnd(stream, on: self)
    loop.schedule(after: BorderLimits.openingTime) { [weak end] in end?.answered(isOpen: false) }
    return end
  }

  func tick() {
    let silence: Duration = loop.now - heardAt
    if silence > TCPUserTimeout.pauseMax { return wire.close("no answer") }
    guard isDialler, silence > BorderLimits.keepAlive, !hasPinged else { return }
    hasPinged = true
    session.ping(0)
    wire.flush()
  }

  /// Takes no new streams, and ends with its last.
  func drain() {
    session.shutDown()
    wire.flush()
  }

  /// Called when the link ends or the node is silent. Streams that may carry calls wait for the network, as TCP would; the rest
  /// try another path.
  func outliveLink() {
    for case let end as StreamEnd in session.owners where !end.hasReceived { end.giveUp() }
    guard streamCount > 0 else { return wire.close("its link has ended") }
    wire.outlastPause()
    drain()
  }

  // MARK: The wire

  func wireOpened() { opened() }

  func wireReceived(_ bytes: UnsafeBufferPointer<UInt8>) {
    heardAt = loop.now
    hasPinged = false
    heard()
    do { try session.receive(bytes, now: loop.now) } catch { return wire.close("\(error)") }
    wire.flush()
  }

  func wireHasRoom(in output: inout [UInt8], for count: Int) {
    session.send(into: &output, upTo: count)
    if output.isEmpty, session.isFinished { wire.close("the connection has ended") }
  }

  func wireClosed(_ reason: String) {
    closed()
    session.connectionLost()
    opened = {}
    heard = {}
    closed = {}
    requested = { _, _ in }
  }

  // MARK: The session

  private func end(of stream: HTTP2Stream) -> StreamEnd? { stream.owner as? StreamEnd }

  func requestArrived(_ stream: HTTP2Stream, ends: Bool, on session: HTTP2Session) {
    let end = StreamEnd(stream, on: self)
    guard stream.request.form == .authority, !ends,
      let route = SiteRoute(host: stream.request.headers.text(stream.request.host))
    else {
      return end.refuse(.notExported)
    }
    requested(end, route)
  }

  func requestRefused(_ stream: HTTP2Stream, error: MessageError, on session: HTTP2Session) {
    session.reset(stream, .protocolError)
  }

  func responseArrived(_ stream: HTTP2Stream, ends: Bool, on session: HTTP2Session) {
    end(of: stream)?.answered(isOpen: stream.response.status == 200 && !ends)
  }

  func dataArrived(_ bytes: UnsafeBufferPointer<UInt8>, _ stream: HTTP2Stream, on session: HTTP2Session) {
    if let end = end(of: stream) { end.received(bytes) } else { session.consumed(stream, bytes.count) }
  }

  func messageEnded(_ stream: HTTP2Stream, hasTrailers: Bool, on session: HTTP2Session) { end(of: stream)?.ended() }
  func streamClosed(_ stream: HTTP2Stream, _ how: HTTP2StreamEnd, on session: HTTP2Session) { end(of: stream)?.lost() }
  func canWrite(_ stream: HTTP2Stream, on session: HTTP2Session) { end(of: stream)?.peer?.resume() }
}
