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
  private enum Subject: String {
    case explain, reachablePorts, keySets, hardening, isHardened, trustDomain, healthFailures, probe, actors
  }

  private struct Reply<Answer: Codable>: Codable {
    var answer: Answer?
    var failure: AdminFailure?
  }

  private static let timeout: Duration = .seconds(5)

  let node: NodeServices

  public init(node: NodeServices) { self.node = node }

  // MARK: Asking

  func explain(_ request: ExplainRequest, on other: NodeName) async throws -> ExplainAnswer {
    try await ask(other, .explain, Array(JSONEncoder().encode(request)))
  }

  func keySets(_ names: [String], on other: NodeName) async throws -> PeerKeySets {
    try await ask(other, .keySets, Array(JSONEncoder().encode(names)))
  }

  func hardeningFindings(on other: NodeName) async throws -> [HardeningFinding] {
    other == node.name
      ? await NodeFindings(node: node).all() : try await ask(other, .hardening, [], within: HardeningLimits.answerTime)
  }

  func servesHardened(on other: NodeName) async throws -> Bool {
    other == node.name ? await servesHardened : try await ask(other, .isHardened, [])
  }

  func servesDomain(_ question: DomainRenaming.Question, on other: NodeName) async throws -> Bool {
    other == node.name
      ? await node.snapshots.serves(trustDomain: question.name, isShown: question.isShown)
      : try await ask(other, .trustDomain, Array(JSONEncoder().encode(question)))
  }

  func healthFailures(on other: NodeName) async throws -> [String: String] {
    other == node.name ? await HealthFailures(node: node).own() : try await ask(other, .healthFailures, [], within: .seconds(2))
  }

  func actors(on other: NodeName, within timeout: Duration) async throws -> [ActorInfo] {
    if other == node.name { return await ActorDirectory(node: node).own() }
    do { return try await ask(other, .actors, [], within: timeout) } catch let failure as AdminFailure
      where failure.code == .notFound
    {
      throw AdminFailure(code: .notFound, message: "node \(other) is of an earlier version, which counts no calls")
    }
  }

  /// Detects the version by querying `healthFailures`, which was added in 0.3.0. Remove this with `VersionGate`.
  public static func version(of other: NodeName, using system: SocketActorSystem) async -> PeerVersion {
    do {
      let bytes = try await RemoteCall.with(timeout: timeout) {
        try await DiagnosisActor.on(other, using: system).inspect(Subject.healthFailures.rawValue, [])
      }
      let reply = try? JSONDecoder().decode(Reply<[String: String]>.self, from: Data(bytes))
      return reply?.failure?.code == .notFound ? .tooOld : .supported
    } catch {
      switch (error as? MeshError)?.code {
      case .unknownTarget: return .tooOld
      // This node is not in the peer's Raft log, so the peer accepts no entries from it. Retries would fill its audit log.
      case .unauthorized: return .supported
      default: return .unanswered
      }
    }
  }

  func probe(_ request: GatewayProbeRequest, on other: NodeName) async throws -> GatewayProbeResult {
    other == node.name
      ? await GatewayProbe(node: node).here(request)
      : try await ask(other, .probe, Array(JSONEncoder().encode(request)), within: GatewayProbe.time)
  }

  /// Also returns the live nodes that did not respond.
  func reachablePorts(ofAllNodes: Bool) async -> (ports: [ReachablePort], missing: [MissingNode]) {
    let others = node.cluster.view.members.filter { ofAllNodes && $0.state.isLive && $0.name != node.name }.map(\.name)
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
    if let refusal = node.cluster.refusalToAsk(other) { throw AdminFailure(code: .forbidden, message: refusal.message) }
    let bytes: [UInt8]
    do {
      bytes = try await RemoteCall.with(timeout: timeout) {
        try await DiagnosisActor.on(other, using: node.system).inspect(subject.rawValue, question)
      }
    } catch let error as MeshError {
      throw AdminFailure(code: .unavailable, message: "node \(other) is not reached: \(error.message); ask on its host")
    }
    let reply = try JSONDecoder().decode(Reply<Answer>.self, from: Data(bytes))
    guard let answer = reply.answer else { throw reply.failure ?? AdminFailure(code: .internal, message: "an empty answer") }
    return answer
  }

  // MARK: Answering

  public func answer(_ subject: String, _ question: [UInt8]) async throws -> [UInt8] {
    do {
      switch Subject(rawValue: subject) {
      case .explain:
        let request = try JSONDecoder().decode(ExplainRequest.self, from: Data(question))
        return try Self.encoded(Reply(answer: await RequestExplainer(node: node).explainHere(request)))
      case .reachablePorts: return try Self.encoded(Reply(answer: await ownReachablePorts()))
      case .keySets:
        let names = try JSONDecoder().decode([String].self, from: Data(question))
        return try Self.encoded(Reply(answer: await PeerKeySets(names, of: node.snapshots)))
      case .hardening: return try Self.encoded(Reply(answer: await NodeFindings(node: node).all()))
      case .isHardened: return try Self.encoded(Reply(answer: await servesHardened))
      case .healthFailures: return try Self.encoded(Reply(answer: await HealthFailures(node: node).own()))
      case .actors: return try Self.encoded(Reply(answer: await ActorDirectory(node: node).own()))
      case .probe:
        let request: GatewayProbeRequest = try JSONDecoder().decode(GatewayProbeRequest.self, from: Data(question))
        return try Self.encoded(Reply(answer: await GatewayProbe(node: node).here(request)))
      case .trustDomain:
        let asked: DomainRenaming.Question = try JSONDecoder().decode(DomainRenaming.Question.self, from: Data(question))
        return try Self.encoded(Reply(answer: await servesDomain(asked, on: node.name)))
      case nil: throw AdminFailure(code: .notFound, message: "node \(node.name) is of an earlier version; ask on its host")
      }
    } catch {
      return try Self.encoded(Reply<Bool>(failure: AdminFailure(error)))
    }
  }

  private static func encoded(_ reply: some Encodable) throws -> [UInt8] { Array(try JSONEncoder().encode(reply)) }

  private var servesHardened: Bool { get async { await node.snapshots.serving?.isHardened ?? false } }

  private func ownReachablePorts() async -> [ReachablePort] {
    await (node.snapshots.serving?.reachablePorts(.ofThisHost) ?? []).map { port in
      var port = port
      port.node = node.name.string
      return port
    }
  }
}
