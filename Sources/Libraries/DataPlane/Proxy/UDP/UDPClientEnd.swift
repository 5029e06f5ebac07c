import Glibc
import Networking
import Traffic

/// A client of a gateway's UDP port as one end of a relay. Its datagrams are read as capsules, and capsules are written to it as datagrams.
final class UDPClientEnd: DatagramEnd {
  weak var observer: (any TCPEndObserver)?
  let flow: UDPFlow
  let path: DatagramPath
  private let listener: UDPListener
  private let budget: ByteBudget
  /// Capsules that the relay has not taken.
  private var waiting: ArraySlice<UInt8> = []
  /// The number of datagrams received before the upstream was connected.
  private var early: UInt64 = 0
  private var replies = DatagramCapsules()
  private var isAccepted = false
  private var hasEnded = false

  init(of flow: UDPFlow, on path: DatagramPath, at listener: UDPListener, waitingIn budget: ByteBudget) {
    self.flow = flow
    self.path = path
    self.listener = listener
    self.budget = budget
  }

  deinit { budget.release(waiting.count) }

  func received(_ datagram: UnsafeRawBufferPointer) {
    if let reason = flow.refusal { return flow.tally.drop(reason) }
    let header = DatagramCapsules.header(forPayloadOf: datagram.count)
    let count = header.count + datagram.count
    guard waiting.count + count <= UDPLimits.waitingBytes, budget.reserve(count) else { return flow.tally.drop(.overflow) }
    waiting.append(contentsOf: header)
    waiting.append(contentsOf: datagram)
    if !isAccepted { early += 1 }
    flow.cameFromClient(datagram)
    observer?.endReady(self)
  }

  /// Drops the queued datagrams. Returns how many datagrams arrived for an upstream that never connected.
  func discard() -> UInt64 {
    budget.release(waiting.count)
    waiting = []
    return exchange(&early, with: 0)
  }

  func leaveListener() { listener.forget(self) }

  // MARK: An end of a relay

  func endReading() {
    hasEnded = true
    leaveListener()
    observer?.endReady(self)
  }

  func accept() {
    isAccepted = true
    early = 0
  }

  func read(into buffer: UnsafeMutableRawBufferPointer) -> IOResult {
    guard !waiting.isEmpty else { return hasEnded ? .endOfStream : .wouldBlock }
    let count = min(buffer.count, waiting.count)
    waiting.prefix(count).withUnsafeBytes { buffer.copyMemory(from: $0) }
    waiting = count == waiting.count ? [] : ArraySlice(Array(waiting.dropFirst(count)))
    budget.release(count)
    return .bytes(count)
  }

  func write(_ bytes: UnsafeRawBufferPointer) -> IOResult {
    replies.append(bytes)
    do throws(DatagramCapsules.Malformed) {
      while let datagram = try replies.next() {
        if !listener.reply(datagram, on: path) { flow.tally.drop(.sendFailed) }
        flow.cameFromServer(datagram)
      }
    } catch {
      return .failed(EPROTO)
    }
    return .bytes(bytes.count)
  }

  func close(abortively: Bool) { observer = nil }

  var addressText: String { path.client.description }
  var localAddressText: String { path.local.description }
}
