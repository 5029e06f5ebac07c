/// A binary heap whose first element is the least.
public struct Heap<Element: Comparable> {
  @usableFromInline var elements: [Element]

  @inlinable public init(_ elements: [Element] = []) {
    self.elements = elements
    for index in (0..<elements.count / 2).reversed() { siftDown(from: index) }
  }

  @inlinable public var first: Element? { elements.first }
  @inlinable public var unordered: [Element] { elements }

  @inlinable public mutating func insert(_ element: Element) {
    var child = elements.count
    elements.append(element)
    while child > 0, case let parent = (child - 1) / 2, element < elements[parent] {
      elements.swapAt(child, parent)
      child = parent
    }
  }

  @inlinable public mutating func removeFirst() {
    let last = elements.removeLast()
    if !elements.isEmpty { updateFirst { $0 = last } }
  }

  /// The heap must not be empty.
  @inlinable public mutating func updateFirst<Result>(_ change: (inout Element) -> Result) -> Result {
    defer { siftDown(from: 0) }
    return change(&elements[0])
  }

  @inlinable mutating func siftDown(from start: Int) {
    var parent = start
    while case var child = 2 * parent + 1, child < elements.count {
      if child + 1 < elements.count, elements[child + 1] < elements[child] { child += 1 }
      guard elements[child] < elements[parent] else { return }
      elements.swapAt(parent, child)
      parent = child
    }
  }
}

extension Heap: Sendable where Element: Sendable {}
