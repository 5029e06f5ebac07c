import Primitives

/// An array whose copies share their parts: to change one element of a copy costs one chunk and the list of chunks,
/// so that a new snapshot of ten thousand endpoints shares all but a few of them with the one before.
public struct ChunkedArray<Element: Sendable>: RandomAccessCollection, Sendable {
  @usableFromInline static var shift: Int { 6 }
  @usableFromInline static var mask: Int { 63 }
  @usableFromInline var chunks: [[Element]] = []
  @usableFromInline var total = 0

  public init() {}
  public init(_ elements: some Sequence<Element>) { for element in elements { append(element) } }

  @inlinable public var startIndex: Int { 0 }
  @inlinable public var endIndex: Int { total }
  @inlinable public subscript(_ index: Int) -> Element { chunks[index >> Self.shift][index & Self.mask] }

  /// Passes an element to `body` without copying it, like `Array.lend`.
  @inlinable @inline(__always) public func lend<Result>(at index: Int, to body: (Element) -> Result) -> Result {
    chunks.lend(at: index >> Self.shift) { $0.lend(at: index & Self.mask, to: body) }
  }

  public mutating func replace(at index: Int, with element: Element) {
    chunks[index >> Self.shift][index & Self.mask] = element
  }

  public mutating func append(_ element: Element) {
    if total & Self.mask == 0 {
      var chunk: [Element] = []
      // A short array stays small; a long one allocates each chunk once.
      if total > 0 { chunk.reserveCapacity(Self.mask + 1) }
      chunks.append(chunk)
    }
    chunks[total >> Self.shift].append(element)
    total += 1
  }

  public mutating func removeLast() {
    guard total > 0 else { return }
    total -= 1
    chunks[total >> Self.shift].removeLast()
    if total & Self.mask == 0 { chunks.removeLast() }
  }

  /// Removes an element; the last one takes its index.
  public mutating func swapRemove(at index: Int) {
    if index != total - 1 { replace(at: index, with: self[total - 1]) }
    removeLast()
  }
}

/// Comparison skips the chunks that both arrays share.
extension ChunkedArray: Equatable where Element: Equatable {
  /// The elements that a later copy has changed, moved or removed.
  package func elements(notAtTheSameIndexIn later: Self) -> [Element] {
    var found: [Element] = []
    for (number, chunk) in chunks.enumerated() {
      let other: [Element] = number < later.chunks.count ? later.chunks[number] : []
      if chunk == other { continue }
      for (index, element) in chunk.enumerated() where index >= other.count || other[index] != element { found.append(element) }
    }
    return found
  }
}

extension ChunkedArray: ExpressibleByArrayLiteral {
  public init(arrayLiteral elements: Element...) { self.init(elements) }
}
