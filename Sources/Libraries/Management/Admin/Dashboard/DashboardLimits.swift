/// Bounds of the dashboard's server.
public enum DashboardLimits {
  /// The most routes shown per listener on the gateways page; `config routes` lists all.
  static let gatewayRoutesMax: Int = 100
  /// The most table rows for node links or a service's routes, failing ones first. 100 nodes have 9,900 links.
  static let callRowsMax: Int = 40
  /// The most nodes whose actors the page of nodes lists, since each is asked at every refresh. `actors` lists all.
  static let actorNodesMax: Int = 5
  /// The largest body that the page may send, which is a query that includes a request's headers.
  public static let bodyBytesMax = 128 << 10
  /// Long enough for a user to copy the URL to another machine.
  static let codeLifetime: Duration = .seconds(600)
  /// The idle timeout of a session. The page polls every few seconds while it is visible.
  static let idleMax: Duration = .seconds(12 * 3600)
  /// Ends a session even while it is in use, so that a user who has lost access to the admin socket loses the page within a
  /// day.
  static let sessionLifetime: Duration = .seconds(24 * 3600)
  /// How often the sessions' last-use times are saved. They only need to be accurate relative to `idleMax`.
  static let storeInterval: Duration = .seconds(600)
  /// The limit on sessions, and on unused codes, across a host's users. The least recently used is evicted.
  static let sessionsMax = 64
  /// The maximum number of object diffs in one response; nobody would read more.
  static let differencesMax = 200
  /// How long to wait for every live node to serve a change.
  static let changeTimeout: Duration = .seconds(10)
  /// The most revisions of one update to record as events. A larger batch is a catch-up, and not new changes.
  static let revisionsRecordedMax = 10
}
