import AdminProtocol
import Cluster
import FeatureSupport
import FoundationEssentials
import Membership
import MeshActors
import Primitives
import Transport

/// Queries that must go to a specific node, since only it has a workload's routes and its host's sockets. They use the admin
/// socket's JSON format, which every version reads.
public struct NodeInspection: Sendable {
  enum Subject: String {
    case explain, reachablePorts, keySets, trustDomain, healthFailures, probe, actors
  }

  struct Reply<Answer: Codable>: Codable {
    var answer: Answer?
    var failure: AdminFailure?
  }

  private static let timeout: Duration = .seconds(5)

  let cluster: ClusterRuntime
  let system: SocketActorSystem
  let snapshots: SnapshotPublisher

  func explain(_ request: ExplainRequest, on other: NodeName) async throws -> ExplainAnswer {
    try await ask(other, .explain, Array(JSONEncoder().encode(request)))
  }

  func keySets(_ names: [String], on other: NodeName) async throws -> PeerKeySets {
    try await ask(other, .keySets, Array(JSONEncoder().encode(names)))
  }

  func servesDomain(_ question: DomainRenaming.Question, on other: NodeName) async throws -> Bool {
    other == cluster.local.name
      ? await snapshots.serves(trustDomain: question.name, isShown: question.isShown)
      : try await ask(other, .trustDomain, Array(JSONEncoder().encode(question)))
  }

  func healthFailures(on other: NodeName) async throws -> [String: String] {
    try await ask(other, .healthFailures, [], within: .seconds(2))
  }

  func actors(on other: NodeName, within timeout: Duration) async throws -> [ActorInfo] {
    try await ask(other, .actors, [], within: timeout)
  }

  func probe(_ request: GatewayProbeRequest, on other: NodeName) async throws -> GatewayProbeResult {
    try await ask(other, .probe, Array(JSONEncoder().encode(request)), within: GatewayProbe.time)
  }

  /// Also returns the live nodes that did not respond.
  func reachablePorts(ofAllNodes: Bool) async -> (ports: [ReachablePort], missing: [MissingNode]) {
    let others = cluster.view.members.filter { ofAllNodes && $0.state.isLive && $0.name != cluster.local.name }.map(\.name)
    let own = await ownReachablePorts()
    let (found, missing) = await gather(from: others) { other -> [ReachablePort] in try await ask(other, .reachablePorts, []) }
    let ports = own + others.flatMap { found[$0] ?? [] }
    return (ports.sorted { ($0.node ?? "", $0.address) < ($1.node ?? "", $1.address) }, RequestSearch.list(missing))
  }

  /// Queries the nodes concurrently. `missing` says why a node did not respond.
  func gather<Answer: Sendable>(
    from nodes: [NodeName], _ question: @escaping @Sendable (NodeName) async throws -> Answer
  ) async -> (answers: [NodeName: Answer], missing: [NodeName: String]) {
    let replies = await askAll(nodes) { other -> Result<Answer, AdminFailure> in
      do { return .success(try await question(other)) } catch { return .failure(AdminFailure(error)) }
    }
    var answers: [NodeName: Answer] = [:]
    var missing: [NodeName: String] = [:]
    for reply in replies {
      switch reply.value {
      case .success(let answer): answers[reply.key] = answer
      case .failure(let failure): missing[reply.key] = failure.message
      }
    }
    return (answers, missing)
  }

  private func ask<Answer: Codable>(
    _ other: NodeName, _ subject: Subject, _ question: [UInt8], within timeout: Duration = Self.timeout
  ) async throws -> Answer {
    if let refusal = cluster.refusalToAsk(other) { throw AdminFailure(code: .forbidden, message: refusal.message) }
    let bytes: [UInt8]
    do {
      bytes = try await RemoteCall.with(timeout: timeout) {
        try await DiagnosisActor.on(other, using: system).inspect(subject.rawValue, question)
      }
    } catch let error as MeshError {
      throw AdminFailure(code: .unavailable, message: "node \(other) is not reached: \(error.message); ask on its host")
    }
    let reply = try JSONDecoder().decode(Reply<Answer>.self, from: Data(bytes))
    guard let answer = reply.answer else { throw reply.failure ?? AdminFailure(code: .internal, message: "an empty answer") }
    return answer
  }

  func ownReachablePorts() async -> [ReachablePort] {
    await (snapshots.serving?.reachablePorts(.ofThisHost) ?? []).map { port in
      var port = port
      port.node = cluster.local.name.string
      return port
    }
  }
}
