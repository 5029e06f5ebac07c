import CLinux
import Glibc
import Primitives
import Synchronization

/// The further sockets that the process in a container's network makes. A connection to it asks for one kind, by its first byte.
public enum InsideSocketKind: UInt8, Sendable {
  case streamV4 = 251, streamV6, datagramV4, datagramV6, netfilter
}

/// Unused sockets of another network namespace. They are asked for ahead, so that a worker rarely waits for their maker.
final class SocketStock: Sendable {
  private struct State {
    var ready: [Int32] = []
    /// Sockets that were asked for and have not come.
    var awaited: Int = 0
  }

  private let maker: Int32
  private let size: Int
  private let state: Mutex<State> = Mutex(State())

  /// - Parameter size: at least 2.
  init(from maker: consuming Socket, size: Int) {
    self.maker = maker.release()
    self.size = size
    state.withLock { refill(&$0) }
  }

  deinit {
    for descriptor in state.withLock({ $0.ready }) { close(descriptor) }
    close(maker)
  }

  func take() -> Int32? {
    state.withLock { state in
      if state.ready.count < size / 2 { collect(&state, within: .zero) }
      // More connections at once than there were sockets: they are made in some microseconds.
      if state.ready.isEmpty { collect(&state, within: SocketLimits.privateNetworkTimeout) }
      let taken = state.ready.popLast()
      refill(&state)
      return taken
    }
  }

  private func collect(_ state: inout State, within timeout: Duration) {
    guard state.awaited > 0, let came = Self.receive(maker, within: timeout) else { return }
    state.ready += came
    // An empty answer says that none could be made.
    state.awaited -= came.isEmpty ? state.awaited : min(state.awaited, came.count)
  }

  private func refill(_ state: inout State) {
    let missing = size - state.ready.count - state.awaited
    guard missing >= size / 2, Self.send(UInt8(clamping: missing), to: maker) else { return }
    state.awaited += missing
  }

  /// A count asks for so many sockets, and 0 for those that are bound.
  static func send(_ byte: UInt8, to maker: Int32) -> Bool {
    withUnsafeBytes(of: byte) { cl_send(maker, $0.baseAddress, 1) } == 1
  }

  /// Nil without an answer.
  static func receive(_ maker: Int32, within timeout: Duration) -> [Int32]? {
    var wait = pollfd(fd: maker, events: Int16(POLLIN), revents: 0)
    guard poll(&wait, 1, Int32(timeout.inMilliseconds)) > 0 else { return nil }
    var descriptors = [Int32](repeating: -1, count: Int(CL_DESCRIPTORS_MAX))
    var count: Int32 = 0
    var byte: UInt8 = 0
    guard cl_receive_descriptors(maker, &byte, 1, &descriptors, &count) > 0 else { return nil }
    return Array(descriptors.prefix(Int(count)))
  }
}
