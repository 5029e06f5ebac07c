import Distributed
import Primitives
import Synchronization
import TestSupport
import Testing

@testable import ACMEControl
@testable import LoginControl
@testable import MeshActors
@testable import ModuleControl
@testable import RateLimitControl
@testable import Traffic
@testable import Transport

/// A change to a remote call is a reviewed difference, not a broken cluster.
@Suite struct RemoteCallsTests {
  private static let actors: [any MeshActor.Type] = [
    CertificateAuthorityActor.self, ChallengeActor.self, ConfigActor.self, CredentialActor.self, DiagnosisActor.self,
    DiscoveryActor.self, JoinSecretActor.self, LoginActor.self, ModuleActor.self, ProxyActor.self, RateLimitActor.self,
    ReachabilityActor.self, RelayActor.self,
  ]
  private let targets = actors.flatMap { $0.targets }

  @Test func `the calls have the signatures that are checked in`() {
    let lines = text(of: Repository.path("Tests/Support/remote-calls.txt")).split(separator: "\n")
    let listed = Set(lines.map(String.init))
    let present = Set(targets.map(\.signature))
    #expect(present.subtracting(listed).sorted() == [], "add new calls to remote-calls.txt")
    #expect(listed.subtracting(present).sorted() == [], "older nodes make these calls; other types need another function")
  }

  @Test func `the listed calls are those that have rights`() {
    #expect(targets.map(\.name).sorted() == CallRights.table.keys.sorted())
  }

  @Test func `released calls keep their names on the wire`() async throws {
    let allowance = RateLimitAllowance(budget: [], limit: 1, seconds: 1, nodes: 1, at: .zero, wallClock: 0)
    let ask = allowance.ask(at: .zero, waiting: 0)
    let loan = RateLimitLoan(
      count: 0, isLast: true, window: 0, millisecondsLeft: 0, lent: 0, borrowed: 0, share: 0, nodes: 1)
    try await expectReleasedNames(of: ConfigActor.self) { actor in
      _ = try? await actor.submit(ConfigChange(.rollBack(to: 1), author: "test"))
      _ = try? await actor.propose([])
      _ = try? await actor.propose([], for: "")
      _ = try? await actor.decidedRevision()
      _ = try? await actor.decidedStoreRevision()
      _ = try? await actor.secretsKey()
    }
    try await expectReleasedNames(of: CertificateAuthorityActor.self) { actor in
      _ = try? await actor.issueNodeCertificate(request: [])
      _ = try? await actor.issueWorkloadCertificate(request: [], row: [])
    }
    try await expectReleasedNames(of: JoinSecretActor.self) { actor in
      _ = try? await actor.present(knowing: [])
      _ = try? await actor.prepare([])
      _ = try? await actor.share()
      _ = try? await actor.keep([])
      _ = try? await actor.sealAnew()
    }
    try await expectReleasedNames(of: LoginActor.self) { actor in
      _ = try? await actor.key("")
      _ = try? await actor.refresh("", [])
      try? await actor.revoke("", [])
      _ = try? await actor.revoked("", [])
    }
    try await expectReleasedNames(of: ChallengeActor.self) { actor in _ = try? await actor.serve(0) }
    try await expectReleasedNames(of: ReachabilityActor.self) { actor in
      _ = try? await actor.connectBack()
      try? await actor.doubt()
    }
    try await expectReleasedNames(of: RelayActor.self) { actor in
      _ = try? await actor.collect(RelayRequest(nodes: [], within: .zero))
      _ = try? await actor.awaitRouting(RelayRequest(nodes: [], within: .zero))
    }
    try await expectReleasedNames(of: DiscoveryActor.self) { actor in _ = try? await actor.registryDigest() }
    try await expectReleasedNames(of: ModuleActor.self) { actor in
      _ = try? await actor.part("", 0)
      _ = try? await actor.meshWidePart("", 0)
    }
    try await expectReleasedNames(of: CredentialActor.self) { actor in
      _ = try? await actor.token([], [])
      _ = try? await actor.secrets(SecretRequest(secrets: [], row: [], revision: 0))
    }
    try await expectReleasedNames(of: RateLimitActor.self) { actor in
      _ = try? await actor.lend(ask)
      _ = try? await actor.giveBack([])
      try? await actor.note(RateLimitNote(ask, loan))
    }
    try await expectReleasedNames(of: ProxyActor.self) { actor in
      _ = try? await actor.awaitServing(revision: 1)
      try? await actor.awaitRouting(row: [])
      _ = try? await actor.servedRevision()
      _ = try? await actor.unopenedPorts()
      _ = try? await actor.recordedCalls()
      _ = try? await actor.dryRunCounts()
      _ = try? await actor.traffic(TrafficQuestion())
      _ = try? await actor.pastRequests(PastRequestQuestion(limit: 1))
      _ = try? await actor.tap(TapQuestion(number: 1, filter: TapFilter()))
    }
    try await expectReleasedNames(of: DiagnosisActor.self) { actor in
      _ = try? await actor.part("log")
      _ = try? await actor.inspect("explain", [])
    }
  }

  private func expectReleasedNames<Act: MeshActor>(of type: Act.Type, _ calls: (Act) async -> Void) async throws {
    let carrier = try RouteRecorder()
    try await calls(Act.on(NodeName("n2"), using: SocketActorSystem(carrier: carrier)))
    let sent = carrier.targets.withLock { $0 }
    #expect(!sent.isEmpty)
    #expect(sent == Set(Act.wireNames.values))
    for (function, name) in Act.wireNames { #expect(RemoteCallTarget(name).description.hasSuffix(".\(function)")) }
  }
}

/// Notes the targets that are announced, and takes no frame.
private final class RouteRecorder: FrameCarrier {
  let localNode: NodeName
  let targets = Mutex<Set<String>>([])

  init() throws { localNode = try NodeName("n1") }

  func link(to node: NodeName) -> LinkID? { LinkID(1) }
  func onFrame(_ kinds: [FrameKind], _ handler: @escaping @Sendable (LinkPeer, Frame) -> Void) {}
  func onLinkClosed(_ handler: @escaping @Sendable (LinkPeer, String) -> Void) {}

  func send(_ frame: Frame, on link: LinkID) -> SendResult {
    if let route = try? CallRoute(parsing: frame.body) { targets.withLock { _ = $0.insert(route.target) } }
    return .queueFull
  }
}
