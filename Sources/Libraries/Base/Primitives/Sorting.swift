// These shadow the standard library's sorts, with the same stable order. The optimiser makes a copy of its merge sort for every
// element type and predicate, which was a sixth of a release build; here all callers share one sort of positions.

extension Sequence {
  @inlinable public func sorted(by areInIncreasingOrder: (Element, Element) throws -> Bool) rethrows -> [Element] {
    let elements = Array(self)
    if elements.count < 2 { return elements }
    return try sortedPositions(elements.count) { try areInIncreasingOrder(elements[$0], elements[$1]) }.map { elements[$0] }
  }
}

extension Sequence where Element: Comparable {
  @inlinable public func sorted() -> [Element] { sorted(by: <) }
}

extension Array {
  @inlinable public mutating func sort(by areInIncreasingOrder: (Element, Element) throws -> Bool) rethrows {
    self = try sorted(by: areInIncreasingOrder)
  }
}

extension Array where Element: Comparable {
  @inlinable public mutating func sort() { self = sorted() }
}

@usableFromInline @inline(never) func sortedPositions(_ count: Int, by precedes: (Int, Int) throws -> Bool) rethrows
  -> ContiguousArray<Int>
{
  var positions = ContiguousArray(0..<count)
  try positions.sort(by: precedes)
  return positions
}
