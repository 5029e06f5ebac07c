extension BidirectionalCollection {
  /// Drops the matching elements at both ends.
  @inlinable public func trimming(while isDropped: (Element) -> Bool) -> SubSequence {
    var rest: SubSequence = drop(while: isDropped)
    while let last = rest.last, isDropped(last) { rest.removeLast() }
    return rest
  }
}
