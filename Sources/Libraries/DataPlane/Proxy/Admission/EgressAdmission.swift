import Traffic

/// A call that leaves the mesh for a service with policies. The client's node enforces them, as no workload stands behind the service.
final class EgressAdmission {
  /// An index into the snapshot's services.
  let service: Int
  let policies: InboundPolicies
  let host: String
  let port: UInt16
  var hasPassed = false

  /// Returns nil if the service has no policies, or if the client specified an address rather than a service.
  init?(to service: Int?, at host: String, _ port: UInt16, in state: ServingState) {
    guard let service, let policies = state.egressPolicies?.policies(forService: service) else { return nil }
    self.service = service
    self.policies = policies
    self.host = host
    self.port = port
  }

  func leads(to host: String, _ port: UInt16) -> Bool { (self.host, self.port) == (host, port) }
}
