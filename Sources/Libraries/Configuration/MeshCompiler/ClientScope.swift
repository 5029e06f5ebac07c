import MeshObjects

/// Identifies clients that share a route table: their namespace, and those labels that some rule matches on.
struct ClientScope: Hashable {
  var namespace: String
  var labels: [String: String]
  /// Gateways see everything, whatever a Sidecar says.
  var isGateway = false
  /// The index of the Sidecar `egress` listener being compiled, or nil for everything that the client sees.
  var egress: Int?
  /// The Gateway whose client certificate is presented to backends.
  var gateway: ObjectKey?
  var clusterPatches: [MatchedClusterPatch] = []
}
