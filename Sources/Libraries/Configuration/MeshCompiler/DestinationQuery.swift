import SnapshotModel

/// A route's destination, with its host name fully qualified.
struct DestinationQuery: Hashable {
  var host: String
  var subset: String?
  /// The port that the route specifies, if any.
  var port: UInt16?
  /// The port on which the request arrived.
  var listenerPort: UInt16
  /// Whether a VirtualService names this destination. A Sidecar importing it may route there, but not call the host directly.
  var isOfVirtualService = false
  var isUDP = false
}

/// A resolved route destination. It has no cluster if the host, port or subset does not exist.
struct DestinationAnswer: Hashable {
  var cluster: ClusterIndex?
  var name: String
}
