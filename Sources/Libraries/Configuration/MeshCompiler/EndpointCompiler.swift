import MeshObjects
import Primitives
import SnapshotModel

/// Resolves the addresses of a service's manually configured endpoints.
struct EndpointAddresses: Sendable {
  /// The DNS results received so far for external host names.
  var names: [String: [String]] = [:]
  /// Workloads whose applications listen on an address.
  var members: [String: [WorkloadStore.Entry]] = [:]
  /// The endpoint addresses that are host names of mesh services, which external DNS cannot resolve.
  var services: [String: (entry: ServiceCatalog.Entry, members: [WorkloadStore.Entry], addresses: EndpointAddresses)] = [:]
}

/// Endpoints of one service port: workloads × port, or the addresses of a ServiceEntry.
struct EndpointCompiler {
  /// The workloads behind the service.
  let members: [WorkloadStore.Entry]
  let addresses: EndpointAddresses
  let trustDomain: String

  /// An endpoint with the labels that subsets filter by.
  struct Labelled {
    var endpoint: Endpoint
    var labels: [String: String]
    var site: RemoteSite?

    var isLastResort: Bool {
      (endpoint.health == .unhealthy || endpoint.health == .starting) && labels[ContainerLabels.lastResort] != nil
    }
  }

  func endpoints(of entry: ServiceCatalog.Entry, port index: Int) -> [Labelled] {
    let found: [Labelled]
    switch entry.source {
    case .workloads: found = meshEndpoints(entry, port: index)
    case .entry(let written):
      found = written.workloadSelector == nil ? externalEndpoints(entry, port: index) : meshEndpoints(entry, port: index)
    case .alias(let host):
      found = endpoints(
        at: host, Self.targetPort(of: entry, port: index), of: entry, labels: [:], locality: Locality(parsing: ""), weight: 1)
    }
    let sorted = (found + configuredEndpoints(entry, port: index)).sorted {
      ($0.endpoint.key, $0.endpoint.address) < ($1.endpoint.key, $1.endpoint.address)
    }
    guard Self.discovery(of: entry) == .dns || !entry.parts.isEmpty else { return sorted }
    // Remove duplicates, since several DNS names or ServiceEntries may resolve to the same address.
    return sorted.indices.filter { $0 == 0 || sorted[$0].endpoint.key != sorted[$0 - 1].endpoint.key }.map { sorted[$0] }
  }

  static func discovery(of entry: ServiceCatalog.Entry) -> Cluster.Discovery {
    if case .alias = entry.source { return .dns }
    guard case .entry(let written) = entry.source else { return .listed }
    switch written.resolution {
    case .none, .dynamicDNS: return written.workloadSelector == nil ? .originalDestination : .listed
    case .fixed: return .listed
    case .dns: return .dns
    case .dnsRoundRobin: return .logicalDNS
    }
  }

  // MARK: Mesh workloads

  private func meshEndpoints(_ entry: ServiceCatalog.Entry, port: Int) -> [Labelled] {
    members.compactMap { workload in
      let record = workload.record
      let target = record.isNodeGateway ? nil : Self.target(of: entry, port: port, in: record)
      guard let place = target.map({ workload.places[$0] }) ?? workload.gatewayPlace(for: entry, port: port) else { return nil }
      return Self.endpoint(of: record, at: place, behind: entry)
    }
  }

  /// The endpoints at a port that the service does not declare, or at `OtherPorts.number`.
  func endpoints(of entry: ServiceCatalog.Entry, undeclaredPort port: UInt16) -> [Labelled] {
    let found = members.compactMap { workload -> Labelled? in
      guard let place = workload.otherPorts else { return nil }
      var found = Self.endpoint(of: workload.record, at: place, behind: entry)
      if port != OtherPorts.number { found.endpoint = found.endpoint.at(port, isTunnel: false) }
      return found
    }
    return found.sorted { $0.endpoint.key < $1.endpoint.key }
  }

  private static func endpoint(of record: WorkloadRecord, at place: Endpoint.Place, behind entry: ServiceCatalog.Entry)
    -> Labelled
  {
    var endpoint = Endpoint(place, weight: max(1, record.weight), health: record.health(inService: entry.service.name))
    if record.site == nil, entry.release?.side(of: record, behind: entry.service.name) == .canary { endpoint.side = .canary }
    return Labelled(endpoint: endpoint, labels: record.labels, site: record.site)
  }

  /// Whether a workload stands behind a service.
  static func selects(_ entry: ServiceCatalog.Entry, _ record: WorkloadRecord) -> Bool {
    guard entry.service.namespace == record.namespace, record.site == nil else { return false }
    let isNamed = entry.service.origin != .serviceEntry && record.service == entry.service.name
    switch entry.source {
    case .workloads(let selector):
      if let release = entry.release { return release.side(of: record, behind: entry.service.name) != nil }
      return record.checkedServices[entry.service.name] != nil || record.isSelected(by: selector, isNamed: isNamed)
    case .entry(let written): return written.workloadSelector.map { !$0.isEmpty && Labels.match($0, record.labels) } ?? false
    case .alias: return isNamed
    }
  }

  static func target(of entry: ServiceCatalog.Entry, port index: Int, in record: WorkloadRecord) -> Int? {
    let port = entry.service.ports[index]
    let localPorts: Int = entry.span?.localPorts ?? entry.service.ports.count
    guard index < localPorts || record.site != nil else { return nil }
    return record.portIndex(behind: port.number, named: port.name, target: entry.targets[index], isOnlyPort: localPorts == 1)
  }

  // MARK: Endpoints that are written

  /// The endpoints of each ServiceEntry that has the port.
  private func externalEndpoints(_ entry: ServiceCatalog.Entry, port index: Int) -> [Labelled] {
    let number = entry.service.ports[index].number
    return (entry.parts.isEmpty ? [entry] : entry.parts).flatMap { part -> [Labelled] in
      guard case .entry(let written) = part.source, let own = part.service.ports.firstIndex(where: { $0.number == number })
      else { return [] }
      return externalEndpoints(part, written, port: own)
    }
  }

  private func externalEndpoints(_ entry: ServiceCatalog.Entry, _ written: ServiceEntry, port index: Int) -> [Labelled] {
    let byDefault = Self.targetPort(of: entry, port: index)
    if written.endpoints.isEmpty {
      let isDNS = written.resolution == .dns || written.resolution == .dnsRoundRobin
      let addresses: [String] =
        if isDNS { [entry.service.host] } else if written.resolution == .fixed { written.singleAddresses } else { [] }
      return addresses.flatMap {
        endpoints(at: $0, byDefault, of: entry, labels: [:], locality: Locality(parsing: ""), weight: 1)
      }
    }
    return written.endpoints.flatMap { endpoint -> [Labelled] in
      if endpoint.address.isEmpty { return [] }
      return endpoints(
        at: endpoint.address, Self.port(of: endpoint, behind: entry, port: index), of: entry, labels: endpoint.endpointLabels,
        locality: Locality(parsing: endpoint.locality), weight: UInt32(clamping: max(1, endpoint.weight)),
        serviceAccount: endpoint.serviceAccount)
    }
  }

  /// Returns the port of a ServiceEntry endpoint that serves the given service port.
  static func port(of endpoint: WorkloadEntry, behind entry: ServiceCatalog.Entry, port index: Int) -> UInt16 {
    let name = entry.service.ports[index].name
    return endpoint.ports.first { $0.key == name }.map { UInt16(clamping: $0.value) } ?? targetPort(of: entry, port: index)
  }

  static func targetPort(of entry: ServiceCatalog.Entry, port index: Int) -> UInt16 {
    if case .int(let number)? = entry.targets[index] { return UInt16(clamping: number) }
    return entry.service.ports[index].number
  }

  /// Resolves a configured address to endpoints: a mesh workload with the configured identity, a Unix socket on the caller's
  /// host, another service's endpoints, a name's DNS results, or the address itself.
  func endpoints(
    at address: String, _ port: UInt16, of entry: ServiceCatalog.Entry, labels: [String: String], locality: Locality,
    weight: UInt32, serviceAccount: String = ""
  ) -> [Labelled] {
    // The address is the host name of a mesh service.
    if let named = addresses.services[address.lowercased()],
      let index = named.entry.service.ports.firstIndex(where: { $0.number == port })
    {
      let behind = EndpointCompiler(members: named.members, addresses: named.addresses, trustDomain: trustDomain)
      let found = behind.endpoints(of: named.entry, port: index)
      if !found.isEmpty { return found.map { Labelled(endpoint: $0.endpoint, labels: labels) } }
    }
    let mode = EntryTLSMode(labels, serviceAccount: serviceAccount)
    if mode != .plain, let member = member(at: address, port) {
      // If no valid identity can be formed, no traffic may be sent.
      let namespace = entry.service.namespace
      guard let place = member.place.under(serviceAccount, namespace: namespace, trustDomain: trustDomain) else { return [] }
      // A locality in the configuration overrides the workload's own.
      let isPlaced = !locality.region.isEmpty
      let own = Endpoint.Place(
        key: place.key, address: place.address, port: place.port, workload: place.workload, isLocal: place.isLocal,
        mesh: place.mesh, locality: isPlaced ? locality : place.locality)
      return [Labelled(endpoint: Endpoint(own, weight: weight, health: member.health), labels: labels)]
    }
    // Mutual TLS is required, but no mesh workload is at this address. Do not fall back to plaintext.
    if mode == .mutual { return [] }
    let resolved = Self.discovery(of: entry) == .dns ? addresses.names[address.lowercased()] ?? [address] : [address]
    return resolved.map {
      Labelled(endpoint: Self.external($0, port, locality: locality, weight: weight), labels: labels)
    }
  }

  private func member(at address: String, _ port: UInt16) -> (health: EndpointHealth, place: Endpoint.Place)? {
    for entry in addresses.members[address] ?? [] {
      if let place = entry.places.first(where: { $0.port == port }) { return (entry.record.health, place) }
    }
    return nil
  }

  static func external(_ address: String, _ port: UInt16, locality: Locality, weight: UInt32) -> Endpoint {
    let place = Endpoint.Place(
      key: key("external/\(address):\(port)"), address: address, port: port, workload: nil, isLocal: false, mesh: nil,
      locality: locality)
    return Endpoint(place, weight: weight, health: .healthy)
  }

  /// Returns an endpoint key that is stable across processes and versions, as ring hashing and slow start require.
  static func key(_ text: String) -> UInt64 { FNV1a.hash(text.utf8) }
}

extension WorkloadRecord {
  /// Finds the workload port for a service port. It matches by registration, by name, by the Service's `targetPort`, or because
  /// each side has only one port.
  package func portIndex(behind number: UInt16, named name: String, target: IntOrString?, isOnlyPort: Bool) -> Int? {
    if let declared = ports.firstIndex(where: { $0.servicePort == number }) { return declared }
    guard site == nil else { return nil }
    if !name.isEmpty, let named = ports.firstIndex(where: { $0.name == name }) { return named }
    switch target ?? .int(Int(number)) {
    case .int(let number): if let target = ports.firstIndex(where: { Int($0.port) == number }) { return target }
    case .string(let name): if let target = ports.firstIndex(where: { $0.name == name }) { return target }
    }
    return isOnlyPort && ports.count == 1 ? 0 : nil
  }

  /// - Parameter isNamed: whether the workload was registered under the name of the service that has this selector.
  func isSelected(by selector: [String: String], isNamed: Bool) -> Bool {
    if selector.isEmpty { return isNamed }
    if Labels.match(selector, labels) { return true }
    return isNamed && selector.allSatisfy { matchesLabel($0.value, under: $0.key) }
  }

  /// Whether a workload registered for a service matches one selector label. If it lacks the label, its service name matches
  /// under other keys, `app` and `version` substitute for Kubernetes' recommended name and version labels, and the other
  /// recommended and Helm labels are ignored.
  private func matchesLabel(_ value: String, under key: String) -> Bool {
    if let own = labels[key] { return own == value }
    switch key {
    case "app.kubernetes.io/name": return value == service || value == labels["app"]
    case "app.kubernetes.io/version": return value == labels["version"]
    default: return value == service || key.hasPrefix("app.kubernetes.io/") || key.hasPrefix("helm.sh/")
    }
  }
}

extension Endpoint.Place {
  /// Returns this location with the given service account's identity, or nil if that is not a valid identity.
  fileprivate func under(_ serviceAccount: String, namespace: String, trustDomain: String) -> Endpoint.Place? {
    guard !serviceAccount.isEmpty, var mesh else { return self }
    let identity = try? SPIFFEID.workload(trustDomain: trustDomain, namespace: namespace, serviceAccount: serviceAccount)
    guard let identity else { return nil }
    if identity == mesh.identity { return self }
    mesh.identity = identity
    return Endpoint.Place(
      key: key, address: address, port: port, workload: workload, isLocal: false, mesh: mesh, locality: locality)
  }
}
