import AdminProtocol
import Cluster
import Networking
import Synchronization

/// The sessions and the address of one node's dashboard.
public final class Dashboard: Sendable {
  private let sessions = Mutex(DashboardSessions())
  private let place = Mutex<SocketAddress?>(nil)
  private let storedAt = Mutex<ContinuousClock.Instant?>(nil)
  private let sessionFile: String
  private let clock: WallClock
  let isShared: Bool
  let review = ConfigurationReview()

  /// - Parameter sharedDirectory: where the nodes of the demo keep the sessions, in place of their data directories.
  init(directory: String, sharedDirectory: String? = nil, clock: WallClock) {
    sessionFile = "\(sharedDirectory ?? directory)/dashboard-sessions"
    isShared = sharedDirectory != nil
    self.clock = clock
    load()
  }

  private func load() {
    let stored = StoredSession.all(in: sessionFile)
    sessions.withLock { $0.restore(stored, at: .now, clock.milliseconds()) }
  }

  /// The dashboard's listening address; nil if it could not listen.
  var address: SocketAddress? { place.withLock { $0 } }

  /// Listens for local clients only: on the node's address if that is host-local, as in the demo, else on 127.0.0.1. If the port
  /// is taken, perhaps by another node on the host, any free port is used.
  public func listen(nodeAddress: String) throws -> Listener {
    let host = IPAddress(nodeAddress).flatMap { $0.isLoopback ? $0 : nil } ?? .loopback
    let listener: Listener
    do { listener = try Listener(on: .ip(host, port: DashboardAccess.usualPort), reusePort: isShared) } catch {
      listener = try Listener(on: .ip(host, port: 0))
    }
    let address = listener.address
    place.withLock { $0 = address }
    return listener
  }

  func code(for viewer: DashboardViewer) -> String {
    var random = SystemRandomNumberGenerator()
    return sessions.withLock { $0.code(for: viewer, at: .now, using: &random) }
  }

  func open(_ code: String) -> (cookie: String, key: String)? {
    var random = SystemRandomNumberGenerator()
    if isShared { load() }
    guard let session = sessions.withLock({ $0.open(code, at: .now, using: &random) }) else { return nil }
    store(unlessWithin: .zero)
    return session
  }

  func viewer(cookie: String, key: String) -> DashboardViewer? {
    if isShared { load() }
    guard let viewer = sessions.withLock({ $0.viewer(cookie: cookie, key: key, at: .now) }) else { return nil }
    store(unlessWithin: DashboardLimits.storeInterval)
    return viewer
  }

  private func store(unlessWithin interval: Duration) {
    storedAt.withLock { last in
      if let last, last.duration(to: .now) < interval { return }
      last = .now
      StoredSession.store(sessions.withLock { $0.stored(at: .now, clock.milliseconds()) }, in: sessionFile)
    }
  }
}
