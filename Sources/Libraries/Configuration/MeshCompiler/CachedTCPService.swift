import SnapshotModel

/// The compiled TCP routing for one service port, with the inputs that it was compiled from.
final class CachedTCPService: Sendable {
  let service: TCPService
  /// The host names and addresses by which clients can reach the service.
  let names: [String]
  let rules: VirtualServiceIndex.Entry?
  let dependencies: DestinationDependencies

  init(
    _ service: TCPService, names: [String], rules: VirtualServiceIndex.Entry?, dependencies: DestinationDependencies
  ) {
    self.service = service
    self.names = names
    self.rules = rules
    self.dependencies = dependencies
  }
}
