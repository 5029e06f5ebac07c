import MeshObjects
import Primitives
import SnapshotModel

/// Compiles this node's workloads for the proxy: their identities, ports, listeners and inbound clusters.
struct LocalWorkloadCompiler {
  let workloads: WorkloadStore
  let catalog: ServiceCatalog
  let sidecars: SidecarIndex
  let inbound: InboundCompiler
  let routes: CompiledRoutes
  let exported: Set<WorkloadStore.ServiceName>
  @Shared var settings: MeshSettings

  /// Returns the workloads, the inbound clusters they refer to by index, and findings about listeners that cannot open.
  func compile(_ local: [LocalClient]) -> ([LocalWorkload], inbound: [Cluster], findings: [Finding]) {
    var clusters: [Cluster] = []
    var listeners = WorkloadListeners(settings: settings)
    let promoted = promotedExports
    let own: [LocalWorkload] = local.compactMap { item in
      guard let index = workloads.local[item.key] else { return nil }
      let entry = workloads.entries[index]
      var record = entry.record
      if record.isNodeGateway { record.ports = [] }
      let candidates: [Int] = candidateServices(of: record, promoted: promoted)
      // Both arrays are indexed like `record.ports`.
      let servicesByPort = servicesBeforePorts(record, among: candidates)
      let primaryByPort = servicesByPort.map(\.first)
      adoptDeclaredHTTP2(in: &record, from: primaryByPort)
      var workload = LocalWorkload(
        workload: index, identity: entry.identity, address: record.address, ports: record.ports,
        services: primaryByPort.map { $0?.service }, outbound: item.table, outboundPort: record.outboundPort,
        isGateway: record.isGateway, health: record.health)
      let written = catalog.writtenFronts(of: record, selectedBy: candidates)
      noteSharedPorts(in: &workload, of: record, servicesByPort, written)
      // Note the ports whose services disagree about the HTTP version, unless the workload itself registered HTTP/2.
      for position in record.ports.indices where !entry.record.ports[position].protocol.isHTTP2 {
        let declared = versions(atPort: position, of: record, among: candidates, written)
        let disagrees = declared.contains { $0.isHTTP2 != record.ports[position].protocol.isHTTP2 }
        if disagrees { workload.versions[record.ports[position].port] = declared }
      }
      noteUDPServices(in: &workload, of: record, among: candidates, written)
      workload.exportedPorts = zip(record.ports, servicesByPort).filter { $1.contains { isExported($0.service) } }.map(\.0.port)
      workload.ownService = candidates.first {
        catalog.entries[$0].service.name == record.service && !isSecondary($0, for: record)
      }
      workload.servicePorts = primaryByPort.map { $0?.port }
      workload.inbound = record.ports.indices.map { port in
        guard let cluster = inbound.cluster(workload, record, port: port, client: item.scope) else { return nil }
        clusters.append(cluster)
        return clusters.count - 1
      }
      let sidecar = sidecars.scope(of: item.scope)?.sidecar
      var opened = listeners.egress(of: item, sidecar: sidecar, tables: routes.tables, tcp: routes.tcp)
      for ingress in sidecar?.ingress ?? [] where ingress.opensListener {
        let cluster = inbound.cluster(workload, record, ingress: ingress, client: item.scope)
        opened.append(ingress.listener(of: record, speaks: cluster.protocol, cluster: clusters.count, settings))
        clusters.append(cluster)
      }
      workload.listeners = listeners.claim(opened, for: item.key)
      return workload
    }
    return (own, clusters, listeners.findings)
  }

  /// The services that may lead to the workload. The first that leads to a port is its primary one, so secondary services come
  /// last.
  private func candidateServices(of record: WorkloadRecord, promoted: [Int]) -> [Int] {
    var candidates = catalog.services(of: record)
    candidates += promoted.filter { !candidates.contains($0) && isFormerVersion(record, of: catalog.entries[$0]) }
    return candidates.filter { !isSecondary($0, for: record) } + candidates.filter { isSecondary($0, for: record) }
  }

  /// Whether the service spans sites, or has one of the workload's extra service names.
  private func isSecondary(_ service: Int, for record: WorkloadRecord) -> Bool {
    catalog.entries[service].span != nil || record.serviceNames.dropFirst().contains(catalog.entries[service].service.name)
  }

  private func adoptDeclaredHTTP2(in record: inout WorkloadRecord, from primaryByPort: [(service: Int, port: UInt16)?]) {
    for (port, service) in primaryByPort.enumerated() {
      guard let service, record.ports[port].protocol == .http || record.ports[port].protocol == .auto else { continue }
      // `run` defaults to HTTP when no protocol is given, so a service's declared `http2` takes precedence.
      let spoken = catalog.entries[service.service].service.ports.first { $0.number == service.port }?.protocol
      if let spoken, spoken.isHTTP2 { record.ports[port].protocol = spoken }
    }
  }

  /// Notes the ports that several services lead to, whether by selector or by a configured endpoint.
  private func noteSharedPorts(
    in workload: inout LocalWorkload, of record: WorkloadRecord, _ servicesByPort: [[(service: Int, port: UInt16)]],
    _ written: [WrittenFront]
  ) {
    for (port, selecting) in zip(record.ports, servicesByPort) where selecting.count + written.count > 1 {
      var services = selecting.map(\.service)
      for front in written where !front.isUDP && front.port == port.port && !services.contains(front.service) {
        services.append(front.service)
      }
      if services.count > 1 { workload.sharedPorts[port.port] = services }
    }
  }

  private func noteUDPServices(
    in workload: inout LocalWorkload, of record: WorkloadRecord, among candidates: [Int], _ written: [WrittenFront]
  ) {
    workload.udpServices = catalog.udpServices(of: record, among: candidates)
    // A workload's port accepts UDP only if a service selects that workload.
    for front in written where front.isUDP && workload.udpServices[front.port]?.contains(front.service) == false {
      workload.udpServices[front.port]?.append(front.service)
    }
  }

  /// Exported services that keep their old version after a canary promotion, for calls that other sites have in flight or send
  /// before learning of it.
  private var promotedExports: [Int] {
    exported.compactMap { catalog.index(of: $0.id(in: settings.domain)) }
      .filter { catalog.entries[$0].release?.former.isEmpty == false }.sorted()
  }

  private func isFormerVersion(_ record: WorkloadRecord, of entry: ServiceCatalog.Entry) -> Bool {
    guard let former = entry.release?.former, entry.service.namespace == record.namespace else { return false }
    return record.isSelected(by: former, isNamed: record.service == entry.service.name)
  }

  private func isExported(_ service: Int) -> Bool {
    catalog.entries[service].isExportable && catalog.entries[service].registeredName.map(exported.contains) == true
  }

  /// Maps each of a workload's ports to the services and service ports that target it.
  private func servicesBeforePorts(_ record: WorkloadRecord, among candidates: [Int]) -> [[(service: Int, port: UInt16)]] {
    record.ports.indices.map { port in
      candidates.compactMap { index in
        let entry = catalog.entries[index]
        let found = entry.service.ports.indices.first { EndpointCompiler.target(of: entry, port: $0, in: record) == port }
        return found.map { (index, entry.service.ports[$0].number) }
      }
    }
  }

  /// Returns the HTTP versions that are declared by the service ports that lead to one port of a workload.
  private func versions(atPort position: Int, of record: WorkloadRecord, among selecting: [Int], _ written: [WrittenFront])
    -> [DeclaredVersion]
  {
    func declared(by index: Int, where leadsHere: (Int) -> Bool) -> [DeclaredVersion] {
      let service = catalog.entries[index].service
      return service.ports.indices.filter(leadsHere).compactMap {
        DeclaredVersion(of: service.ports[$0], of: service, at: index)
      }
    }
    let bySelector = selecting.flatMap { index in
      declared(by: index) { EndpointCompiler.target(of: catalog.entries[index], port: $0, in: record) == position }
    }
    let byAddress = written.filter { !$0.isUDP && $0.port == record.ports[position].port }.flatMap { front in
      declared(by: front.service) { catalog.entries[front.service].service.ports[$0].number == front.servicePort }
    }
    return bySelector + byAddress
  }
}
