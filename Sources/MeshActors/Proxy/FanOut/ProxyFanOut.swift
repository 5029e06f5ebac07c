import Cluster
import Membership
import Primitives
import Transport

/// Sends one query to the proxies of all nodes concurrently.
public struct ProxyFanOut: Sendable {
  public struct Outcome<Answer: Sendable>: Sendable {
    public var answers: [NodeName: Answer] = [:]
    /// Members that have not answered, each with the reason.
    public var missing: [NodeName: String] = [:]
  }

  private let cluster: ClusterRuntime
  private let system: SocketActorSystem

  public init(cluster: ClusterRuntime, system: SocketActorSystem) {
    self.cluster = cluster
    self.system = system
  }

  public func ask<Answer: Sendable>(
    within timeout: Duration, _ question: @escaping @Sendable (ProxyActor) async throws -> Answer
  ) async -> Outcome<Answer> {
    var outcome = Outcome<Answer>()
    let members = cluster.view.members.filter { $0.state != .left }
    for member in members where !member.state.isLive { outcome.missing[member.name] = "it is \(member.state)" }
    let answers = await ask(members.filter(\.state.isLive).map(\.name), within: timeout) { try await question($1) }
    for (node, answer) in answers {
      switch answer {
      case .success(let report): outcome.answers[node] = report
      case .failure(let error): outcome.missing[node] = error.message
      }
    }
    return outcome
  }

  func ask<Answer: Sendable>(
    _ nodes: [NodeName], within timeout: Duration, _ question: @escaping @Sendable (NodeName, ProxyActor) async throws -> Answer
  ) async -> [NodeName: Result<Answer, MeshError>] {
    let replies = await askAll(nodes) { node in await answer(of: node, within: timeout) { try await question(node, $0) } }
    return replies.reduce(into: [:]) { $0[$1.key] = $1.value }
  }

  private func answer<Answer: Sendable>(
    of node: NodeName, within timeout: Duration, _ question: @escaping @Sendable (ProxyActor) async throws -> Answer
  ) async -> Result<Answer, MeshError> {
    if let refusal = cluster.refusalToAsk(node) { return .failure(refusal) }
    do {
      return .success(
        try await RemoteCall.with(timeout: timeout) { try await question(ProxyActor.on(node, using: system)) })
    } catch {
      return .failure(error as? MeshError ?? MeshError(.unavailable, "\(error)"))
    }
  }
}
