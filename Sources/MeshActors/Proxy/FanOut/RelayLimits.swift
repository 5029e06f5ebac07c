/// Times and sizes of the questions that go through relays.
enum RelayLimits {
  /// The longest wait for one answer of a relay. A relay that hangs costs this much before its nodes are asked directly.
  static let roundMax: Duration = .milliseconds(1_500)
  /// The most silent nodes of a group that are asked directly. More than that are slow together, and get another round.
  static let stragglersMax: Int = 4
  /// The pause between two rounds, in case a relay answers at once without its nodes.
  static let roundPause: Duration = .milliseconds(50)
  /// The most rounds before the remaining nodes are asked directly, since it may be the relay that cannot reach them.
  static let roundsMax: Int = 4
  /// The most rows in a control node's call. A worker node's call is already bounded by its size.
  static let rowsMax: Int = 2_048
}
