import Primitives
import Synchronization
import TestSupport
import Testing

@testable import Networking
@testable import Transport

@Suite("Links on demand", .timeLimit(.minutes(5))) struct UnusedLinkTests {
  @Test func `a link that nobody keeps is closed, and the next frame opens another`() async throws {
    let inbox = Mutex<[[UInt8]]>([])
    let near = try LinkNode("a", Credentials("a").link())
    let far = try LinkNode("b", Credentials("b").link()) { $0.onFrame(.raft) { _, body in inbox.withLock { $0.append(body) } } }
    for node in [near, far] { node.network.setPeers([:], closingOthersAfter: .milliseconds(100)) }
    near.network.learn(far.name, at: far.address)
    near.network.send(.raft, .urgent, to: far.name, body: [1])
    for down in [try await near.log.down("b"), try await far.log.down("a")] {
      #expect(down.text == "it was not used" && down.cause == .closed)
    }
    near.network.send(.raft, .urgent, to: far.name, body: [2])
    try await eventually("both frames to arrive") { inbox.withLock { $0 } == [[1], [2]] }
    await near.stop()
    await far.stop()
  }

  @Test(arguments: [true, false]) func `a link stays while its peer keeps it, or keeps all`(keepsAll: Bool) async throws {
    let near = try LinkNode("a", Credentials("a").link())
    let far = try LinkNode("b", Credentials("b").link())
    let other = try LinkNode("c", Credentials("c").link())
    near.network.setPeers([far.name: far.address])
    _ = try await far.log.up("a")
    far.network.setPeers(keepsAll ? [:] : [near.name: near.address], closingOthersAfter: keepsAll ? nil : .milliseconds(100))
    for node in [near, other] { node.network.setPeers([:], closingOthersAfter: .milliseconds(100)) }
    // The younger link to a third node shows that the time for closing has passed.
    near.network.learn(other.name, at: other.address)
    near.network.send(.raft, .urgent, to: other.name, body: [1])
    _ = try await near.log.down("c")
    #expect(await near.network.statistics().map(\.node) == [far.name])
    for node in [near, far, other] { await node.stop() }
  }
}
