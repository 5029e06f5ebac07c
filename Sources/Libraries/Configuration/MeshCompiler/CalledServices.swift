import Primitives
import SnapshotModel

extension ClusterPool {
  /// Resolves the clusters of the services that the proxy itself calls on behalf of this node's workloads.
  ///
  /// - Parameters:
  ///   - gateways: the gateway listeners, whose calls count as calls of their workload.
  ///   - leaving: policies for calls that leave the mesh, of all workloads.
  ///   - metrics: the receivers of metrics. Any workload may be the sender, so they are resolved for every workload.
  mutating func findCalledServices(
    for workloads: inout [LocalWorkload], _ gateways: [GatewayListener], _ leaving: inout [Int: AccessPolicies],
    _ clients: [LocalClient], metrics: [TelemetryReceiver], domain: String
  ) {
    let egressAuthorizers = leaving.values.flatMap(\.askedServices)
    for index in workloads.indices {
      let ofListeners = gateways.filter { $0.localWorkload == index }.flatMap { [$0.access] + $0.accessByGateway }
      let access = [workloads[index].access] + workloads[index].accessByService.values + ofListeners
      let telemetryReceivers = workloads[index].telemetry?.receivers ?? []
      let services = Set(
        access.flatMap(\.askedServices) + (workloads[index].patches?.askedServices ?? []) + egressAuthorizers
          + (telemetryReceivers + metrics).map(\.service))
      if services.isEmpty { continue }
      let key = self.workloads.entries[workloads[index].workload].record.key
      guard let scope = clients.first(where: { $0.key == key })?.scope else { continue }
      for service in services.sorted(by: { "\($0)" < "\($1)" }) {
        guard let cluster = cluster(of: service, client: scope, domain) else { continue }
        workloads[index].calledServices[service] = cluster
        // An external authorizer cannot authorize the check calls that are sent to it. So stop asking it about calls that leave
        // the mesh for it, and about calls to a workload that is one of its endpoints.
        guard let serviceIndex = inputs[cluster]?.service else { continue }
        if var egress = leaving[serviceIndex] ?? leaving[AccessPolicies.otherServices], egress.askedServices.contains(service) {
          egress.stopAsking(service)
          leaving[serviceIndex] = egress
        }
        guard workloads[index].services.contains(serviceIndex) else { continue }
        workloads[index].access.stopAsking(service)
        for key in workloads[index].accessByService.keys { workloads[index].accessByService[key]?.stopAsking(service) }
        workloads[index].patches?.stopAsking(service)
        // Do not report calls to a telemetry receiver to that receiver, or each report would cause another.
        workloads[index].telemetry?.server.stopTelling(service)
      }
    }
  }

  /// Resolves a service that the proxy itself calls. Such calls ignore `exportTo` and Sidecar scoping.
  private mutating func cluster(of service: CalledService, client: ClientScope, _ domain: String) -> ClusterIndex? {
    // Istio's own default address of Zipkin leaves out the domain: `zipkin.istio-system:9411`.
    let meshWideHost = [service.host, "\(service.host).svc.\(domain)"].first { !catalog.services(named: $0).isEmpty }
    let host = meshWideHost ?? service.host
    // The ServiceEntries of the client's team count only if nobody else defines the host.
    let candidates = catalog.services(named: host, for: meshWideHost == nil ? client.namespace : nil).filter { index in
      service.namespace.map { $0 == catalog.entries[index].service.namespace } ?? true
    }
    let chosen = candidates.count == 1 ? candidates[0] : catalog.index(ofHost: host, seenFrom: client.namespace)
    guard let chosen, candidates.contains(chosen), let port = catalog.entries[chosen].service.port(service.port) else {
      return nil
    }
    return cluster(service: chosen, port: port, subset: nil, client: client)
  }
}

extension WorkloadTelemetry {
  fileprivate var receivers: [TelemetryReceiver] {
    [client, server].flatMap { side in
      [side.tracing?.receiver].compactMap { $0 }
        + (side.logs ?? []).compactMap { if case .service(let receiver) = $0.output { receiver } else { nil } }
    }
  }
}

extension TelemetrySettings {
  fileprivate mutating func stopTelling(_ service: CalledService) {
    if tracing?.receiver?.service == service { tracing?.receiver = nil }
    logs?.removeAll { $0.service == service }
  }
}

extension AccessPolicies {
  fileprivate var askedServices: [CalledService] {
    (requests.external + connections.external).compactMap { $0.authorizer?.service }
  }

  fileprivate mutating func stopAsking(_ service: CalledService) {
    requests.external.removeAll { $0.authorizer?.service == service }
    connections.external.removeAll { $0.authorizer?.service == service }
  }
}
