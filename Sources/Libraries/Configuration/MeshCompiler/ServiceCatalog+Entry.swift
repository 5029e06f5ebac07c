import MeshObjects
import Primitives
import SnapshotModel

extension ServiceCatalog {
  /// One service. Compared by identity: an entry is made anew when what it comes from changes.
  final class Entry: Sendable {
    let service: Service
    /// What the ports of `service` lead to, in the same order.
    let targets: [IntOrString?]
    let source: Source
    /// Namespaces that see it: names and `*`; resolved, so `.` is the own namespace's name.
    let exportTo: Set<String>
    /// The object that defines it; nil: registrations do.
    let definition: ObjectKey?
    let created: UInt64
    /// SANs for upstream TLS when a DestinationRule gives none.
    let subjectAltNames: [String]
    /// Endpoints that other objects of the configuration put behind it.
    let written: [ConfiguredEndpoint]
    /// Which endpoints the service wants to be preferred.
    let distribution: TrafficDistribution?
    /// One client always goes to one endpoint where no rule says how to choose (`sessionAffinity: ClientIP`).
    let isSticky: Bool
    /// Servers of Istio's Gateways with one of its ports listen at the target port.
    let translatesGatewayPorts: Bool
    /// Where several ServiceEntries define it: each of them, the first of all first.
    let parts: [Entry]
    /// Of a Service with a Canary. `source` has the primary's selector.
    let release: ServiceRelease?
    /// Of a service that exports and imports imply.
    let span: SharedServices.Span?

    init(
      service: Service, targets: [IntOrString?], source: Source, exportTo: Set<String>, definition: ObjectKey?,
      created: UInt64, subjectAltNames: [String], distribution: TrafficDistribution? = nil, isSticky: Bool = false,
      translatesGatewayPorts: Bool = true, release: ServiceRelease? = nil, span: SharedServices.Span? = nil
    ) {
      self.release = release
      self.span = span
      self.translatesGatewayPorts = translatesGatewayPorts
      self.service = service
      self.targets = targets
      self.source = source
      self.exportTo = exportTo
      self.definition = definition
      self.created = created
      self.subjectAltNames = subjectAltNames
      self.distribution = distribution
      self.isSticky = isSticky
      written = []
      parts = []
    }

    /// The same with something else instead.
    init(
      _ other: Entry, service: Service? = nil, targets: [IntOrString?]? = nil, subjectAltNames: [String]? = nil,
      written: [ConfiguredEndpoint]? = nil, parts: [Entry]? = nil
    ) {
      self.service = service ?? other.service
      self.targets = targets ?? other.targets
      self.subjectAltNames = subjectAltNames ?? other.subjectAltNames
      self.written = written ?? other.written
      self.parts = parts ?? other.parts
      release = other.release
      span = other.span
      source = other.source
      exportTo = other.exportTo
      definition = other.definition
      created = other.created
      distribution = other.distribution
      isSticky = other.isSticky
      translatesGatewayPorts = other.translatesGatewayPorts
    }

    var id: ServiceID { ServiceID(host: service.host, namespace: service.namespace) }

    /// Whether clients see the same names and ports, whatever stands behind them.
    func isNamedAlike(_ other: Entry) -> Bool {
      aliasTarget == other.aliasTarget && created == other.created && exportTo == other.exportTo && service == other.service
    }

    var aliasTarget: String? { if case .alias(let host) = source { host } else { nil } }
  }
  enum Source: Sendable {
    /// Workloads of the namespace with these labels; without any, those registered under the service's name.
    case workloads(selector: [String: String])
    case entry(ServiceEntry)
    /// Another name for a host (`externalName`): of the mesh, or outside of it.
    case alias(of: String)
  }
}

extension ServiceCatalog.Entry: ServiceDefinition {
  var origin: Service.Origin { service.origin }
  var namespace: String { service.namespace }
  var name: String { definition?.name ?? "" }
  var resolution: ServiceEntry.Resolution? { if case .entry(let entry) = source { entry.resolution } else { nil } }
  var workloadSelector: [String: String]? { if case .entry(let entry) = source { entry.workloadSelector } else { nil } }

  /// Labels of the workloads behind it; empty when it selects none by label.
  var selector: [String: String] {
    switch source {
    case .workloads(let selector): selector
    case .entry(let written): written.workloadSelector ?? [:]
    case .alias: [:]
    }
  }

  /// The name under which workloads are registered for it.
  var registeredName: WorkloadStore.ServiceName? {
    service.origin == .serviceEntry ? nil : WorkloadStore.ServiceName(namespace: service.namespace, name: service.name)
  }

  /// The label by which a selector of it is indexed.
  func firstLabel(of selector: [String: String]) -> WorkloadStore.LabelValue? {
    selector.min { $0.key < $1.key }.map {
      WorkloadStore.LabelValue(namespace: service.namespace, key: $0.key, value: $0.value)
    }
  }

  /// Those of its selector and of its canary's.
  var indexLabels: Set<WorkloadStore.LabelValue> { Set([selector, release?.candidate ?? [:]].compactMap(firstLabel)) }

  /// Names whose addresses are its endpoints, each in lower case.
  var resolvedNames: Set<String> {
    if !parts.isEmpty { return parts.reduce(into: Set(names(written.map(\.address)))) { $0.formUnion($1.resolvedNames) } }
    switch source {
    case .workloads: return []
    case .alias(let host): return AddressForm.isAddress(host) ? [] : [host]
    case .entry(let entry):
      guard entry.resolution == .dns else { return [] }
      let own = entry.endpoints.isEmpty && entry.workloadSelector == nil ? [service.host] : []
      return Set(names(own + entry.endpoints.map(\.address) + written.map(\.address)))
    }
  }

  var selectsWorkloads: Bool { if case .workloads = source { true } else { false } }

  /// Those that have to be looked up.
  private func names(_ addresses: [String]) -> [String] {
    if case .entry(let entry) = source, entry.resolution != .dns { return [] }
    return addresses.map { $0.lowercased() }.filter { NameForm.isHost($0) && !AddressForm.isAddress($0) }
  }

  /// Addresses of endpoints that mutual TLS is written for.
  var memberAddresses: Set<String> {
    var found = written.filter { EntryTLSMode($0.labels, serviceAccount: $0.serviceAccount) != .plain }.map(\.address)
    for case .entry(let entry) in parts.isEmpty ? [source] : parts.map(\.source) {
      found += entry.endpoints.filter { EntryTLSMode($0.labels, serviceAccount: $0.serviceAccount) != .plain }.map(\.address)
    }
    return Set(found)
  }

  /// The same entry with a virtual address that was allocated to its host.
  func withAddress(_ address: String?) -> ServiceCatalog.Entry {
    guard let address, service.awaitsAddress else { return self }
    var service = service
    service.addresses = service.isDualStack ? VirtualAddress.all(address) : [address]
    return ServiceCatalog.Entry(self, service: service)
  }

  /// The same entry after its host has lost a virtual address.
  func withoutAddress(_ address: String) -> ServiceCatalog.Entry {
    guard service.allocatesAddress, service.addresses.first == address else { return self }
    var service = service
    service.addresses = []
    return ServiceCatalog.Entry(self, service: service)
  }
}
