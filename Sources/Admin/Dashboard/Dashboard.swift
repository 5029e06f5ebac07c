import Networking
import Synchronization

/// The sessions and the address of one node's dashboard.
public final class Dashboard: Sendable {
  private let sessions = Mutex(DashboardSessions())
  private let place = Mutex<SocketAddress?>(nil)
  let review = ConfigurationReview()

  /// Where its server listens; nil when it could not.
  var address: SocketAddress? { place.withLock { $0 } }

  /// Listens for this host alone: on the address of a node that has one of the host's own, as in the demo, else on
  /// 127.0.0.1. A port that is taken, perhaps by another node of the host, is replaced by any free one.
  public func listen(nodeAddress: String) throws -> Listener {
    let host = IPAddress(nodeAddress).flatMap { $0.isLoopback ? $0 : nil } ?? .loopback
    let listener: Listener
    do { listener = try Listener(on: .ip(host, port: DashboardLimits.port)) } catch {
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
    return sessions.withLock { $0.open(code, at: .now, using: &random) }
  }

  func viewer(cookie: String, key: String) -> DashboardViewer? {
    sessions.withLock { $0.viewer(cookie: cookie, key: key, at: .now) }
  }
}

/// The answer to who asks for the page.
public struct DashboardAccess: Codable, Sendable, Hashable {
  /// With a code that opens it once.
  public var url: String
  public var address: String
  public var port: UInt16
  public var validSeconds: Int
}
