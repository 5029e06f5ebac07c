import SnapshotModel

/// A destination as a rule names it, its host resolved.
struct DestinationQuery: Hashable {
  var host: String
  var subset: String?
  /// As written.
  var port: UInt16?
  /// Where the request entered.
  var listenerPort: UInt16
  /// A Sidecar that imports a VirtualService imports its destinations with it, though not under their own names.
  var isOfVirtualService = false
  var isUDP = false
}

/// Where a destination leads; no cluster when the host, port or subset does not exist.
struct DestinationAnswer: Hashable {
  var cluster: ClusterIndex?
  var name: String
}
