import Consensus
import Membership
import Primitives
import Testing

@testable import Cluster
@testable import Transport

@Suite struct PeerRightsTests {
  private let local: NodeName
  private let peer: NodeName
  private let key = [UInt8](repeating: 1, count: 32)

  init() throws { (local, peer) = (try NodeName("n1"), try NodeName("n2")) }

  private func state(after commands: [ControlCommand]) throws -> ControlState {
    var state = ControlState()
    for command in commands {
      _ = try state.apply(LogEntry(index: state.applied.index.next, term: Term(1), payload: .command(command.encoded())))
    }
    return state
  }

  private func peerClass(_ trust: LinkTrust, after commands: [ControlCommand]) throws -> PeerClass {
    PeerClass(of: LinkPeer(node: peer, link: LinkID(1), trust: trust), in: try state(after: commands), on: local)
  }

  private func token(grant: WorkerGrant?) -> [ControlCommand] {
    let token = JoinToken(id: JoinTokenID(7), verifier: key, createdAt: 1, expiresAt: 9, uses: 1, author: "n1")
    return [
      .addTrustAnchor(node: local, certificate: [1]), .changeRights(.expectWorkers(controlKey: key, listed: [])),
      .changeRights(.createToken(token, TokenTerms(publicKey: key, sealedAnswerSeed: key, grant: grant))),
    ]
  }

  private var join: ControlCommand {
    let node = AdmittedNode(name: peer, address: "127.0.0.2", locality: "", canIssue: true)
    return .joinByToken(TokenJoin(token: JoinTokenID(7), node: node, certificate: [2], at: 2))
  }

  @Test func `a peer that the log lacks counts as a control node only by a control node's key`() throws {
    #expect(try peerClass(.joinSecret, after: []) == .joiningControl)
    #expect(try peerClass(.token(7), after: token(grant: nil)) == .joiningControl)
    #expect(try peerClass(.token(7), after: token(grant: WorkerGrant([]))) == .unknown)
    #expect(try peerClass(.token(8), after: token(grant: nil)) == .unknown)
    #expect(try peerClass(.bundle, after: []) == .unknown)
    #expect(try peerClass(.ownToken, after: []) == .joiningControl)
    #expect(try peerClass(.ownToken, after: token(grant: nil)) == .unknown)
  }

  @Test func `a worker node is no more than that, and less once it is forgotten`() throws {
    let joined = token(grant: WorkerGrant([])) + [join]
    #expect(try peerClass(.joinSecret, after: joined) == .worker)
    #expect(try peerClass(.bundle, after: joined + [.setDesiredState(peer, .gone)]) == .unknown)
    #expect(try peerClass(.joinSecret, after: joined + [.forgetNode(peer)]) == .unknown)
  }

  @Test func `a node tells classes apart before its log has a worker node, and its entry shows that`() throws {
    let commands = token(grant: WorkerGrant([]))
    let (before, prepared) = (try state(after: Array(commands.prefix(1))), try state(after: commands))
    #expect(before.nodeClasses == nil)
    #expect(prepared.nodeClasses == NodeClasses(controlNodes: [local], workerNodes: [:]))
    #expect(prepared.trust.version > before.trust.version)
  }

  @Test func `a control node that is being forgotten still votes`() throws {
    let gone = token(grant: nil) + [join, .setDesiredState(peer, .gone)]
    #expect(try peerClass(.bundle, after: gone) == .departingControl && PeerClass.departingControl.speaksForTheLog)
    #expect(try peerClass(.joinSecret, after: gone + [.forgetNode(peer), .setDesiredState(peer, .gone)]) == .unknown)
  }

  @Test func `an early pull waits for its turn, and holds up no other peer`() {
    var pacer = PullPacer()
    let pulls = (0..<3).map { CatchUpMessage.pullState(at: nil, offset: $0) }
    var admitted = [pacer.admits(pulls[0], from: peer, at: .zero)]
    pacer.responded(to: peer, bytes: 250_000, at: .zero)
    admitted += [(1, peer), (2, peer), (0, local)].map { pacer.admits(pulls[$0], from: $1, at: .zero) }
    #expect(admitted == [true, false, false, true] && pacer.nextDeadline == .zero + .milliseconds(12))
    let due = [11, 12, 13].map { pacer.takeDue(at: .zero + .milliseconds($0)) }
    #expect(due == [[:], [peer: pulls[2]], [:]] && pacer.nextDeadline == .distantFuture)
  }
}
