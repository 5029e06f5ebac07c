extension Array {
  /// The index of the first element that fails the test, by bisection: all that pass it have to stand before all that fail it.
  @inlinable public func partitionPoint(where isBefore: (Element) -> Bool) -> Int {
    var low: Int = 0
    var high: Int = count
    while low < high {
      let middle: Int = (low + high) / 2
      if isBefore(self[middle]) { low = middle + 1 } else { high = middle }
    }
    return low
  }
}
