import Primitives
import Testing

@testable import Consensus

/// Classes, names and signed tokens, as the log decides them.
struct WorkerAdmissionTests {
  private var bench = ControlBench()
  private let shop = WorkerGrant(["shop", "bank/ledger"].compactMap(WorkerGrant.Entry.init(parsing:)))
  private let applied = Outcome.applied(revision: .zero)

  init() throws {
    _ = try bench.apply(.addTrustAnchor(node: name("n1"), certificate: [1]))
    _ = try bench.apply(.createToken(Self.token(1)))
    _ = try bench.apply(.changeRights(.expectWorkers(controlKey: [9], listed: [name("n1"), name("n2")])))
    _ = try bench.apply(
      .changeRights(.createToken(Self.token(2), TokenTerms(publicKey: [2], sealedAnswerSeed: [], grant: shop))))
    _ = try bench.apply(.changeRights(.createToken(Self.token(3), TokenTerms(publicKey: [3], sealedAnswerSeed: []))))
  }

  private static func token(_ number: UInt64) -> JoinToken {
    JoinToken(
      id: JoinTokenID(number), verifier: [UInt8](repeating: 0, count: 32), createdAt: 1, expiresAt: 100, uses: 9, author: "n1")
  }

  private mutating func join(_ node: String, by token: UInt64) throws -> Outcome? {
    let admitted = AdmittedNode(name: name(node), address: "127.0.0.9", locality: "", canIssue: true)
    let authority = Array("\(node) \(bench.state.applied.index)".utf8)
    return try bench.apply(.joinByToken(TokenJoin(token: JoinTokenID(token), node: admitted, certificate: authority, at: 2)))
  }

  @Test mutating func `one entry admits a node with the class and grant of its token`() throws {
    #expect(try join("w1", by: 2) == applied)
    #expect(try join("n4", by: 3) == applied)
    #expect(bench.state.rights.workers == [name("w1"): shop])
    #expect(try ControlState(restoring: bench.state.snapshot()) == bench.state)
  }

  @Test mutating func `no token whose key stands in the log outlasts the first worker token`() throws {
    #expect(try join("n4", by: 1) == .invalid(.tokenUnknown))
    #expect(try bench.apply(.createToken(Self.token(4))) == .invalid(.unsignedToken))
    #expect(bench.state.unsignedTokens.isEmpty)
  }

  @Test mutating func `a name keeps its class when its node is forgotten`() throws {
    _ = try [join("w1", by: 2), join("n4", by: 3)]
    for node in ["w1", "n4"] { _ = try bench.apply(.forgetNode(name(node))) }
    #expect(bench.state.rights.workers == [name("w1"): WorkerGrant([])])
    #expect(try bench.apply(.addTrustAnchor(node: name("w1"), certificate: [7])) == .invalid(.unknownNode))
    #expect(try bench.apply(.changeRights(.grant(name("w1"), shop))) == .invalid(.unknownNode))
    #expect(try join("w1", by: 3) == .invalid(.nameOfWorker))
    #expect(try join("n4", by: 2) == .invalid(.nameOfControlNode))
    #expect(try join("n2", by: 2) == .invalid(.nameOfControlNode))
    #expect(try join("w1", by: 2) == applied)
    #expect(bench.state.rights.workers == [name("w1"): shop] && !bench.state.needsToken(name("w1")))
  }

  @Test mutating func `a token for one name admits no other`() throws {
    let terms = TokenTerms(publicKey: [4], sealedAnswerSeed: [], grant: shop, node: name("w7"))
    _ = try bench.apply(.changeRights(.createToken(Self.token(4), terms)))
    #expect(try join("w1", by: 4) == .invalid(.tokenForAnotherName))
    #expect(try join("w7", by: 4) == applied)
  }

  @Test mutating func `a worker node gets no role and no vote`() throws {
    _ = try join("w1", by: 2)
    let grant = RoleGrant(role: .discovery, holder: name("w1"), epoch: RoleEpoch(1), at: 0, reason: "")
    #expect(try bench.apply(.assignRole(grant)) == .invalid(.workerHoldsNoRole))
    #expect(try bench.apply(.transferRole(.discovery, to: name("w1"))) == .invalid(.workerHoldsNoRole))
    let candidates = ["n1", "w1", "w2"].map { VoterCandidate(name: name($0), isAlive: true, isWorker: $0 != "n1") }
    let change = VoterSelection(target: 3).nextChange(
      local: name("n1"), configuration: ClusterConfiguration(voters: [name("n1")]), candidates: candidates, caughtUp: [])
    #expect(change == nil)
  }

  @Test func `hardening revokes unsigned tokens, and a forgotten node needs a token from then on`() throws {
    var plain = ControlBench()
    let announcement = ControlCommand.addTrustAnchor(node: name("n2"), certificate: [2])
    for command in [announcement, .forgetNode(name("n2")), .createToken(Self.token(1))] { _ = try plain.apply(command) }
    #expect(plain.state.rights == Rights())
    _ = try plain.apply(.changeRights(.harden(true)))
    #expect(plain.state.tokens.isEmpty)
    #expect(try plain.apply(announcement) == applied)
    _ = try plain.apply(.forgetNode(name("n2")))
    #expect(try plain.apply(announcement) == .invalid(.unknownNode))
  }

  @Test func `an upgraded cluster gets a control key once its unsigned tokens have expired, and a new one needs none`() throws {
    var upgraded = ControlBench()
    _ = try upgraded.apply(.createToken(Self.token(1)))
    #expect(!upgraded.state.wantsControlKey(at: 99) && upgraded.state.wantsControlKey(at: 100))
    var new = ControlBench()
    _ = try new.apply(.changeRights(.harden(true)))
    #expect(!new.state.wantsControlKey(at: 100) && bench.state.wantsControlKey(at: 0))
  }

  @Test mutating func `a revoked token and a backup keep no terms`() throws {
    #expect(bench.state.withoutKeys.tokens.isEmpty && bench.state.withoutKeys.rights.admissions.terms.isEmpty)
    _ = try bench.apply(.revokeToken(JoinTokenID(2)))
    #expect(Array(bench.state.rights.admissions.terms.keys) == [JoinTokenID(3)])
  }

  @Test(arguments: ["", "/", "shop/", "/reviews", "a/b/c", "Shop", "*"])
  func `a grant names a namespace and at most one account`(_ text: String) { #expect(WorkerGrant.Entry(parsing: text) == nil) }
}
