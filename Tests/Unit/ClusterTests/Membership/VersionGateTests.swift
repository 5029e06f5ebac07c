import Testing

@testable import Cluster
@testable import Transport

@Suite struct VersionGateTests {
  private var gate: VersionGate = VersionGate()

  private mutating func receive(_ kind: FrameKind, on link: UInt64 = 1) -> VersionGate.Step {
    gate.receive(Frame(kind: kind, lane: .urgent, body: []), on: LinkID(link))
  }

  private mutating func learn(_ version: PeerVersion) -> [FrameKind] { gate.learn(version, on: LinkID(1)).map(\.kind) }

  @Test mutating func `frames about the log wait for the version, and then pass in their order`() {
    #expect(receive(.catchUp) == .holdAndAsk)
    #expect(receive(.membership) == .pass)
    #expect(receive(.raft) == .hold)
    #expect(learn(.supported) == [.catchUp, .raft])
    #expect(receive(.raft) == .pass)
  }

  @Test mutating func `a peer that is too old is not heard, and its next link is judged anew`() {
    _ = receive(.catchUp)
    #expect(learn(.tooOld) == [])
    #expect(receive(.catchUp) == .hold)
    #expect(receive(.catchUp, on: 2) == .holdAndAsk)
  }

  @Test mutating func `a peer that has not answered is asked again`() {
    _ = receive(.raft)
    #expect(learn(.unanswered) == [])
    #expect(receive(.raft) == .holdAndAsk)
  }

  @Test mutating func `the frames that wait are bounded`() {
    for _ in 0...VersionGate.heldMax { _ = receive(.raft) }
    #expect(learn(.supported).count == VersionGate.heldMax)
  }
}
