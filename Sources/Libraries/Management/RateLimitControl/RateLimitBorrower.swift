import Cluster
import MeshActors
import Proxy
import Traffic
import Transport

/// Requests quota for this node's proxy from the nodes that own the global rate limit budgets.
public struct RateLimitBorrower: RateLimitLender {
  private let cluster: ClusterRuntime
  private let system: SocketActorSystem

  public init(cluster: ClusterRuntime, system: SocketActorSystem) {
    self.cluster = cluster
    self.system = system
  }

  public var nodes: Int { cluster.nodesInReach.count }

  public func lend(_ ask: QuotaRequest, then: @escaping @Sendable (RateLimitLoan?) -> Void) {
    Task(priority: .high) { then(await loan(for: ask)) }
  }

  /// Requests quota from the budget's owner, or from its successor if the owner does not respond.
  private func loan(for ask: QuotaRequest) async -> RateLimitLoan? {
    guard let owners = cluster.owners(ofRateLimit: ask.budget) else { return nil }
    var ask = ask
    for owner in [owners.owner, owners.next].compactMap({ $0 }) {
      let loan = try? await RemoteCall.with(timeout: RateLimitLimits.answerTime) {
        try await RateLimitActor.on(owner, using: system).lend(ask)
      }
      if let loan { return loan }
      ask.isLastTry = true
    }
    return nil
  }
}
