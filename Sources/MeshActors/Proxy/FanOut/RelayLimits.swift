/// Times and sizes of the questions that go through relays.
enum RelayLimits {
  /// For one answer of a relay while nodes are waited for. A relay that hangs costs this much before its nodes are asked directly.
  static let roundMax: Duration = .milliseconds(1_500)
  /// Nodes of a group that are asked directly when their relay has no answer of them. More are slow together, and worth another round.
  static let stragglersMax: Int = 4
  /// Between two rounds, should a relay answer at once without its nodes.
  static let roundPause: Duration = .milliseconds(50)
  /// Rounds before all that are left are asked directly: their relay may be the one that cannot reach them.
  static let roundsMax: Int = 4
  /// Rows that a worker node's call may hold are bounded by its bytes; this bounds those of a control node's.
  static let rowsMax: Int = 2_048
}
