import Glibc
import Networking
import Primitives
import Synchronization

/// Stops configured listeners from binding a port that another program uses, or used recently and may be restarting on.
public final class ForeignPorts: Sendable {
  public typealias Report = @Sendable (Set<SocketAddress>) -> Void

  private struct State {
    var wait = Duration.zero
    var isSharing: Bool = false
    var report: Report = { _ in }
    /// When another program was last seen at each address.
    var taken: [SocketAddress: Instant] = [:]
    /// The same for UDP, which is not remembered over a restart.
    var takenUDP: [SocketAddress: Instant] = [:]
    /// The taken addresses that `report` last heard.
    var reported: Set<SocketAddress> = []
    /// The addresses of the configured listeners at the last `settle`.
    var wanted: Set<SocketAddress> = []
    /// When this node closed a listener, by port.
    var closed: [UInt16: Instant] = [:]
  }

  /// systemd has a copy of a closed socket until it has read the notice, which a `daemon-reload` delays.
  private static let closingTime: Duration = .seconds(5)

  private let state = Mutex(State())

  /// - Parameters:
  ///   - wait: how long a port has to stay free.
  ///   - remembered: the addresses that an earlier process reported as taken. At boot the other program may start after the node.
  ///   - report: hears the addresses of other programs whenever they change.
  public func configure(wait: Duration, remembered: Set<SocketAddress>, at now: Instant, report: @escaping Report) {
    state.withLock { state in
      state.wait = wait
      state.report = report
      state.reported = remembered
      for address in remembered { state.taken[address] = now }
    }
  }

  /// Lets listeners share their ports with a program of the same user, as the demo's `StandIn` needs.
  public func allowSharing() { state.withLock { $0.isSharing = true } }

  /// Why the listener must not be opened now; nil when it may.
  ///
  /// - Parameter own: the addresses at which this node already listens.
  func refusal(of listener: ProxyListener, besides own: some Sequence<SocketAddress>, at now: Instant) -> SystemError? {
    let address = listener.address
    guard listener.isOfConfiguration || listener.isUDP, let port = address.port, port != 0 else { return nil }
    let taken = listener.isUDP ? \State.takenUDP : \State.taken
    return state.withLock { state in
      // Skip the bind probe if the port may be this node's own, since its listeners may overlap.
      let mayBeOwn =
        state.closed[port].map { now - $0 < Self.closingTime } == true
        || own.contains { $0.port == port && ($0.ip?.isUnspecified == true || address.ip?.isUnspecified == true) }
      // Probe first: with SO_REUSEPORT, workers would share the port with a program of the same user that also sets it.
      do throws(SystemError) {
        if !mayBeOwn, !state.isSharing {
          try listener.isUDP ? DatagramSocket.checkAvailable(address) : Listener.checkAvailable(address)
        }
      } catch {
        if error.code == EADDRINUSE { state[keyPath: taken][address] = now }
        return error
      }
      guard let seen = state[keyPath: taken][address], now - seen < state.wait else {
        state[keyPath: taken][address] = nil
        return nil
      }
      return SystemError(
        "wait until \(address) has been free for \(Int(state.wait.inSeconds)) s, in case the program that had it is restarting "
          + "(mesh-node node reload takes it at once)", code: EADDRINUSE)
    }
  }

  func noteClosed(_ listeners: [ProxyListener], at now: Instant) {
    state.withLock { state in
      state.closed = state.closed.filter { now - $0.value < Self.closingTime }
      for case let port? in listeners.map(\.address.port) { state.closed[port] = now }
    }
  }

  /// Forgets conflicts on ports that are no longer configured, and reports the remaining ones.
  func settle(wanting listeners: [ProxyListener]) {
    // A node that is starting or stopping temporarily has no listeners.
    guard !listeners.isEmpty else { return }
    state.withLock { state in
      let wanted = Set(listeners.lazy.filter(\.isOfConfiguration).map(\.address))
      for address in state.wanted.subtracting(wanted) { state.taken[address] = nil }
      state.wanted = wanted
      state.takenUDP = state.takenUDP.filter { taken in listeners.contains { $0.isUDP && $0.address == taken.key } }
      let taken = Set(state.taken.keys)
      if taken != state.reported { state.report(taken) }
      state.reported = taken
    }
  }
}

extension ProxyListener {
  /// Whether the listener's TCP port is user-configured, rather than reserved for the node.
  fileprivate var isOfConfiguration: Bool {
    switch kind {
    case .gateway, .sidecar, .forward: true
    case .udpGateway, .meshInbound, .outbound, .captured, .names, .capturedInbound: false
    }
  }
}
