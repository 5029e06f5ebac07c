import SnapshotModel

/// One service port for opaque connections, with everything that decided it.
final class CachedTCPService: Sendable {
  let service: TCPService
  /// Names and addresses that clients write for it.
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
