import AdminProtocol
import Cluster
import Primitives

extension ClusterRuntime {
  /// Audits a refusal, and returns it as the client gets it.
  nonisolated func refuse(_ denial: DeniedAction) -> AdminFailure {
    denied(denial)
    return AdminFailure(code: .forbidden, message: "\(denial)")
  }
}
