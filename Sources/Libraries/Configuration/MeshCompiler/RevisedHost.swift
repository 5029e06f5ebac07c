/// A host whose entries in a client's tables are recompiled incrementally.
struct RevisedHost {
  let host: String
  /// The host's service, or nil if none is visible to the client.
  let service: VisibleService?
  /// All the host's current and former ports if its names, ports or clients may have changed, and otherwise nil.
  let ports: Set<UInt16>?

  var isRenamed: Bool { ports != nil }
}

extension Array {
  /// Adds, replaces or removes the table of a port among tables that are sorted by port.
  mutating func put(_ table: Element?, port: UInt16, by number: (Element) -> UInt16) {
    let place = firstIndex { number($0) >= port } ?? count
    let isThere = place < count && number(self[place]) == port
    replaceSubrange(place..<(isThere ? place + 1 : place), with: table.map { [$0] } ?? [])
  }
}
