/// A set that keeps an element until it has been removed as often as it was inserted.
struct CountedSet<Element: Hashable & Sendable>: Sendable {
  private var counts: [Element: Int] = [:]

  var elements: Set<Element> { Set(counts.keys) }

  func contains(_ element: Element) -> Bool { counts[element] != nil }

  mutating func insert(_ elements: some Sequence<Element>) {
    for element in elements { counts[element, default: 0] += 1 }
  }

  mutating func remove(_ elements: some Sequence<Element>) {
    for element in elements {
      let count = counts[element, default: 0] - 1
      counts[element] = count > 0 ? count : nil
    }
  }
}
