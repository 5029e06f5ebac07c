import EnvoyAPI
import Networking

extension AdminRoutes {
  /// Only the process that has registered a workload gets its key.
  func workloadCredentials() async throws -> WorkloadCredentials {
    guard let process = client?.process, process > 0, let credentials = await node.xds.credentials(forRegistrar: process) else {
      throw AdminFailure(code: .notFound, message: "this process has registered no workload, or it has no certificate yet")
    }
    return credentials
  }
}
