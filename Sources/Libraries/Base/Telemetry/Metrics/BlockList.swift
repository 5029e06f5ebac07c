/// A growable list stored in copy-on-write blocks, so that a change after a copy duplicates only one block.
struct BlockList<Element: Sendable>: Sendable {
  private static var shift: Int { 6 }
  private static var mask: Int { 1 << shift - 1 }

  private var blocks: [[Element]] = []
  private(set) var count = 0

  subscript(index: Int) -> Element {
    get { blocks[index >> Self.shift][index & Self.mask] }
    _modify { yield &blocks[index >> Self.shift][index & Self.mask] }
  }

  mutating func append(_ element: Element) {
    if count & Self.mask == 0 {
      blocks.append([])
      blocks[blocks.count - 1].reserveCapacity(Self.mask + 1)
    }
    blocks[blocks.count - 1].append(element)
    count += 1
  }

  /// Each element with its index.
  func forEach(_ body: (Int, Element) -> Void) {
    var index = 0
    for block in blocks {
      for element in block {
        body(index, element)
        index += 1
      }
    }
  }
}

/// Rows of counters, all of the same width, in blocks as `BlockList` has them.
struct CellBlocks: Sendable {
  private static let shift = 6
  private static let mask = 1 << shift - 1

  let width: Int
  private var blocks: [[UInt64]] = []
  private(set) var count = 0

  init(width: Int) { self.width = width }

  /// Begins a row of zeros.
  mutating func append() {
    if count & Self.mask == 0 { blocks.append(Array(repeating: 0, count: width << Self.shift)) }
    count += 1
  }

  /// Changes a row: `body` gets the cells of its block, and where the row begins among them.
  @inline(__always)
  mutating func change(_ row: Int, _ body: (inout MutableSpan<UInt64>, Int) -> Void) {
    var cells = blocks[row >> Self.shift].mutableSpan
    body(&cells, (row & Self.mask) * width)
  }

  func row(_ row: Int) -> ArraySlice<UInt64> {
    let start = (row & Self.mask) * width
    return blocks[row >> Self.shift][start..<(start + width)]
  }
}
