import Cluster
import HTTPServer
import Transport

/// Fetches JWT-SVIDs for a worker node's workloads from control nodes, since nobody trusts a worker node's own key.
public struct JWTSVIDFetcher: Sendable {
  private let cluster: ClusterRuntime
  private let system: SocketActorSystem

  public init(cluster: ClusterRuntime, system: SocketActorSystem) {
    self.cluster = cluster
    self.system = system
  }

  /// Whether this node has to fetch tokens. A control node signs its own.
  var isNeeded: Bool { cluster.isWorker }

  func token(of workload: WorkloadKey?, for audiences: [String]) async throws(WorkloadAPI.Refusal) -> [UInt8] {
    guard let workload, let entry = await cluster.signedEntry(namespace: workload.namespace, name: workload.name) else {
      throw WorkloadAPI.Refusal(.unavailable, "the workload is not registered")
    }
    do {
      return try await CredentialActor.ask(cluster, system) { try await $0.token(audiences, entry) }
    } catch let error as MeshError where error.code == .invalid {
      throw WorkloadAPI.Refusal(.invalidArgument, error.message)
    } catch {
      throw WorkloadAPI.Refusal(.unavailable, "control nodes sign the tokens of a worker node, and none did: \(error)")
    }
  }
}
