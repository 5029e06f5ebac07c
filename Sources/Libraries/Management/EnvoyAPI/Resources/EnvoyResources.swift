import AdminProtocol
import SnapshotModel

/// The resources of a workload whose sidecar, or gateway, is an Envoy.
final class EnvoyResources: ResourceSource {
  let workload: LocalWorkload
  private let shared: SharedResources
  private let translation: Translation
  private let own: [ResourceType: [Resource]]
  private let outbound: SharedResources.Routes?

  init(
    localWorkload index: Int, _ role: XDSRole, _ credentials: WorkloadCredentials, _ inputs: ResourceInputs,
    _ shared: SharedResources
  ) {
    self.shared = shared
    workload = inputs.snapshot.localWorkloads[index]
    translation = Translation(inputs.snapshot)
    translation.noteFilters(of: workload)
    var parts = EnvoyListeners(workload: workload, inputs: inputs, translation: translation)
    if case .envoySidecar(let meshPort, let outboundPort) = role {
      parts.addSidecar(meshPort: meshPort, outboundPort: outboundPort)
      outbound = shared.routes(ofSidecarTable: workload.outbound)
    } else {
      parts.addGateway(inputs.snapshot.envoyGateways.filter { $0.localWorkload == index })
      outbound = nil
    }
    let secrets = (EnvoyTLS.secrets(credentials) + parts.secrets).map { Resource($0.name, $0) }
    let clusters = parts.clusters.map { Resource($0.name, $0) }
    var routes = parts.routes.map { Resource($0.name, $0) }
    if let outbound { routes.append(outbound.resource) }
    own = [
      .secret: secrets, .cluster: [EnvoyCluster.relayCluster] + clusters, .routes: routes,
      .listener: [EnvoyCluster.relayListener] + parts.listeners,
    ]
  }

  var snapshot: MeshSnapshot { shared.snapshot }
  var revision: UInt64 { snapshot.revision }

  var limitations: Set<String> {
    translation.limitations.union(outbound?.limitations ?? []).union(destinations.compactMap(\.limitation))
  }

  func all(_ type: ResourceType) -> [Resource] {
    own[type, default: []] + (type == .cluster ? destinations.map(\.cluster) : [])
  }

  func resource(_ type: ResourceType, named name: String) -> Resource? {
    guard type == .cluster || type == .endpoints, let reference = reference(name) else {
      return own[type]?.first { $0.name == name }
    }
    let resources = shared.resources(of: reference)
    return type == .cluster ? resources.cluster : resources.endpoints
  }

  func reference(_ cluster: String) -> ClusterReference? { translation.clusters[cluster] ?? outbound?.clusters[cluster] }

  private var destinations: [SharedResources.ClusterResources] {
    (outbound?.clusters ?? [:]).merging(translation.clusters) { $1 }.values.map(shared.resources)
  }
}
