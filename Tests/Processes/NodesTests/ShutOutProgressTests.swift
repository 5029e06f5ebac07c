import Consensus
import Primitives
import Testing

@testable import Admin

@Suite struct ShutOutProgressTests {
  /// Whether the shut-out counts as applied before the first entry, and after each.
  private func verdicts(on node: NodeName, after commands: [ControlCommand]) throws -> [Bool] {
    var state = ControlState()
    func apply(_ command: ControlCommand) throws {
      _ = try state.apply(LogEntry(index: state.applied.index.next, term: Term(1), payload: .command(command.encoded())))
    }
    try apply(.addTrustAnchor(node: node, certificate: [1]))
    try apply(.setPosture(node, .gone))
    let progress = ShutOutProgress(of: node, from: state)
    return try [progress.isApplied(in: state)]
      + commands.map {
        try apply($0)
        return progress.isApplied(in: state)
      }
  }

  @Test func `a node that is forgotten is not shut out before its name is denied`() throws {
    let node = try NodeName("n3")
    #expect(try verdicts(on: node, after: [.forgetNode(node), .setPosture(node, .gone)]) == [false, false, true])
  }

  @Test func `the wait also ends when the node has come back between the two entries`() throws {
    let node = try NodeName("n3")
    let commands: [ControlCommand] = [
      .forgetNode(node), .addTrustAnchor(node: node, certificate: [1]), .setPosture(node, .gone),
    ]
    #expect(try verdicts(on: node, after: commands) == [false, false, false, true])
  }
}
