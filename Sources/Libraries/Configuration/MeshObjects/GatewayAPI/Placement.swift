import Primitives
import SnapshotModel

extension GatewayAPI {
  /// Decides which gateway workloads serve a Gateway. Istio would deploy some for it; here operators add them.
  package struct Placement: Sendable {
    package let gateway: ObjectKey
    package let className: String
    /// The IP addresses that the Gateway requests. Empty means any.
    package let addresses: [String]
    /// The requested addresses that are gateway VIPs, as permitted by an IPAddressPool.
    package internal(set) var vips: [String] = []
    /// The Services that addresses of type Hostname name (Istio, manual deployment), with their objects where those exist.
    let services: [(key: ObjectKey, spec: KubernetesService?)]
    /// The name that Istio gives the workload and its Service.
    let name: String
    let serviceAccount: String
    /// The labels that `gateway add --for` copies.
    let labels: [String: String]
    /// The labels of the Pods that Istio would deploy. Policies select the Gateway by them, whichever gateway serves it.
    package let podLabels: [String: String]
    package let infrastructure: Infrastructure
    /// The parts of `infrastructure` that have no effect.
    let findings: [Finding]
    /// The port on which a Passthrough listener acts as an east-west gateway (AUTO_PASSTHROUGH), according to Istio's labels.
    package let autoPassthroughPort: UInt16?

    /// A team's Gateway is served only by gateways of its own namespace.
    var isOfTeam = false
    /// The setting by which the Gateway asks for a private address. Nil if there is none, or if the waiver annotation is set.
    let privateRequest: PrivateRequest?

    /// The request that keeps the public default gateways from serving the Gateway. Nil if the Gateway names an address or a Service,
    /// because it then chooses its gateways itself.
    var awaitedPrivacy: PrivateRequest? { addresses.isEmpty && services.isEmpty ? privateRequest : nil }

    static let nameAnnotation: String = IstioKey.gatewayName.name
    static let accountAnnotation: String = IstioKey.gatewayAccount.name

    package init(_ gateway: Gateway, _ key: ObjectKey, of object: MeshObject?, among objects: (ObjectKey) -> MeshObject?) {
      let annotations = object?.meta.annotations ?? [:]
      self.gateway = key
      className = gateway.className
      var usual = GatewayDefinition.name(forGateway: key.name)
      if gateway.className != GatewayAPI.className,
        case .gatewayClass(let written)? = objects(ObjectKey(kind: .gatewayClass, namespace: "", name: gateway.className))?.spec,
        written.controllerName == GatewayAPI.controllerName
      {
        usual = "\(key.name)-\(gateway.className)"
      }
      name = annotations[Self.nameAnnotation] ?? usual
      addresses = gateway.askedAddresses
      services = gateway.addresses.compactMap { $0.service(from: key.namespace) }.map { service in
        if case .service(let spec)? = objects(service)?.spec { (service, spec) } else { (service, nil) }
      }
      var report = Report(source: "", document: YAMLNode(.null, at: SourcePosition(line: 1, column: 1)))
      if services.isEmpty {
        infrastructure = Infrastructure(gateway, object, among: objects, into: &report)
      } else {
        infrastructure = Infrastructure()
        if !gateway.annotations.isEmpty || gateway.parameters != nil {
          report.notEnforced(
            .spec / "infrastructure", "it is not for the gateways of a Service that addresses name, as in Istio")
        }
      }
      findings = report.findings
      let requests: [PrivateRequest?] = [
        PrivateRequest.first(in: annotations, at: .annotations),
        PrivateRequest.first(in: gateway.annotations, at: .spec / "infrastructure" / "annotations"),
        infrastructure.privateRequest,
      ]
      privateRequest = annotations[UnenforcedGuard.waiver] == "true" ? nil : requests.compactMap(\.self).first
      serviceAccount = infrastructure.serviceAccount ?? annotations[Self.accountAnnotation] ?? usual
      let objectLabels = object?.meta.labels ?? [:]
      let isEastWestGateway: Bool = objectLabels[IstioKey.network.name] != nil
      autoPassthroughPort = isEastWestGateway ? UInt16(objectLabels[IstioKey.gatewayPort.name] ?? "15443") : nil
      labels = gateway.labels.merging(infrastructure.podLabels) { $1 }.merging([GatewayLabels.gatewayName: key.name]) { $1 }
      let canonical = [CanonicalLabels.nameKey: name, CanonicalLabels.revisionKey: "latest"]
      let fixed = ["istio.io/gateway-name": key.name, "gateway.istio.io/managed": "istio.io-gateway-controller"]
      // Later layers override earlier ones. Without `infrastructure.labels`, Istio copies the Gateway's own.
      let layers = [gateway.labels.isEmpty ? objectLabels : [:], labels, fixed]
      podLabels = services.isEmpty ? layers.reduce(canonical) { $0.merging($1) { $1 } } : [:]
    }

    init(_ gateway: Gateway, _ key: ObjectKey, in index: ConfigurationIndex) {
      self.init(gateway, key, of: index[key]?.object) { index[$0]?.object }
    }

    /// Whether the workload was added for this Gateway alone.
    package func owns(namespace: String, labels: [String: String]) -> Bool {
      GatewayLabels.isNamed(labels) && namespace == gateway.namespace && labels[GatewayLabels.gatewayName] == gateway.name
    }

    /// Whether the gateway workload `site` serves this Gateway.
    ///
    /// - Parameter hasOwnGateways: whether the Gateway has dedicated workloads. If so, no other workload serves it.
    package func isServed(by site: GatewaySite, hasOwnGateways: Bool) -> Bool {
      guard addresses.isEmpty || !self.addresses(at: site).isEmpty else { return false }
      if isOfTeam, site.namespace != gateway.namespace { return false }
      if let name = site.labels[GatewayLabels.gatewayName] {
        return name == gateway.name && site.namespace == gateway.namespace
      }
      if hasOwnGateways { return false }
      if !services.isEmpty {
        return services.contains { key, spec in
          spec.map { site.isSelected(by: $0, in: key.namespace) } ?? (key.name == site.name && key.namespace == site.namespace)
        }
      }
      // A default gateway serves every public Gateway, and a named one only those that request one of its addresses.
      guard GatewayLabels.isNamed(site.labels) else { return awaitedPrivacy == nil }
      return GatewayLabels.addresses(site.labels).contains(where: addresses.contains)
    }

    /// The addresses at which a workload would listen for this Gateway. An Envoy cannot hold a VIP.
    func addresses(at site: GatewaySite) -> [String] {
      let own = site.addresses.filter { addresses.isEmpty || addresses.contains($0) }
      return vips.isEmpty || XDSRole(labels: site.labels) != nil ? own : own + vips.filter { !own.contains($0) }
    }

    /// The port that a workload opens for a listener.
    package func port(_ number: UInt16, at site: GatewaySite) -> UInt16 {
      for case (let key, let spec?) in services {
        if let target = site.targetPort(number, of: spec, in: key.namespace) { return target }
      }
      return site.targetPorts[number] ?? number
    }

    /// Returns the definition of a dedicated gateway workload for this Gateway.
    func definition(for listeners: [Listener]) -> GatewayDefinition {
      let ports = Set(listeners.map(\.port)).sorted().map { GatewayDefinition.Port($0) }
      let addresses = self.addresses.filter { !vips.contains($0) }
      if let (key, spec) = services.first {
        return GatewayDefinition(
          name: key.name, namespace: key.namespace, labels: spec?.selector ?? [:], addresses: addresses, ports: ports)
      }
      return GatewayDefinition(
        name: name, namespace: gateway.namespace, serviceAccount: serviceAccount, labels: labels, addresses: addresses,
        ports: ports)
    }
  }
}

extension GatewayDefinition {
  /// The gateway that Istio would deploy for a Gateway among these objects, at its node's addresses.
  public init?(for key: ObjectKey, among objects: [MeshObject]) {
    func find(_ key: ObjectKey) -> MeshObject? { objects.first { $0.key == key } }
    guard let object = find(key), case .kubernetesGateway(let gateway) = object.spec else { return nil }
    let placement = GatewayAPI.Placement(gateway, key, of: object, among: find)
    let ports = Set(gateway.listeners.map { Port($0.port) } + Self.defaultPorts).sorted { $0.port < $1.port }
    self.init(
      name: placement.name, namespace: key.namespace, serviceAccount: placement.serviceAccount,
      ports: Array(ports.prefix(GatewayLimits.portsMax)))
    // Omit the `app` and `istio` labels, which are derived later from the name that the operator chooses.
    labels = gateway.labels.merging(placement.infrastructure.podLabels) { $1 }
  }
}

extension GatewayAPI.Address {
  static let ip = "IPAddress"

  /// The Service that it names, as `name` or `name.namespace.svc.cluster.local`; nil for other addresses.
  func service(from namespace: String) -> ObjectKey? {
    let labels = value.lowercased().split(separator: ".").map(String.init)
    guard type == "Hostname", labels.count == 1 || (labels.count > 2 && labels[2] == "svc") else { return nil }
    return ObjectKey(kind: .service, namespace: labels.count == 1 ? namespace : labels[1], name: labels[0])
  }

  var isSupported: Bool { type == Self.ip || service(from: "") != nil }
}

extension GatewayAPI.Gateway {
  /// The IP addresses that the Gateway requests. Empty means any.
  var askedAddresses: [String] {
    addresses.filter { $0.type == GatewayAPI.Address.ip && !$0.value.isEmpty }.map { AddressForm.canonical($0.value) }
  }
}

extension GatewayAPI.Placement {
  /// The gateway workloads that open the Gateway's ports.
  func serving(among sites: [GatewaySite]) -> [GatewaySite] {
    let hasOwn = sites.contains { owns(namespace: $0.namespace, labels: $0.labels) }
    return sites.filter { isServed(by: $0, hasOwnGateways: hasOwn) }
  }
}
