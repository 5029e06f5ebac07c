import Primitives
import SnapshotModel

extension GatewayAPI {
  /// The objects that Gateway API objects can refer to, and the ReferenceGrants for them.
  package struct ReferenceTable: Sendable {
    /// A Service, ServiceEntry or host name that requests can be sent to.
    package struct Target: Hashable, Sendable {
      /// Fully qualified.
      package let host: String
      package let port: UInt16
      package var isUDP = false
    }

    private let domain: String
    /// The service ports by fully qualified host. A team's ServiceEntry serves only its routes, and uses `namespace/host`.
    private var ports: [String: Set<UInt16>] = [:]
    private var udpPorts: [String: Set<UInt16>] = [:]
    /// ServiceEntry hosts by `namespace/name`.
    private var entries: [String: [String]] = [:]
    private var secrets: [String: Secret] = [:]
    private var configMaps: [String: ConfigMap] = [:]
    private var namespaceLabels: [String: [String: String]] = [:]
    private var grants: [(namespace: String, grant: ReferenceGrant)] = []

    init(objects: [StoredObject], services: ChunkedArray<Service>, domain: String, teams: Set<String>) {
      self.domain = domain
      for service in services {
        let isPrivate = service.origin == .serviceEntry && teams.contains(service.namespace)
        let name = isPrivate ? "\(service.namespace)/\(service.host)" : service.host
        ports[name, default: []].formUnion(service.ports.map(\.number))
        if !service.udpPorts.isEmpty { udpPorts[name, default: []].formUnion(service.udpPorts.map(\.number)) }
      }
      for stored in objects {
        let key = stored.key
        let name = "\(key.namespace)/\(key.name)"
        switch stored.object.spec {
        case .serviceEntry(let entry): entries[name] = entry.hosts.map { $0.lowercased() }
        case .secret(let secret): secrets[name] = secret
        case .configMap(let map): configMaps[name] = map
        case .namespace: namespaceLabels[key.name] = stored.object.meta.labels
        case .referenceGrant(let grant): grants.append((key.namespace, grant))
        default: break
        }
      }
    }

    /// Labels of a namespace; its name is always one of them, as in Kubernetes.
    func labels(ofNamespace name: String) -> [String: String] {
      var labels = namespaceLabels[name] ?? [:]
      labels["kubernetes.io/metadata.name"] = name
      return labels
    }

    func isSelected(_ namespace: String, by selection: NamespaceSelection, own: String) -> Bool {
      switch selection {
      case .none: false
      case .all: true
      case .same: namespace == own
      case .selector(let selector): selector.matches(labels(ofNamespace: namespace))
      }
    }

    /// Whether a reference from a `kind` object in `namespace` stays in that namespace or has a ReferenceGrant.
    func isPermitted(_ reference: ObjectReference, kind: String, from namespace: String) -> Bool {
      let target = reference.namespace ?? namespace
      if target == namespace { return true }
      return grants.contains { $0.namespace == target && $0.grant.permits(reference, kind: kind, from: namespace) }
    }

    /// What a route is attached to.
    package enum Parent: Sendable {
      /// A Gateway, or a ListenerSet of one.
      case gateway
      /// A Service. Mesh routes need no ReferenceGrant, since their clients could call any backend directly (GEP-1294).
      case mesh
    }

    /// Where requests for a backend of `route` go.
    package func backend(_ reference: ObjectReference, of route: ObjectKey, at parent: Parent) throws(ReferenceProblem)
      -> Target
    {
      let target = reference.namespace ?? route.namespace
      // A missing ServiceEntry gives the empty host, so that it is reported as not found rather than as a wrong kind.
      let ofEntry = reference.isServiceEntry ? entries["\(target)/\(reference.name)"]?.first ?? "" : nil
      guard let host = ofEntry ?? reference.host(from: route.namespace, domain: domain) else {
        throw ReferenceProblem(reason: "InvalidKind", message: reference.wrongBackendWords)
      }
      guard parent == .mesh || isPermitted(reference, kind: route.kind.documentKind, from: route.namespace) else {
        throw ReferenceProblem(
          reason: "RefNotPermitted",
          message:
            "\(reference.kind) \(target)/\(reference.name) is in another namespace and no ReferenceGrant there permits it")
      }
      guard var known = knownPorts(of: host, from: route.namespace) else {
        throw ReferenceProblem(reason: "BackendNotFound", message: "\(reference.kind) \(target)/\(reference.name) is not found")
      }
      let isUDP = route.kind == .udpRoute
      if isUDP { known = udpPorts["\(route.namespace)/\(host)"] ?? udpPorts[host] ?? [] }
      let port = reference.port ?? (known.count == 1 ? known.first : nil)
      guard let port, known.contains(port) else {
        throw ReferenceProblem(
          reason: "BackendNotFound",
          message: "\(reference.kind) \(target)/\(reference.name) has no such port\(isUDP ? " with protocol: UDP" : "")")
      }
      return Target(host: host, port: port, isUDP: isUDP)
    }

    /// The hosts that a backend or a parent stands for.
    func hosts(of reference: ObjectReference, from namespace: String) -> [String] {
      if let host = reference.host(from: namespace, domain: domain) { return [host] }
      return reference.isServiceEntry ? entries["\(reference.namespace ?? namespace)/\(reference.name)"] ?? [] : []
    }

    /// Hosts of a mesh parent: a Service, or a ServiceEntry.
    func meshHosts(_ reference: ObjectReference, from namespace: String) -> [String]? {
      let target = reference.namespace ?? namespace
      switch (reference.group, reference.kind) {
      case ("", "Service"):
        let host = "\(reference.name).\(target).svc.\(domain)"
        return knownPorts(of: host, from: namespace) == nil ? nil : [host]
      case ("networking.istio.io", "ServiceEntry"): return entries["\(target)/\(reference.name)"]
      default: return nil
      }
    }

    func knownPorts(of host: String, from namespace: String) -> Set<UInt16>? { ports["\(namespace)/\(host)"] ?? ports[host] }

    /// Returns the reason why a `parametersRef` is unusable, or nil. Only ConfigMaps are supported.
    func problem(ofParameters reference: ObjectReference, from namespace: String) -> Condition? {
      let name = "\(reference.namespace ?? namespace)/\(reference.name)"
      let reason: String
      if !reference.group.isEmpty || reference.kind != "ConfigMap" {
        reason = "parameters are in a ConfigMap, not in a \(reference.kind) of the group '\(reference.group)'"
      } else if configMaps[name] == nil {
        reason = "the ConfigMap \(name) is not found"
      } else {
        return nil
      }
      return Condition("Accepted", false, "InvalidParameters", reason)
    }

    /// The Secret behind a listener's or a Gateway's certificate reference.
    func certificate(
      _ reference: ObjectReference, from namespace: String, invalid reason: String
    ) throws(ReferenceProblem) -> Secret {
      guard reference.group.isEmpty, reference.kind == "Secret" else {
        throw ReferenceProblem(reason: reason, message: "a certificate is in a Secret, not in a \(reference.kind)")
      }
      guard isPermitted(reference, kind: "Gateway", from: namespace) else {
        throw ReferenceProblem(
          reason: "RefNotPermitted", message: "no ReferenceGrant permits the Secret \(reference.name) of another namespace")
      }
      let name = "\(reference.namespace ?? namespace)/\(reference.name)"
      guard let secret = secrets[name] else {
        throw ReferenceProblem(reason: reason, message: "the Secret \(name) is not found")
      }
      if secret.isSealed { return secret }
      let lack = "the Secret \(name) holds no certificate with its key"
      guard let chain = secret.certificateChain, let key = secret.privateKey else {
        throw ReferenceProblem(reason: reason, message: lack)
      }
      if let problem = PEMText(chain).problem(wanting: .certificate) ?? PEMText(key).problem(wanting: .privateKey) {
        throw ReferenceProblem(reason: reason, message: "\(lack): \(problem)")
      }
      return secret
    }

    /// The PEM CA certificates and revocation lists from the referenced ConfigMaps (`ca.crt`) or Secrets.
    func authorities(
      _ reference: ObjectReference, kind: String, from namespace: String
    ) throws(ReferenceProblem) -> [UInt8] {
      guard reference.group.isEmpty, ["ConfigMap", "Secret"].contains(reference.kind) else {
        throw ReferenceProblem(
          reason: "InvalidKind", message: "authorities are in a ConfigMap or Secret, not in a \(reference.kind)")
      }
      guard isPermitted(reference, kind: kind, from: namespace) else {
        throw ReferenceProblem(
          reason: "RefNotPermitted", message: "no ReferenceGrant permits \(reference.kind) \(reference.name)")
      }
      let name = "\(reference.namespace ?? namespace)/\(reference.name)"
      let found = reference.kind == "Secret" ? secrets[name]?.authorities : configMaps[name]?.authorities
      let lack = "\(reference.kind) \(name) has no certificate under ca.crt"
      guard let found else { throw ReferenceProblem(reason: "InvalidCACertificateRef", message: lack) }
      let text = PEMText(found)
      if let problem = text.problem(wanting: .certificate) {
        throw ReferenceProblem(reason: "InvalidCACertificateRef", message: "\(lack): \(problem)")
      }
      // Callers join several values, which may have been saved in different encodings.
      return text.trustText
    }
  }
}
