/// A host whose places in the tables of a client are compiled again, while all others stay as they are.
struct RevisedHost {
  let host: String
  /// nil: the client sees no service of it.
  let service: VisibleService?
  /// Where its names, ports or clients may differ, all ports that it has or had; else nil.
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
