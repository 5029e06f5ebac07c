import MeshObjects
import SnapshotModel

/// A workload behind a service, found by the rules that endpoints are compiled with.
public struct ServiceBackend: Sendable {
  public let workload: WorkloadRecord
  /// The workload's port for each port of the service; nil where it has none.
  public let ports: [UInt16?]

  /// - Parameter definition: nil for a service that workloads imply.
  public static func all(of service: Service, definition: KubernetesService?, among workloads: [WorkloadRecord]) -> [Self] {
    let targets = service.ports.map { port in definition?.ports.first { $0.port == port.number && !$0.isUDP }?.targetPort }
    let selector = definition?.selector ?? DefaultGatewayService.selector(of: service, among: workloads)
    let entry = ServiceCatalog.Entry(
      service: service, targets: targets, source: .workloads(selector: selector), exportTo: ["*"],
      definition: nil, created: .max, subjectAltNames: [])
    return workloads.filter { EndpointCompiler.selects(entry, $0) }.map { workload in
      if workload.isNodeGateway {
        return ServiceBackend(
          workload: workload, ports: service.ports.indices.map { workload.gatewayPort(for: entry, port: $0) })
      }
      let places = service.ports.indices.map { EndpointCompiler.target(of: entry, port: $0, in: workload) }
      return ServiceBackend(workload: workload, ports: places.map { place in place.map { workload.ports[$0].port } })
    }
  }
}
