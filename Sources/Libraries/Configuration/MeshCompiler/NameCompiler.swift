import MeshObjects
import Primitives
import SnapshotModel

/// Keeps `MeshNames` up to date, host by host.
struct NameCompiler {
  private var names = MeshNames()
  /// Services whose definition or workloads have changed.
  var changedServices: Set<ServiceID> = []
  /// Hosts that have got or lost a virtual address.
  var changedHosts: Set<String> = []

  /// Updates the DNS data and port records of the changed services, and notes the changed hosts that have an address but no
  /// definition.
  mutating func update(
    _ catalog: ServiceCatalog, _ workloads: WorkloadStore, _ objects: ConfigStore, allocated: [String: String], domain: String
  ) {
    for id in changedServices {
      let entry = catalog.index(of: id).map { catalog.entries[$0] }
      if let entry, let named = Self.named(entry, workloads, objects) {
        names.services[id.host] = named
      } else if names.services[id.host]?.namespace == id.namespace {
        names.services[id.host] = nil
      }
      if id.namespace == MeshNames.service(ofHost: id.host, domain: domain)?.namespace {
        let record = entry.flatMap { $0.service.needsPortRecord ? PortRecord(of: $0.service).name : nil }
        if names.portRecords[id.host] != record { names.portRecords[id.host] = record }
      }
      changedHosts.insert(id.host)
    }
    let zones: [String] = [".svc.\(domain)", ExportedService.suffix]
    for host in changedHosts {
      let address = !catalog.isDefined(host) && zones.contains(where: host.hasSuffix) ? allocated[host] : nil
      if names.unclaimed[host] != address { names.unclaimed[host] = address }
    }
    changedServices = []
    changedHosts = []
  }

  func names(for local: [LocalClient], _ sidecars: SidecarIndex, hasClusterSet: Bool) -> MeshNames {
    var names = names
    names.hasClusterSet = hasClusterSet
    for client in local where names.clients[client.table] == nil {
      let namespace = client.scope.namespace
      if let scope = sidecars.scope(of: client.scope) {
        names.clients[client.table] = MeshNames.Client(namespace: namespace) { scope.admits($0, namespace: $1) }
      } else {
        names.clients[client.table] = MeshNames.Client(namespace: namespace)
      }
    }
    return names
  }

  /// The DNS data of a Service that is headless, is an ExternalName, or has ports other than TCP. Nil for any other service.
  private static func named(_ entry: ServiceCatalog.Entry, _ workloads: WorkloadStore, _ objects: ConfigStore) -> NamedService?
  {
    guard entry.service.origin == .kubernetesService, let key = entry.definition,
      let object = objects[key]?.stored.object, case .service(var written) = object.spec,
      written.isHeadless || written.externalName != nil || written.ports.contains(where: { $0.transport != .tcp })
    else { return nil }
    if object.meta.annotations["service.alpha.kubernetes.io/tolerate-unready-endpoints"] == "true" {
      written.publishesNotReadyAddresses = true
    }
    var instances: Lazy<ServiceInstances>?
    if written.isHeadless, written.externalName == nil {
      let compiler = InstanceCompiler(entry: entry, written: written, members: workloads.members(of: entry))
      instances = Lazy { ServiceInstances(compiler.instances) }
    }
    return NamedService(
      namespace: entry.service.namespace, exportTo: entry.exportTo, addresses: entry.service.addresses,
      ports: written.ports.map { .init(name: $0.name, transport: $0.transport.rawValue.lowercased(), number: $0.port) },
      externalName: written.externalName,
      instances: instances)
  }
}

/// Lists the instances of a headless Service.
private struct InstanceCompiler: Sendable {
  let entry: ServiceCatalog.Entry
  let written: KubernetesService
  let members: [WorkloadStore.Entry]

  /// The maximum length of a DNS name. A longer host gets no virtual IP.
  private static let hostBytesMax = 253

  var instances: [ServiceInstance] { (registered + configured).sorted { $0.hostname < $1.hostname } }

  private var registered: [ServiceInstance] {
    let hasTCPPorts = !entry.service.ports.isEmpty
    let records = members.map(\.record).filter { !hasTCPPorts || !servedPorts(of: $0).isEmpty }
    let countsByName = Dictionary(records.map { ($0.name, 1) }, uniquingKeysWith: +)
    let countsByAddress = Dictionary(records.map { ($0.address, 1) }, uniquingKeysWith: +)
    return records.map { record in
      let ports = servedPorts(of: record).map { ($0.name, $0.number) } + datagramPorts
      var instance = ServiceInstance(
        hostname: countsByName[record.name] == 1 ? record.name : Self.label(record.name, on: record.node),
        address: ServiceInstance.capturedAddress(among: [record.address, record.meshAddress]) ?? [],
        isReady: record.health(inService: entry.service.name) == .healthy || written.publishesNotReadyAddresses,
        ports: Dictionary(ports) { first, _ in first }
      )
      instance.workload = (record.name, record.key)
      let hasOwnAddress =
        countsByAddress[record.address] == 1 && ServiceInstance.capturedAddress(among: [record.address]) != nil
      let host = "\(record.name).\(record.node).\(entry.service.host)"
      // An instance that its address does not identify gets a virtual one, which carries only the TCP ports of its service.
      if !hasOwnAddress, hasTCPPorts, host.utf8.count <= Self.hostBytesMax { instance.addressHost = host }
      return instance
    }
  }

  private var configured: [ServiceInstance] {
    entry.written.filter { AddressForm.isAddress($0.address) }.map { endpoint in
      let served = entry.service.ports.filter { endpoint.usesTargetPorts || endpoint.ports[$0.name] != nil }
      let datagrams = datagramPorts.map { name, number in (name, endpoint.ports[name] ?? number) }
      var dashedAddress: String { String(endpoint.address.map { ".:".contains($0) ? "-" : $0 }) }
      return ServiceInstance(
        hostname: endpoint.hostname.isEmpty ? dashedAddress : endpoint.hostname,
        address: ServiceInstance.capturedAddress(among: [endpoint.address]) ?? [],
        isReady: endpoint.isReady || written.publishesNotReadyAddresses,
        ports: Dictionary(served.map { ($0.name, $0.number) } + datagrams) { first, _ in first })
    }
  }

  private func servedPorts(of record: WorkloadRecord) -> [Service.Port] {
    let ports = entry.service.ports
    if record.isNodeGateway { return ports }
    return ports.indices.filter { EndpointCompiler.target(of: entry, port: $0, in: record) != nil }.map { ports[$0] }
  }

  /// Datagrams pass no proxy, so their clients need the port on which the application listens.
  private var datagramPorts: [(String, UInt16)] {
    written.ports.filter(\.isUDP).map { port in
      if case .int(let target)? = port.targetPort { (port.name, UInt16(clamping: target)) } else { (port.name, port.port) }
    }
  }

  /// `workload-node`. If that is too long for a DNS label, its end is replaced by a dash and a hash of up to 16 digits.
  private static func label(_ workload: String, on node: NodeName) -> String {
    let joined = "\(workload)-\(node)"
    if joined.utf8.count <= DNSLabel.bytesMax { return joined }
    return "\(joined.prefix(DNSLabel.bytesMax - 17))-\(String(EndpointCompiler.key(joined), radix: 16))"
  }
}
