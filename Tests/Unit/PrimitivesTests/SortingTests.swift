import Primitives
import Testing

@Suite struct SortingTests {
  @Test(arguments: [0, 1, 2, 63, 1_000]) func `the shared sort gives the standard library's stable order`(count: Int) {
    let pairs = (0..<count).map { [$0 * 7_919 % 31, $0] }
    var expected = ContiguousArray(pairs)
    expected.sort { $0[0] < $1[0] }
    #expect(pairs.sorted { $0[0] < $1[0] } == Array(expected))
    var keys = pairs.map { $0[0] }
    keys.sort()
    #expect(keys == expected.map { $0[0] })
  }
}
