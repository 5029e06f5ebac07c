import Glibc
import HTTPCodec
import Networking
import Primitives
import Telemetry
import Traffic

/// A stream of a shared HTTP/2 connection as an end of a relay: a CONNECT to another node (HBONE, as ztunnel speaks it), or an
/// upgraded request.
final class UpstreamTunnel: TCPEnd, UpstreamObserver {
  var observer: (any TCPEndObserver)?
  private weak var owner: (any TCPConnectObserver)?
  private weak var upgraded: (any MovableCall)?
  private var isConnecting: Bool = true
  private var head: RequestHead
  private var upstream: (any Upstream)?
  /// The stream's own bytes, during `upstreamBody` only. They follow `arrived`.
  private var arriving = UnsafeRawBufferPointer(start: nil, count: 0)
  /// Bytes that came and were not taken.
  private var arrived: [UInt8] = []
  private var arrivedAt = 0
  /// Whether the stream is paused for a slow client. It may still buffer up to one flow-control window.
  private(set) var isPaused = false
  private var hasEnded = false
  private var hasEndedWriting = false
  private var failure: Int32 = 0
  /// Whether the node was reached but closed the stream without responding, as in a reload, so that a retry may succeed.
  private(set) var wasCutOff = false
  /// A policy of the workload has refused this caller.
  private(set) var wasDenied: Bool = false
  /// Why the tunnel failed, or the cause to report if it timed out now; nil until the node is reached.
  private(set) var cause: CallCause?
  private(set) var streamFailure: UpstreamFailure?
  let addressText: String

  init(_ head: RequestHead, to address: SocketAddress, for observer: any TCPConnectObserver) {
    self.head = head
    owner = observer
    addressText = address.description
  }

  /// Takes over a stream whose request has been upgraded.
  init(upgraded stream: HTTP2Upstream, for call: any MovableCall) {
    head = RequestHead()
    upgraded = call
    addressText = stream.addressText
    upstream = stream
    isConnecting = false
  }

  var heldBytes: Int { upstream?.heldBytes ?? arrived.count }
  var undeliveredBytes: Int { upstream?.pendingOutput ?? 0 }
  var isBroken: Bool { failure != 0 }
  var localAddressText: String { upstream?.localAddressText ?? "" }

  /// Starts the tunnel on a reserved stream. Unless that `isReady`, it calls `upstreamConnected` later.
  func begin(on place: HTTP2Upstream) {
    upstream = place
    if place.isReady { upstreamConnected(place) }
  }

  // MARK: What the stream tells

  func upstreamConnected(_ upstream: any Upstream) {
    cause = .connectTimeout
    upstream.begin(&head, for: self)
    upstream.flush()
  }

  func upstreamInterim(_ head: inout ResponseHead) {}

  func upstreamResponded(_ head: inout ResponseHead) {
    isConnecting = false
    // The 200 of an extended CONNECT is read as 101.
    guard head.status / 100 == 2 || head.status == 101 else {
      // Nothing was handed to the application, so another endpoint may be tried.
      upstream?.cancel()
      upstream = nil
      failure = ECONNREFUSED
      wasDenied = head.status == 401 || head.status == 403
      cause = CauseField.read(head.headers) ?? (wasDenied ? .refusedByMesh : .connect)
      owner?.connectFailed(.refused)
      return
    }
    cause = nil
    owner?.connected(self)
  }

  func upstreamBody(_ bytes: UnsafeBufferPointer<UInt8>) {
    // Buffer the pending bytes first, because reading may resume the stream and deliver more data re-entrantly.
    keepArriving()
    arriving = UnsafeRawBufferPointer(bytes)
    observer?.endReady(self)
    keepArriving()
    guard arrived.count - arrivedAt >= ProxyLimits.outputHighWater, !isPaused else { return }
    isPaused = true
    upstream?.pause()
  }

  private func keepArriving() {
    if !arriving.isEmpty { arrived.append(contentsOf: arriving) }
    arriving = .init(start: nil, count: 0)
  }

  func upstreamEnded(trailers: HeaderBlock?) {
    hasEnded = true
    // With both sides ended the stream may serve another request.
    if hasEndedWriting { upstream = nil }
    observer?.endReady(self)
  }

  func upstreamFailed(_ failure: UpstreamFailure) {
    upstream = nil
    self.failure = ECONNRESET
    streamFailure = failure
    cause = failure.callCause(isToNode: true)
    wasCutOff = failure.reason == .notProcessed || failure.reason == .closed || failure.reason == .reset
    if exchange(&isConnecting, with: false), let owner {
      if case .connect(let reason) = failure.reason { return owner.connectFailed(reason) }
      return owner.connectFailed(.refused)
    }
    observer?.endReady(self)
  }

  func upstreamCanTakeMore() { observer?.endReady(self) }
  func flushClient() {}

  var hasOtherEndpoint: Bool { (owner ?? upgraded)?.hasOtherEndpoint == true }

  func upstreamIsLate(_ silence: Silence) { if isConnecting { owner?.upstreamIsLate(silence) } }

  // MARK: An end of a relay

  func read(into buffer: UnsafeMutableRawBufferPointer) -> IOResult {
    keepArriving()
    let waiting = arrived.count - arrivedAt
    guard waiting > 0 else {
      if hasEnded { return .endOfStream }
      return failure == 0 ? .wouldBlock : .failed(failure)
    }
    let count = min(buffer.count, waiting)
    arrived.withUnsafeBytes {
      buffer.copyMemory(from: UnsafeRawBufferPointer(rebasing: $0[arrivedAt..<(arrivedAt + count)]))
    }
    arrivedAt += count
    if arrivedAt == arrived.count {
      if arrived.capacity > ProxyLimits.outputKeptBytes { arrived = [] } else { arrived.removeAll(keepingCapacity: true) }
      arrivedAt = 0
      if isPaused {
        isPaused = false
        upstream?.resume()
      }
    }
    return .bytes(count)
  }

  func takeArriving() -> UnsafeRawBufferPointer? {
    arrived.isEmpty && !arriving.isEmpty ? exchange(&arriving, with: .init(start: nil, count: 0)) : nil
  }

  var hasMore: Bool { arrivedAt < arrived.count || !arriving.isEmpty }

  func askForRoom() -> Bool {
    let pendingOutput: Int = lend(&upstream) { $0?.pendingOutput } ?? 0
    if pendingOutput < ProxyLimits.outputHighWater { return true }
    upstream?.waitForRoom()
    flush()
    return false
  }

  func write(_ bytes: UnsafeRawBufferPointer) -> IOResult {
    guard failure == 0, let upstream else { return .failed(EPIPE) }
    guard askForRoom() else { return .wouldBlock }
    bytes.withMemoryRebound(to: UInt8.self) { upstream.write($0) }
    return .bytes(bytes.count)
  }

  func write(from socket: any TCPEnd) -> IOResult? { failure == 0 ? (upstream as? HTTP2Upstream)?.write(from: socket) : nil }

  func flush() { lend(&upstream) { $0?.flush() } }

  func endWriting() -> Bool {
    guard !hasEndedWriting else { return true }
    hasEndedWriting = true
    let ending = upstream
    if hasEnded { upstream = nil }
    ending?.end(trailers: nil)
    ending?.flush()
    return true
  }

  func close(abortively: Bool) {
    observer = nil
    owner = nil
    let left = upstream
    upstream = nil
    left?.cancel()
  }

  func peekHello() -> ClientHello.Outcome? { nil }
  func accept() {}
  func refuse(_ refusal: TunnelRefusal) {}
  var plainDescriptor: Int32? { nil }
}

extension RequestHead {
  static func connect(to authority: String, source: [UInt8]?, forwardedFor client: String) -> RequestHead? {
    tunnel("CONNECT \(authority) HTTP/1.1\r\nhost: \(authority)", source: source, client: client)
  }

  /// Completes a tunnel's request with headers for the other node's logs and metrics. None of them confers an identity.
  static func tunnel(_ start: String, source: [UInt8]?, client: String) -> RequestHead? {
    var text = Array("\(start)\r\nforwarded: for=\"\(client)\"\r\n".utf8)
    if let source { text += Array("x-mesh-source: ".utf8) + source + Array("\r\n".utf8) }
    text += Array("\r\n".utf8)
    var parser = RequestParser()
    var head = RequestHead()
    guard (try? parser.parse(text.span, from: 0, into: &head)) != nil else { return nil }
    return head
  }
}
