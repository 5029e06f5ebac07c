import MeshObjects
import Primitives
import SnapshotModel

extension ServiceCatalog {
  static func entries(of stored: StoredObject, _ settings: MeshSettings, release: ServiceRelease? = nil) -> [Entry] {
    let namespace = stored.key.namespace
    let teamScope = settings.teamScope(of: namespace)
    switch stored.object.spec {
    case .service(let service):
      let ports = service.ports.filter { !$0.isUDP }
      var compiled = Service(
        host: "\(stored.key.name).\(namespace).svc.\(settings.domain)", name: stored.key.name, namespace: namespace,
        origin: .kubernetesService,
        ports: ports.map {
          let spoken = ProtocolSelection.select(appProtocol: $0.appProtocol, name: $0.name, number: $0.port)
          return Service.Port(number: $0.port, name: $0.name, protocol: spoken)
        }, addresses: teamScope == nil ? service.clusterIPs : [])
      compiled.udpPorts = service.ports.filter(\.isUDP).map(Service.UDPPort.init)
      compiled.allocatesAddress = compiled.addresses.isEmpty
      compiled.isHeadless = service.isHeadless
      compiled.isDualStack = service.wantsIPv6
      compiled.isExternal = service.externalName != nil
      compiled.endpointWait = EndpointWait.time(in: stored.object.meta)
      let release = service.externalName == nil ? release : nil
      let selector = release?.primary ?? service.selector
      return [
        Entry(
          service: compiled, targets: ports.map(\.targetPort),
          source: service.externalName.map { .alias(of: $0) } ?? .workloads(selector: selector),
          exportTo: Visibility.of(service, stored.object, teamScope: teamScope, settings.exportTo),
          definition: stored.key, created: stored.created, subjectAltNames: [],
          distribution: TrafficDistribution(stored.object.meta.annotations, service.trafficDistribution),
          isSticky: service.isSticky, translatesGatewayPorts: stored.object.meta.labels[GatewaySite.untranslatedLabel] == nil,
          release: release)
      ]
    case .serviceEntry(let written):
      let entry = teamScope?.confined(written) ?? written
      return entry.hosts.map { Self.entry(host: $0.lowercased(), entry, stored, settings) }
    default: return []
    }
  }

  private static func entry(
    host: String, _ entry: ServiceEntry, _ stored: StoredObject, _ settings: MeshSettings
  ) -> Entry {
    let ports = entry.ports.filter { $0.protocol != "UDP" }
    // As in Istio, treat a CIDR block that contains a single address as that address.
    let addresses = entry.addresses.map { $0.utf8.contains(ASCII.slash) ? AddressBlock($0)?.description ?? $0 : $0 }
    var service = Service(
      host: host, name: host, namespace: stored.key.namespace, origin: .serviceEntry,
      ports: ports.map {
        let named: String? = $0.protocol.isEmpty ? nil : $0.protocol
        return Service.Port(
          number: $0.number, name: $0.name,
          protocol: ProtocolSelection.select(appProtocol: named, name: $0.name, number: $0.number))
      }, addresses: addresses.filter { !$0.utf8.contains(ASCII.slash) }, isExternal: entry.location == .meshExternal)
    service.udpPorts = entry.ports.filter { $0.protocol == "UDP" }.map {
      Service.UDPPort(number: $0.number, name: $0.name, target: $0.targetPort)
    }
    service.blocks = addresses.filter { $0.utf8.contains(ASCII.slash) }.compactMap { AddressBlock($0) }
    service.isDualStack = true
    service.allocatesAddress = VirtualAddress.isAllocated(to: entry, host: host, stored.object.meta)
    return Entry(
      service: service, targets: ports.map { port in port.targetPort.map { .int(Int($0)) } }, source: .entry(entry),
      exportTo: Visibility.resolve(entry.exportTo, own: stored.key.namespace, byDefault: settings.exportTo.services),
      definition: stored.key, created: stored.created,
      subjectAltNames: entry.subjectAltNames, distribution: TrafficDistribution(stored.object.meta.annotations, nil))
  }

  /// The service implied by the workloads registered under its name. Its ports are the union of theirs.
  static func implied(
    _ name: WorkloadStore.ServiceName, by workloads: [WorkloadStore.Entry], _ infrastructure: GatewayAPI.Infrastructure?,
    _ settings: MeshSettings
  )
    -> Entry?
  {
    guard !workloads.isEmpty else { return nil }
    var ports: [UInt16: (port: Service.Port, of: WorkloadStore.Entry)] = [:]
    for workload in workloads {
      for port in workload.record.ports {
        let number = port.servicePort ?? port.port
        // If workloads disagree, the first in key order determines the port's protocol.
        if let known = ports[number], !workload.record.precedes(known.of.record) { continue }
        ports[number] = (Service.Port(number: number, name: port.name, protocol: port.protocol), workload)
      }
    }
    let sorted = ports.values.map(\.port).sorted { $0.number < $1.number }
    var service = Service(
      host: "\(name.name).\(name.namespace).svc.\(settings.domain)", name: name.name, namespace: name.namespace,
      origin: .registration, ports: sorted)
    let others = workloads.map(\.record.labels).filter(OtherPorts.areReached).map(OtherPorts.declaration)
    service.otherPorts = others.contains(.auto) ? .auto : others.first
    service.isInReplacement = workloads.contains { $0.record.labels[ContainerLabels.replacement] != nil }
    service.allocatesAddress = !sorted.isEmpty || workloads.contains { OtherPorts(labels: $0.record.labels) == .named }
    let annotations = infrastructure?.serviceAnnotations ?? [:]
    return Entry(
      service: service, targets: sorted.map { _ in nil }, source: .workloads(selector: [:]),
      exportTo: Visibility.resolve(Visibility.written(in: annotations), own: name.namespace, byDefault: ["*"]), definition: nil,
      created: .max, subjectAltNames: [], distribution: TrafficDistribution(annotations, infrastructure?.trafficDistribution),
      isSticky: infrastructure?.isSticky ?? false)
  }
}

extension WorkloadRecord {
  /// By namespace, name, then node.
  fileprivate func precedes(_ other: WorkloadRecord) -> Bool {
    (namespace, name, node.string) < (other.namespace, other.name, other.node.string)
  }
}
