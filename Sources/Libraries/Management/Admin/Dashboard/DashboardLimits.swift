/// Bounds of the dashboard's server.
public enum DashboardLimits {
  /// Routes of one listener on the page of the gateways; `config routes` lists all.
  static let gatewayRoutesMax: Int = 100
  /// Rows of the links between nodes, and of the routes of a service. Those that fail come first; 100 nodes have 9,900 links.
  static let callRowsMax: Int = 40
  /// Where its page is, unless something else of the host is there.
  static let port: UInt16 = 15022
  /// Bytes of what the page sends: a question with the headers of a request.
  public static let bodyBytesMax = 128 << 10
  /// For whoever copies the address to another machine first.
  static let codeLifetime: Duration = .seconds(600)
  /// Without a request: the page asks every few seconds as long as somebody sees it.
  static let idleMax: Duration = .seconds(12 * 3600)
  /// Ends a session even while it is in use, so that a user who has lost access to the admin socket loses the page within a
  /// day.
  static let sessionLifetime: Duration = .seconds(24 * 3600)
  /// Between two writes of the sessions' last use, which only has to be exact beside `idleMax`.
  static let storeInterval: Duration = .seconds(600)
  /// Sessions, and codes that wait to be used, of all users of a host; the one that was used last longest ago gives way.
  static let sessionsMax = 64
  /// Objects whose difference one answer holds: more would not be read.
  static let differencesMax = 200
  /// Until every live node serves a change.
  static let changeTimeout: Duration = .seconds(10)
  /// Revisions of one update that are recorded as events. More than these are caught up with, and were not made now.
  static let revisionsRecordedMax = 10
}
