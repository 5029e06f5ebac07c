import Distributed
import Inspection
import Membership
import Networking
import Proxy
import Telemetry
import Traffic
import Transport

/// Serves remote queries about this node's data plane.
public distributed actor ProxyActor: MeshActor {
  public static let name = "proxy"
  public static let errorTypes: [any (Error & Codable).Type] = [UnstoredRevision.self]
  public static let targets = [
    MeshTarget("awaitServing(revision:)", order: .concurrent) { (actor: ProxyActor, revision: UInt64) in
      try await actor.awaitServing(revision: revision)
    },
    MeshTarget("awaitRouting(row:)", order: .concurrent) { (actor: ProxyActor, entry: [UInt8]) in
      try await actor.awaitRouting(row: entry)
    },
    MeshTarget("portOwner(at:)", order: .concurrent) { (actor: ProxyActor, address: String) in
      try await actor.portOwner(at: address)
    },
    MeshTarget("servedRevision()") { (actor: ProxyActor) in try await actor.servedRevision() },
    MeshTarget("unopenedPorts()") { (actor: ProxyActor) in try await actor.unopenedPorts() },
    MeshTarget("recordedCalls()") { (actor: ProxyActor) in try await actor.recordedCalls() },
    MeshTarget("traffic(_:)", order: .concurrent) { (actor: ProxyActor, question: TrafficQuestion) in
      try await actor.traffic(question)
    },
    MeshTarget("dryRunCounts()") { (actor: ProxyActor) in try await actor.dryRunCounts() },
    MeshTarget("pastRequests(_:)", order: .concurrent) { (actor: ProxyActor, question: PastRequestQuestion) in
      try await actor.pastRequests(question)
    },
    MeshTarget("tap(_:)", order: .concurrent) { (actor: ProxyActor, question: TapQuestion) in try await actor.tap(question) },
  ]

  private let publisher: SnapshotPublisher
  private let traffic: TrafficRecorder
  private let replaced: ReplacedProcesses
  private let fetchMissing: @Sendable () async -> Void
  private let awaitStored: @Sendable (UInt64) async throws -> Void
  private let releaseReport: @Sendable (ReleaseQuestion) -> ReleaseReport?

  /// - Parameters:
  ///   - fetchMissing: returns when what the served revision refers to, such as Secrets and key sets, is served too.
  ///   - awaitStored: returns when a served revision is on the disk.
  package init(
    publisher: SnapshotPublisher, traffic: TrafficRecorder, replaced: ReplacedProcesses, actorSystem: SocketActorSystem,
    releaseReport: @escaping @Sendable (ReleaseQuestion) -> ReleaseReport?, fetchMissing: @escaping @Sendable () async -> Void,
    awaitStored: @escaping @Sendable (UInt64) async throws -> Void
  ) {
    self.awaitStored = awaitStored
    self.replaced = replaced
    self.fetchMissing = fetchMissing
    self.releaseReport = releaseReport
    self.publisher = publisher
    self.traffic = traffic
    self.actorSystem = actorSystem
  }

  /// Waits until this node's proxy threads serve the revision or a later one, and returns the revision served.
  ///
  /// A node that restarts alone serves what is on its disk, so this also waits until the revision is stored.
  ///
  /// - Throws: `UnstoredRevision` if the disk refuses it.
  public distributed func awaitServing(revision: UInt64) async throws -> UInt64 {
    let served = try await publisher.awaitServing(revision: revision)
    await fetchMissing()
    try await replaced.awaitServing(revision: revision)
    try await awaitStored(revision)
    return served
  }

  /// Returns once this node's proxy routes by the signed registry entry, or by a later version of it.
  public distributed func awaitRouting(row entry: [UInt8]) async throws {
    guard case .entries(let entries, _)? = try? RegistryMessage(decoding: entry), entries.count == 1,
      let signed = entries.first, let named = try? RegistryEntry(payload: signed.payload)
    else { throw MeshError(.invalid, "not a registry entry") }
    try await publisher.awaitRouting(named.key, named.version)
  }

  /// Who listens at an undeclared port of this host.
  ///
  /// - Parameter address: `IP:PORT`
  public distributed func portOwner(at address: String) async throws -> PortOwner {
    // Until its workloads have registered again, a new process would take their listeners for those of other programs.
    guard await !publisher.isHolding else { throw MeshError(.unavailable, "this node is starting") }
    return (try? SocketAddress(parsing: address)).map(publisher.runtime.owner) ?? .nobody
  }

  public distributed func servedRevision() async -> UInt64 { await publisher.servedRevision }

  /// Ports of the configuration that this node could not open.
  public distributed func unopenedPorts() async -> [UnopenedPort] { await publisher.unopenedPorts() }

  /// The calls to this node's workloads and gateways, by caller and operation.
  public distributed func recordedCalls() async -> CallReport { await publisher.runtime.recordedCalls() }

  /// How this node's dry-run policies would have decided.
  public distributed func dryRunCounts() async -> [DryRunCount] { await publisher.runtime.dryRunCounts() }

  /// The traffic from this node, and the cluster events that it has seen.
  public distributed func traffic(_ question: TrafficQuestion) async -> TrafficReport {
    var report = await traffic.report(question)
    report.release = question.release.flatMap(releaseReport)
    return report
  }

  /// The retained records of requests that passed through this node.
  public distributed func pastRequests(_ question: PastRequestQuestion) async -> PastRequestReport {
    await publisher.runtime.pastRequests(question)
  }

  /// The requests that have passed through this node since the caller's last poll.
  public distributed func tap(_ question: TapQuestion) async -> TapReport { await publisher.runtime.tap(question) }
}
