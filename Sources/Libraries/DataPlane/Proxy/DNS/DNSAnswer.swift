import Networking

/// The outcome of a lookup.
struct DNSAnswer: Sendable {
  /// In the order to try them.
  var addresses: [IPAddress] = []
  /// The TTL: the lowest among the addresses and the CNAMEs leading to them, or the negative TTL of an empty response. Nil for
  /// hosts file entries, for failures, and if the server gives none.
  var life: Duration?
  /// Whether the servers confirmed that the name has no addresses. Otherwise an empty result is a failure.
  var isNegative = false

  /// Whether the lookup gave a definite result, positive or negative.
  var isAnswered: Bool { isNegative || !addresses.isEmpty }
}
