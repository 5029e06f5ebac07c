import Primitives
import Testing

@Suite struct PrivatePortLabelTests {
  @Test(arguments: 0..<8) func `the ranges cover exactly the ports that are not given`(seed: UInt64) {
    var random = SeededGenerator(seed: seed)
    let drawn = (0..<seed * 40).map { _ in UInt16.random(in: 1...400, using: &random) }
    let given = Set(drawn + (seed % 2 == 0 ? [] : [1, .max]))
    #expect(Array(PrivatePortLabel.ranges(besides: given).joined()) == (1...UInt16.max).filter { !given.contains($0) })
  }

  @Test func `a label names one port, or the unpublished ones`() {
    let labels = ["private.mesh-node.io/80": "containers", "private.mesh-node.io/unpublished": "host", "app": "a"]
    let found = PrivatePortLabel.all(in: labels, unpublished: [1...9, 90...99])
    #expect(found.map(\.ports) == [80...80, 1...9, 90...99] && found.map(\.admitsContainers) == [true, false, false])
    #expect(labels.compactMap(PrivatePortLabel.problem).isEmpty)
  }

  @Test func `the label for other ports covers those without one of their own, and admits replicas`() {
    let labels = [
      "private.mesh-node.io/80": "containers", "mesh-node.io/open-port-90": "true", PrivatePortLabel.othersKey: "host",
    ]
    let found = PrivatePortLabel.all(in: labels)
    #expect(found.map(\.ports) == [80...80, 1...79, 81...89, 91...UInt16.max])
    #expect(found.map(\.admitsReplicas) == [false, true, true, true])
    #expect(labels.keys.allSatisfy { PrivatePortLabel.isAboutPorts($0) } && labels.compactMap(PrivatePortLabel.problem).isEmpty)
  }

  @Test(arguments: [("8l", "host"), ("80-90", "host"), ("70000", "host"), ("80", "hosts"), ("unpublished", "")])
  func `a mistyped label is a problem`(name: String, value: String) {
    #expect(PrivatePortLabel.problem(key: PrivatePortLabel.prefix + name, value: value) != nil)
  }
}
