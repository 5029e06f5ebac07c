import Cluster
import Membership
import Primitives
import Transport

/// Asks the proxies of all nodes the same, at the same time.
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

  /// - Parameter ignorance: what is said of a node whose version does not know the question.
  public func ask<Answer: Sendable>(
    within timeout: Duration, unless ignorance: String,
    _ question: @escaping @Sendable (ProxyActor) async throws -> Answer
  ) async -> Outcome<Answer> {
    var outcome = Outcome<Answer>()
    let members = cluster.view.members.filter { $0.state != .left }
    for member in members where !member.state.isLive { outcome.missing[member.name] = "it is \(member.state)" }
    let answers = await ask(members.filter(\.state.isLive).map(\.name), within: timeout) { try await question($1) }
    for (node, answer) in answers {
      switch answer {
      case .success(let report): outcome.answers[node] = report
      case .failure(let error): outcome.missing[node] = error.code == .unknownTarget ? ignorance : error.message
      }
    }
    return outcome
  }

  /// Not a tuple: as Swift 6.3 optimises a task group of those, the name is freed while it is in use.
  private struct Reply<Answer: Sendable>: Sendable {
    let node: NodeName
    let result: Result<Answer, MeshError>
  }

  func ask<Answer: Sendable>(
    _ nodes: [NodeName], within timeout: Duration, _ question: @escaping @Sendable (NodeName, ProxyActor) async throws -> Answer
  ) async -> [NodeName: Result<Answer, MeshError>] {
    await withTaskGroup(of: Reply<Answer>.self) { group in
      for node in nodes {
        group.addTask {
          let result = await answer(of: node, within: timeout) { try await question(node, $0) }
          return Reply(node: node, result: result)
        }
      }
      var answers: [NodeName: Result<Answer, MeshError>] = [:]
      for await reply in group { answers[reply.node] = reply.result }
      return answers
    }
  }

  private func answer<Answer: Sendable>(
    of node: NodeName, within timeout: Duration, _ question: @escaping @Sendable (ProxyActor) async throws -> Answer
  ) async -> Result<Answer, MeshError> {
    do {
      return .success(
        try await RemoteCall.with(timeout: timeout) { try await question(ProxyActor.on(node, using: system)) })
    } catch {
      return .failure(error as? MeshError ?? MeshError(.unavailable, "\(error)"))
    }
  }
}
