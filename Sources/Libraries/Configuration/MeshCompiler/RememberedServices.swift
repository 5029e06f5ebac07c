import MeshObjects
import SnapshotModel

/// The services that have lost their last workload. Each is a service without endpoints for as long as it has its address.
struct RememberedServices {
  let domain: String
  var discovered = DiscoveredNamespaces()
  /// The records of each remembered service, by host. A service whose ports have just changed has two.
  private var records: [String: Set<String>] = [:]
  /// The hosts that objects define, in whichever namespace.
  private var definedHosts = CountedSet<String>()

  init(domain: String) { self.domain = domain }

  /// Returns the service that a name in the address table refers to, if it belongs to this mesh.
  func id(of name: String) -> ServiceID? {
    let host = PortRecord(name: name)?.host ?? name
    return MeshNames.service(ofHost: host, domain: domain).map { ServiceID(host: host, namespace: $0.namespace) }
  }

  mutating func set(_ name: String, isAllocated: Bool) {
    guard let host = PortRecord(name: name)?.host else { return }
    let all = (records[host] ?? []).subtracting([name]).union(isAllocated ? [name] : [])
    records[host] = all.isEmpty ? nil : all
  }

  /// Notes that an object defines other services than before. Returns the remembered services that this may hide or reveal.
  mutating func replace(definitions old: [ServiceID], with new: [ServiceID]) -> [ServiceID] {
    let before: [ServiceID] = old.compactMap { id(of: $0.host) }
    let after: [ServiceID] = new.compactMap { id(of: $0.host) }
    definedHosts.remove(before.map(\.host))
    definedHosts.insert(after.map(\.host))
    return before + after
  }

  func entry(_ id: ServiceID, at address: String) -> ServiceCatalog.Entry? {
    guard !definedHosts.contains(id.host), discovered.contains(id.namespace),
      let (name, namespace) = MeshNames.service(ofHost: id.host, domain: domain), namespace == id.namespace
    else { return nil }
    let ports = (records[id.host]?.min().flatMap { PortRecord(name: $0) } ?? PortRecord(ofAnyPortAt: id.host)).ports
    var service = Service(
      host: id.host, name: name, namespace: namespace, origin: .registration,
      ports: ports.filter { $0.number != OtherPorts.number }, addresses: [address])
    service.otherPorts = ports.first { $0.number == OtherPorts.number }?.protocol
    service.isAbsent = true
    return ServiceCatalog.Entry(
      service: service, targets: service.ports.map { _ in nil }, source: .workloads(selector: [:]), exportTo: ["*"],
      definition: nil, created: .max, subjectAltNames: [])
  }
}

extension Service {
  var needsPortRecord: Bool { origin == .registration && !isAbsent && !ports.isEmpty }
}

extension ServiceCatalog {
  /// Whether an object, a workload or another site defines the host.
  func isDefined(_ host: String) -> Bool { byHost[host]?.contains { !entries[$0].service.isAbsent } == true }
}
