import Glibc
import Networking
import Primitives
import Synchronization

/// Keeps listeners of the configuration away from ports that another program has, or had a moment ago: that one may be restarting.
public final class ForeignPorts: Sendable {
  public typealias Report = @Sendable (Set<SocketAddress>) -> Void

  private struct State {
    var wait = Duration.zero
    var isSharing: Bool = false
    var report: Report = { _ in }
    /// When another program was last seen there.
    var taken: [SocketAddress: Instant] = [:]
    /// The same for UDP, which is not remembered over a restart.
    var takenUDP: [SocketAddress: Instant] = [:]
    var reported: Set<SocketAddress> = []
    var wanted: Set<SocketAddress> = []
    /// When this node closed a listener, by port.
    var closed: [UInt16: Instant] = [:]
  }

  /// systemd has a copy of a closed socket until it has read the notice, which a `daemon-reload` delays.
  private static let closingTime: Duration = .seconds(5)

  private let state = Mutex(State())

  /// - Parameters:
  ///   - wait: how long a port has to stay free.
  ///   - remembered: what an earlier process reported. At boot the other program may start after the node.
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
  /// - Parameter own: where this node listens.
  func refusal(of listener: ProxyListener, besides own: some Sequence<SocketAddress>, at now: Instant) -> SystemError? {
    let address = listener.address
    guard listener.isOfConfiguration || listener.isUDP, let port = address.port, port != 0 else { return nil }
    let taken = listener.isUDP ? \State.takenUDP : \State.taken
    return state.withLock { state in
      // Listeners of one node may overlap, and the probe cannot tell them from others.
      let mayBeOwn =
        state.closed[port].map { now - $0 < Self.closingTime } == true
        || own.contains { $0.port == port && ($0.ip?.isUnspecified == true || address.ip?.isUnspecified == true) }
      // Workers bind with SO_REUSEPORT, which would share the port with a program of the same user that sets it, too.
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

  /// Forgets the ports that the configuration has given up, and reports the rest.
  func settle(wanting listeners: [ProxyListener]) {
    // A node that starts or stops has none for a while.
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
  /// A user has chosen its TCP port, which is none of those that are set aside for the node.
  fileprivate var isOfConfiguration: Bool {
    switch kind {
    case .gateway, .sidecar, .forward: true
    case .udpGateway, .meshInbound, .outbound, .captured, .names, .capturedInbound: false
    }
  }
}
