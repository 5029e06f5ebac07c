/// The names under which systemd holds a process's descriptors.
///
/// systemd passes all the names in one environment variable, and Linux cannot start a program with a variable above 128 KiB.
/// Short aliases save space, but earlier versions recognise a socket only by its full name. So descriptors keep their full
/// names until the budget for those is used up, and further sockets get an alias of a few bytes.
struct StoreLabels {
  private var labels: [String: String] = [:]
  private var fullBytes = 0
  private var aliasBytes = 0

  subscript(name: String) -> String? { labels[name] }

  /// Assigns a label to a new name. Returns nil if there is no room, in which case systemd must not get the descriptor.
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

  /// The label's length in bytes, including the colon separator.
  private static func cost(_ label: String) -> Int { label.utf8.count + 1 }
}
