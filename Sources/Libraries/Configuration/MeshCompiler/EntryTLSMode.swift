import MeshObjects
import Primitives

/// The default TLS mode for a manually configured endpoint (Istio's `tlsMode` label).
enum EntryTLSMode {
  static let label = "security.istio.io/tlsMode"

  case plain
  /// Use mutual TLS if a mesh workload is registered at the address. Having a service account selects this mode.
  case mutualIfRegistered
  /// Always use mutual TLS, as the `tlsMode` label requires.
  case mutual

  init(_ labels: [String: String], serviceAccount: String) {
    switch labels[Self.label] {
    case "istio": self = .mutual
    case nil: self = serviceAccount.isEmpty ? .plain : .mutualIfRegistered
    default: self = .plain
    }
  }
}

extension WorkloadEntry {
  /// The labels used for subsets and failover priority: the endpoint's own, plus Istio's label for its network.
  var endpointLabels: [String: String] {
    network.isEmpty ? labels : labels.merging(["topology.istio.io/network": network]) { own, _ in own }
  }
}

extension ServiceEntry {
  var singleAddresses: [String] { addresses.filter { !$0.utf8.contains(ASCII.slash) } }
}
