import MeshObjects

/// The clients whose view is compiled: a namespace, and the labels that some rule asks for.
struct ClientScope: Hashable {
  var namespace: String
  var labels: [String: String]
  /// Gateways see everything, whatever a Sidecar says.
  var isGateway = false
  /// The `egress` of the client's Sidecar whose own listener this is about; nil: all that the client sees.
  var egress: Int?
  /// The Gateway whose own certificate its backends are shown.
  var gateway: ObjectKey?
  var clusterPatches: [MatchedClusterPatch] = []
}
