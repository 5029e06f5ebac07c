/// Timeouts and limits for queries that go through relays.
enum RelayLimits {
  /// The longest wait for one answer of a relay. A relay that hangs costs this much before its nodes are asked directly.
  static let roundMax: Duration = .milliseconds(1_500)
  /// The most unresponsive nodes of a group to query directly. If there are more, the group is slow and gets another round.
  static let stragglersMax: Int = 4
  /// The pause between rounds, in case a relay responds immediately without results from its nodes.
  static let roundPause: Duration = .milliseconds(50)
  /// The most rounds before the remaining nodes are asked directly, since it may be the relay that cannot reach them.
  static let roundsMax: Int = 4
  /// The most registry entries in a control node's call. A worker node's call is already limited by its size.
  static let entriesMax: Int = 2_048
}
