import Primitives
import SnapshotModel
import Testing

@Suite struct NameIndexTests {
  @Test func `case does not matter, and the first of equal names counts`() {
    let index = NameIndex([(Array("Reviews".utf8), 1), (Array("reviews".utf8), 2), ([], 0)])
    #expect(index[Array("REVIEWS".utf8)] == 1 && index[[]] == 0 && index[Array("review".utf8)] == nil)
    #expect(index.count == 2)
  }

  /// Few names wrap around the end of a small table, many make it grow.
  @Test(arguments: [4, 300]) func `it answers as a dictionary does after any changes, and so do earlier copies`(size: Int) {
    var random = SeededGenerator(seed: 1)
    for round in 0..<(1200 / size) {
      let names = (0..<size).map { Array("s\(round)-\($0).test".utf8) }
      var states = [(index: NameIndex(), expected: [[UInt8]: Int]())]
      var (index, expected) = states[0]
      for step in 0..<(size * 5) {
        let name = names[random.index(below: size)]
        expected[name] = random.below(3) == 0 ? nil : step
        if let value = expected[name] { index.set(name, to: value) } else { index.remove(name) }
        if step.isMultiple(of: size / 4) { states.append((index, expected)) }
      }
      for (index, expected) in states {
        #expect(names.map { index[$0] } == names.map { expected[$0] } && index.count == expected.count)
      }
    }
  }
}
