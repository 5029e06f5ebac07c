/// The names under which systemd holds a process's descriptors.
///
/// systemd passes all the names in one environment variable, and Linux cannot start a program with a variable above 128 KiB.
/// So a socket is stored under an alias of a few bytes.
struct StoreLabels {
  private var labels: [String: String] = [:]
  private var bytes = 0

  subscript(name: String) -> String? { labels[name] }

  /// Assigns a label to a new name. Returns nil if there is no room, in which case systemd must not get the descriptor.
  mutating func assign(_ name: String, alias: String?) -> String? {
    let label = alias ?? name
    guard bytes + Self.cost(label) <= SocketLimits.storedNameBytesMax else { return nil }
    bytes += Self.cost(label)
    labels[name] = label
    return label
  }

  mutating func release(_ name: String) {
    if let label = labels.removeValue(forKey: name) { bytes -= Self.cost(label) }
  }

  /// The label's length in bytes, including the colon separator.
  private static func cost(_ label: String) -> Int { label.utf8.count + 1 }
}
