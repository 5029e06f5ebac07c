import Networking

/// The outcome of a lookup.
struct DNSAnswer: Sendable {
  /// In the order to try them.
  var addresses: [IPAddress] = []
  /// How long it holds by the name servers' word: the shortest life of an address, or of a name on the way to it; of an answer
  /// without addresses as they say it. Nil for names of the hosts file, for failures, and for servers that do not say.
  var life: Duration?
  /// The servers have answered that there are none. Otherwise an empty answer is a failure.
  var isNegative = false

  /// Whether it says anything of the name.
  var isAnswered: Bool { isNegative || !addresses.isEmpty }
}
