/// The names under which systemd holds a process's descriptors.
///
/// systemd passes all of them in one environment variable, and no program starts with one of more than 128 KiB. Earlier versions know
/// a socket only by its full name, so the first descriptors keep theirs; further sockets get an alias of a few bytes.
struct StoreLabels {
  private var labels: [String: String] = [:]
  private var fullBytes = 0
  private var aliasBytes = 0

  subscript(name: String) -> String? { labels[name] }

  /// Returns the label of a name that has none; nil when there is no room, and systemd must not get the descriptor.
  mutating func assign(_ name: String, alias: @autoclosure () -> String?) -> String? {
    if fullBytes + Self.cost(name) <= min(SocketLimits.storedFullNameBytesMax, SocketLimits.storedNameBytesMax - aliasBytes) {
      fullBytes += Self.cost(name)
      labels[name] = name
    } else if case let label = alias() ?? name, fullBytes + aliasBytes + Self.cost(label) <= SocketLimits.storedNameBytesMax {
      if label == name { fullBytes += Self.cost(label) } else { aliasBytes += Self.cost(label) }
      labels[name] = label
    }
    return labels[name]
  }

  mutating func release(_ name: String) {
    guard let label = labels.removeValue(forKey: name) else { return }
    if label == name { fullBytes -= Self.cost(label) } else { aliasBytes -= Self.cost(label) }
  }

  /// With the colon that follows it.
  private static func cost(_ label: String) -> Int { label.utf8.count + 1 }
}
