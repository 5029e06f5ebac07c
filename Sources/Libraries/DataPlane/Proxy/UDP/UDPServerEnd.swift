import Glibc
import Networking
import Traffic

/// A connected socket to an application of this node, or to a server outside the mesh, as one end of a relay.
final class UDPServerEnd: DatagramEnd, EventHandler, TimerHandler {
  weak var observer: (any TCPEndObserver)?
  private weak var connecting: (any TCPConnectObserver)?
  private let flow: UDPFlow
  private let worker: Worker
  private let address: SocketAddress
  private var socket: Socket?
  private var registration: Registration?
  private var datagrams = DatagramCapsules()
  /// The part of a capsule that the relay had no room for.
  private var rest: ArraySlice<UInt8> = []
  private var hasEnded = false
  /// Nothing listens at the address.
  private var isRefused = false
  private var readsInTurn = 0

  /// The observer is notified in the next event loop iteration, as for a TCP connection.
  init(of flow: UDPFlow, to address: SocketAddress, _ worker: Worker, for observer: any TCPConnectObserver) throws(SystemError)
  {
    let socket = try worker.shedder.budgeted(Socket.datagrams(to: address))
    let descriptor = socket.descriptor
    self.socket = consume socket
    self.flow = flow
    self.address = address
    self.worker = worker
    connecting = observer
    registration = try worker.loop.register(descriptor, self)
  }

  func ready(_ readiness: Readiness) {
    if let waiting = connecting.take() { waiting.connected(self) } else { observer?.endReady(self) }
  }

  func timerFired(_ token: TimerToken) {
    readsInTurn = 0
    observer?.endReady(self)
  }

  func endReading() {
    hasEnded = true
    observer?.endReady(self)
  }

  func read(into buffer: UnsafeMutableRawBufferPointer) -> IOResult {
    if rest.isEmpty, let obstacle = receive() { return obstacle }
    let count = min(buffer.count, rest.count)
    rest.prefix(count).withUnsafeBytes { buffer.copyMemory(from: $0) }
    rest = count == rest.count ? [] : rest.dropFirst(count)
    return .bytes(count)
  }

  /// Reads one datagram into a capsule. Returns nil on success.
  private func receive() -> IOResult? {
    if isRefused { return .failed(ECONNREFUSED) }
    guard readsInTurn < UDPLimits.datagramsPerTurn else { return .wouldBlock }
    let room = worker.udp.buffer
    guard !hasEnded, let result = socket?.receiveDatagram(into: room) else { return .endOfStream }
    guard case .bytes(let count) = result else {
      readsInTurn = 0
      // A router has refused an earlier datagram as too large: the kernel fragments the next one.
      return result == .failed(EMSGSIZE) ? receive() : result
    }
    readsInTurn += 1
    if readsInTurn == UDPLimits.datagramsPerTurn { _ = worker.loop.schedule(after: .zero, self) }
    let datagram = UnsafeRawBufferPointer(rebasing: room[..<count])
    rest = ArraySlice(DatagramCapsules.header(forPayloadOf: count) + datagram)
    if !flow.isAtGateway { flow.cameFromServer(datagram) }
    return nil
  }

  func write(_ bytes: UnsafeRawBufferPointer) -> IOResult {
    datagrams.append(bytes)
    do throws(DatagramCapsules.Malformed) {
      while let datagram = try datagrams.next() {
        if !flow.isAtGateway { flow.cameFromClient(datagram) }
        switch datagram.withUnsafeBytes({ socket?.sendDatagram($0) }) {
        case .bytes?: break
        case .failed(ECONNREFUSED)?: isRefused = true
        default: flow.tally.drop(.sendFailed)
        }
      }
    } catch {
      return .failed(EPROTO)
    }
    return isRefused ? .failed(ECONNREFUSED) : .bytes(bytes.count)
  }

  func close(abortively: Bool) {
    observer = nil
    connecting = nil
    if let registration = registration.take() { worker.loop.deregister(registration) }
    socket = nil
  }

  func accept() {}
  var addressText: String { address.description }
  var localAddressText: String { socket?.localAddress?.description ?? "" }
}
