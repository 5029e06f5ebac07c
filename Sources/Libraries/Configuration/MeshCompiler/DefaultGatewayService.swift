import MeshObjects
import SnapshotModel

/// `istio-ingressgateway.istio-system`, the Service that Istio's installer puts in front of the default gateways.
///
/// The default gateways' registry entries list no ports, so the Service cannot take its ports from them. It has port 80 or 443
/// only if a Gateway opens that port on the default gateways, so that no endpoint points to a closed port.
enum DefaultGatewayService {
  private static let gateway = GatewayDefinition.nodeDefault
  static let name = WorkloadStore.ServiceName(namespace: gateway.namespace, name: gateway.name)

  static func isBackend(_ record: WorkloadRecord) -> Bool {
    record.isNodeGateway && record.service == nil && record.name == name.name && record.namespace == name.namespace
  }

  /// Returns the default gateway Service's selector. It is empty for other services implied by workload registrations.
  static func selector(of service: Service, among workloads: [WorkloadRecord]) -> [String: String] {
    let isThis = service.name == name.name && service.namespace == name.namespace
    return isThis && !workloads.contains { $0.service == name.name } ? gateway.labels : [:]
  }

  /// nil while no default gateway runs, or no Gateway opens one of the two ports.
  static func entry(_ objects: inout ConfigStore, _ workloads: WorkloadStore, _ settings: MeshSettings) -> ServiceCatalog.Entry?
  {
    let records = workloads.indices(in: name.namespace, selector: gateway.labels).lazy.map { workloads.entries[$0].record }
    guard let record = records.first(where: isBackend) else { return nil }
    let scope = GatewayScope(objects[GatewayScope.key]?.stored.object)
    let servers = IstioServers(
      at: GatewaySite(record, hosts: []), among: objects.oldestFirst(.gateway).map(\.stored), scope, teams: settings.teams
    ) { $0 }
    let opened = Set(servers.all.filter { $0.spec.bind == nil || NodePorts.isEveryAddress($0.spec.bind) }.compactMap(\.port))
    let usual = [
      Service.Port(number: 80, name: "http2", protocol: .http), Service.Port(number: 443, name: "https", protocol: .https),
    ]
    let ports = usual.filter { opened.contains($0.number) }
    if ports.isEmpty { return nil }
    var service = Service(
      host: "\(name.name).\(name.namespace).svc.\(settings.domain)", name: name.name, namespace: name.namespace,
      origin: .registration,
      ports: ports)
    service.allocatesAddress = true
    return ServiceCatalog.Entry(
      service: service, targets: ports.map { _ in nil }, source: .workloads(selector: gateway.labels), exportTo: ["*"],
      definition: nil, created: .max, subjectAltNames: [], translatesGatewayPorts: false)
  }
}
