import MeshObjects
import Primitives
import SnapshotModel

extension ServiceCatalog {
  /// One service. Entries are compared by identity, and recreated whenever their source changes.
  final class Entry: Sendable {
    let service: Service
    /// The target port for each port of `service`, in the same order.
    let targets: [IntOrString?]
    let source: Source
    /// The namespaces to which the service is exported, or `*`. `.` is already resolved to the service's namespace.
    let exportTo: Set<String>
    /// The object that defines the service, or nil if it is implied by registered workloads.
    let definition: ObjectKey?
    let created: UInt64
    /// SANs for upstream TLS when a DestinationRule gives none.
    let subjectAltNames: [String]
    /// The service's endpoints from WorkloadEntry, Endpoints and EndpointSlice objects.
    let written: [ConfiguredEndpoint]
    /// Which endpoints the service wants to be preferred.
    let distribution: TrafficDistribution?
    /// Whether the Service has `sessionAffinity: ClientIP`, which applies unless a DestinationRule sets a load balancer.
    let isSticky: Bool
    /// Whether an Istio Gateway server that names one of this Service's ports listens on the corresponding `targetPort`.
    let translatesGatewayPorts: Bool
    /// If several ServiceEntries define the service, each of them in order of precedence.
    let parts: [Entry]
    /// Set for a Service with a Canary. `source` then has the primary's selector.
    let release: ServiceRelease?
    /// Set for a cross-site service that exports and imports imply.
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

    /// Copies an entry with some fields replaced.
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

    /// Whether both entries present the same names and ports to clients, regardless of their endpoints.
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

  /// Returns the label under which a selector is indexed.
  func firstLabel(of selector: [String: String]) -> WorkloadStore.LabelValue? {
    selector.min { $0.key < $1.key }.map {
      WorkloadStore.LabelValue(namespace: service.namespace, key: $0.key, value: $0.value)
    }
  }

  /// The labels that index the service's selector and its canary's selector.
  var indexLabels: Set<WorkloadStore.LabelValue> { Set([selector, release?.candidate ?? [:]].compactMap(firstLabel)) }

  /// The lower-case DNS names that are resolved to obtain this service's endpoints.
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

  /// Returns the addresses that are DNS names and need resolving.
  private func names(_ addresses: [String]) -> [String] {
    if case .entry(let entry) = source, entry.resolution != .dns { return [] }
    return addresses.map { $0.lowercased() }.filter { NameForm.isHost($0) && !AddressForm.isAddress($0) }
  }

  /// The addresses of endpoints that are configured for mutual TLS.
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
