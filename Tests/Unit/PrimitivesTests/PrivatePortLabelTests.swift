import Primitives
import Testing

@Suite struct PrivatePortLabelTests {
  private func ranges(_ keys: [String]) -> [ClosedRange<UInt16>] {
    PrivatePortLabel.all(in: Dictionary(uniqueKeysWithValues: keys.map { ($0, "host") })).map(\.ports)
  }

  @Test(arguments: 0..<8) func `the labels cover exactly the ports that are not reachable`(seed: UInt64) {
    var random = SeededGenerator(seed: seed)
    let drawn = (0..<seed * 40).map { _ in UInt16.random(in: 1...400, using: &random) }
    let reachable = Set(drawn + (seed % 2 == 0 ? [] : [1, .max]))
    let covered = ranges(PrivatePortLabel.keys(besides: reachable)).joined().sorted()
    #expect(covered == (1...UInt16.max).filter { !reachable.contains($0) })
  }

  @Test func `a label names one port or a range`() {
    #expect(ranges(["private.mesh-node.io/80", "private.mesh-node.io/90-99", "app"]) == [80...80, 90...99])
  }

  @Test(arguments: ["unpublished", "", "-", "9-1", "80-", "-80", "1-2-3", "70000"])
  func `a label that names no port keeps all ports private`(text: String) {
    #expect(ranges([PrivatePortLabel.prefix + text]) == [0...65535])
  }
}
