import Distributed
import Membership
import Primitives
import Proxy
import Telemetry
import Traffic
import Transport

/// Answers for this node's data plane.
public distributed actor ProxyActor: MeshActor {
  public static let name = "proxy"
  public static let targets = ActorTargets.proxy

  private let publisher: SnapshotPublisher
  private let traffic: TrafficRecorder
  private let secrets: SecretBorrower?
  private let keySets: JWKSCache

  public init(
    publisher: SnapshotPublisher, traffic: TrafficRecorder, secrets: SecretBorrower? = nil, keySets: JWKSCache,
    actorSystem: SocketActorSystem
  ) {
    self.keySets = keySets
    self.secrets = secrets
    self.publisher = publisher
    self.traffic = traffic
    self.actorSystem = actorSystem
  }

  /// Returns when this node's workers serve the revision or a later one; the revision they serve.
  public distributed func awaitServing(revision: UInt64) async throws -> UInt64 {
    let served = try await publisher.awaitServing(revision: revision)
    if await secrets?.settle() == true { await publisher.refresh() }
    // Until its key set is there, a new rule refuses valid tokens.
    await keySets.follow(publisher)
    if await keySets.settle() { await publisher.refresh() }
    try await publisher.replaced.awaitServing(revision: revision)
    return served
  }

  /// Returns when this node's workers route by a signed row, or by a later one in its place.
  public distributed func awaitRouting(row: [UInt8]) async throws {
    guard case .rows(let rows, _)? = try? RegistryMessage(decoding: row), rows.count == 1,
      let signed = rows.first, let named = try? Row(payload: signed.payload)
    else { throw MeshError(.invalid, "not a registry entry") }
    try await publisher.awaitRouting(named.key, named.version)
  }

  /// The revision this node's workers serve.
  public distributed func servedRevision() async -> UInt64 { await publisher.servedRevision }

  /// Ports of the configuration that this node could not open.
  public distributed func unopenedPorts() async -> [UnopenedPort] { await publisher.serving?.unopened ?? [] }

  /// The calls to this node's workloads and gateways, by caller and operation.
  public distributed func recordedCalls() async -> CallReport { await publisher.recordedCalls() }

  /// How this node's dry-run policies would have decided.
  public distributed func dryRunCounts() async -> [DryRunCount] { await publisher.dryRunCounts() }

  /// The traffic from this node, and the cluster events that it has seen.
  public distributed func traffic(_ question: TrafficQuestion) async -> TrafficReport {
    var report = await traffic.report(question)
    report.release = question.release.flatMap(publisher.releases.report)
    return report
  }

  /// Requests that have passed here, as far as they are kept.
  public distributed func pastRequests(_ question: PastRequestQuestion) async -> PastRequestReport {
    await publisher.pastRequests(question)
  }

  /// Requests that have passed here since the caller's last look.
  public distributed func tap(_ question: TapQuestion) async -> TapReport { await publisher.tap(question) }
}
