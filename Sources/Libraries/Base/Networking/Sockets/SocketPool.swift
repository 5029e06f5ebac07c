import CLinux
import Glibc
import Primitives
import Synchronization

/// The extra socket kinds that the helper in a container's namespace creates. A connection's first byte selects one.
public enum InsideSocketKind: UInt8, Sendable {
  case streamV4 = 251, streamV6, datagramV4, datagramV6, netfilter
}

/// A pool of sockets from another network namespace, prefetched so that a worker rarely waits for the helper process.
final class SocketPool: Sendable {
  private struct State {
    var ready: [Int32] = []
    /// The number of sockets requested from the helper process and not yet received.
    var awaited: Int = 0
    /// A suspended helper would hold up the proxy at each connection, so it is not waited for again until it has answered.
    var isSilent: Bool = false
  }

  private let helper: Int32
  private let size: Int
  private let state: Mutex<State> = Mutex(State())

  /// - Parameter size: the number of sockets to keep ready, at least 2.
  init(from helper: consuming Socket, size: Int) {
    self.helper = helper.release()
    self.size = size
    state.withLock { refill(&$0) }
  }

  deinit {
    for descriptor in state.withLock({ $0.ready }) { close(descriptor) }
    close(helper)
  }

  func take() -> Int32? {
    state.withLock { state in
      if state.ready.count < size / 2 { collect(&state, within: .zero) }
      // A burst has emptied the pool. Wait for new sockets, which take only microseconds to create.
      if state.ready.isEmpty, !state.isSilent {
        state.isSilent = state.awaited > 0
        collect(&state, within: SocketLimits.privateNetworkTimeout)
      }
      let taken = state.ready.popLast()
      refill(&state)
      return taken
    }
  }

  private func collect(_ state: inout State, within timeout: Duration) {
    guard state.awaited > 0, let received = Self.receive(helper, within: timeout) else { return }
    state.isSilent = false
    state.ready += received
    // An empty response means that the helper could not create any sockets.
    state.awaited -= received.isEmpty ? state.awaited : min(state.awaited, received.count)
  }

  private func refill(_ state: inout State) {
    let missing = size - state.ready.count - state.awaited
    guard missing >= size / 2, Self.send(UInt8(clamping: missing), to: helper) else { return }
    state.awaited += missing
  }

  /// Requests `byte` new sockets from the helper process. A value of 0 requests the bound sockets instead.
  static func send(_ byte: UInt8, to helper: Int32) -> Bool {
    withUnsafeBytes(of: byte) { cl_send(helper, $0.baseAddress, 1) } == 1
  }

  /// Receives socket descriptors from the helper process, or returns nil if it does not respond.
  static func receive(_ helper: Int32, within timeout: Duration) -> [Int32]? {
    var wait = pollfd(fd: helper, events: Int16(POLLIN), revents: 0)
    guard poll(&wait, 1, Int32(timeout.inMilliseconds)) > 0 else { return nil }
    var descriptors = [Int32](repeating: -1, count: Int(CL_DESCRIPTORS_MAX))
    var count: Int32 = 0
    var byte: UInt8 = 0
    guard cl_receive_descriptors(helper, &byte, 1, &descriptors, &count) > 0 else { return nil }
    return Array(descriptors.prefix(Int(count)))
  }
}
