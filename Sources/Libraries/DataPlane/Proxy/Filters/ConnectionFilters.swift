import HTTPCodec
import Networking
import Primitives
import Telemetry
import Traffic

/// A connection that network filters work for.
protocol FilteredConnection: AnyObject {
  var attributes: any CallAttributes { get }
  /// Called when a filter has closed the connection, or has failed.
  func filtersEnded(with refusal: Admission.Refusal)
}

/// Puts a filter chain between the two ends of a connection and their relay.
final class ConnectionFilters: FilterChainOwner {
  /// One end of the connection, and the bytes already read from it.
  typealias Side = (end: any TCPEnd, early: [UInt8])

  private let connection: any FilteredConnection
  private let chain: FilterChain
  let client: FilteredEnd
  let server: FilteredEnd

  /// Takes over the bytes that were read to detect the protocol. nil where no filter applies.
  convenience init?(_ forwarding: TCPForwarding, to end: any TCPEnd) {
    let filters = forwarding.startNetworkFilters()
    if filters.isEmpty { return nil }
    self.init(
      filters, of: forwarding, on: forwarding.worker.loop, client: (forwarding.client, exchange(&forwarding.heard, with: [])),
      server: (end, exchange(&forwarding.answered, with: [])))
  }

  init(_ filters: [StreamFilter], of connection: any FilteredConnection, on loop: EventLoop, client: Side, server: Side) {
    self.connection = connection
    chain = FilterChain(on: loop, isNetwork: true)
    self.client = FilteredEnd(client.end, .request, chain, early: client.early)
    self.server = FilteredEnd(server.end, .response, chain, early: server.early)
    chain.owner = self
    chain.append(filters)
    // For network filters, the request's head stands for the new connection.
    chain.receive(MessageParts(hasHead: true), .request)
  }

  func chainAdvanced() {
    client.chainAdvanced()
    server.chainAdvanced()
    client.observer?.endReady(client)
  }

  func chainInterrupted(by interruption: FilterChain.Interruption) {
    connection.filtersEnded(with: interruption.refusal)
  }

  var attributes: (any CallAttributes)? { connection.attributes }

  func claims(isInbound: Bool) -> VerifiedClaims? { nil }
}

/// A connection end whose incoming bytes pass through the filter chain before they are read.
final class FilteredEnd: TCPEnd {
  private let inner: any TCPEnd
  private let direction: FilterDirection
  private let chain: FilterChain
  private var early: [UInt8]
  private var failure: IOResult?
  /// Whether a failure is held back until the bytes received before it have left the filter chain.
  private var awaitsChain = false
  var whenWritingEnds: (() -> Void)?

  fileprivate init(_ inner: any TCPEnd, _ direction: FilterDirection, _ chain: FilterChain, early: [UInt8]) {
    self.inner = inner
    self.direction = direction
    self.chain = chain
    self.early = early
  }

  fileprivate func chainAdvanced() { awaitsChain = false }

  /// Returns the chain's output. If there is none, this feeds the chain from the inner end and reports `wouldBlock`, because
  /// the filters run only at the end of the turn.
  func read(into buffer: UnsafeMutableRawBufferPointer) -> IOResult {
    let count = min(buffer.count, chain[direction].output.body.count)
    if count > 0 {
      chain[direction].output.body.prefix(count).withUnsafeBytes { buffer.copyMemory(from: $0) }
      chain[direction].output.body.removeFirst(count)
      return .bytes(count)
    }
    if chain[direction].output.hasEnd { return .endOfStream }
    // Read from the server only once all filters have accepted the connection.
    if direction == .request || chain.request.output.hasHead { fill(using: buffer) }
    return awaitsChain ? .wouldBlock : failure ?? .wouldBlock
  }

  private func fill(using buffer: UnsafeMutableRawBufferPointer) {
    if !early.isEmpty { feed(MessageParts(body: exchange(&early, with: []))) }
    while failure == nil, chain.hasRoom(direction) {
      switch inner.read(into: buffer) {
      case .bytes(let count): feed(MessageParts(body: Array(buffer[..<count])))
      case .endOfStream: feed(MessageParts(hasEnd: true))
      case .failed(let code): failure = .failed(code)
      case .wouldBlock: return
      }
    }
  }

  private func feed(_ parts: MessageParts) {
    awaitsChain = true
    chain.receive(parts, direction)
  }

  func close(abortively: Bool) {
    chain.close()
    inner.close(abortively: abortively)
  }

  var hasMore: Bool { false }
  var plainDescriptor: Int32? { nil }
  var observer: (any TCPEndObserver)? {
    get { inner.observer }
    set { inner.observer = newValue }
  }
  var undeliveredBytes: Int { inner.undeliveredBytes }
  var isBroken: Bool { inner.isBroken }
  var greeting: [UInt8] { inner.greeting }
  var addressText: String { inner.addressText }
  var localAddressText: String { inner.localAddressText }
  func write(_ bytes: UnsafeRawBufferPointer) -> IOResult { inner.write(bytes) }
  func peekHello() -> ClientHello.Outcome? { inner.peekHello() }
  func accept() { inner.accept() }
  func refuse(_ refusal: TunnelRefusal) { inner.refuse(refusal) }
  func flush() { inner.flush() }

  func endWriting() -> Bool {
    guard inner.endWriting() else { return false }
    whenWritingEnds?()
    return true
  }
}
