import Primitives

/// The accounts and certificates that a configuration asks for.
public struct CertificatePlan: Sendable {
  /// The object kinds that the plan depends on, in addition to the ConfigMap `AdoptedClasses.key`.
  public static let kinds: Set<ObjectKind> = [
    .issuer, .clusterIssuer, .certificate, .ingress, .ingressClass, .gateway, .kubernetesGateway, .gatewayClass, .listenerSet,
    .namespace,
  ]

  public struct Issuer: Sendable {
    public let key: ObjectKey
    public let spec: CertManager.Issuer

    public var secretNamespace: String { key.kind == .clusterIssuer ? CertManager.clusterNamespace : key.namespace }

    public func secret(_ value: CertManager.SecretValue) -> ObjectKey {
      ObjectKey(kind: .secret, namespace: secretNamespace, name: value.name)
    }
  }

  public struct Certificate: Sendable {
    /// A certificate requested by annotations is named after its Secret.
    public let key: ObjectKey
    /// The object that requests this certificate.
    public let origin: ObjectKey
    public let labels: [String: String]
    public let spec: CertManager.Certificate
    public let isOfTeam: Bool
    /// The reason why this certificate cannot be ordered, with the remedy.
    public fileprivate(set) var obstacle: String?

    public var issuer: ObjectKey { spec.issuer.key(from: key.namespace) }
    public var secret: ObjectKey { ObjectKey(kind: .secret, namespace: key.namespace, name: spec.secretName) }
  }

  public struct Ports: Sendable, Hashable {
    public fileprivate(set) var plain: Set<UInt16> = []
    public fileprivate(set) var secure: Set<UInt16> = []
  }

  public private(set) var issuers: [ObjectKey: Issuer] = [:]
  public private(set) var certificates: [ObjectKey: Certificate] = [:]
  /// The ports of each team's Gateways and Ingresses. The nil key holds those of everyone else.
  private var portsByTeam: [String?: Ports] = [:]
  /// The Secrets that Gateway API listeners need before they can be served.
  public private(set) var listenerSecrets: Set<ObjectKey> = []

  /// Collects the issuers and certificates of the objects that the mesh serves. Each Secret gets one certificate: a Certificate
  /// object wins over an annotation, and an older object over a newer one. Certificates beyond the cluster's limit get an
  /// obstacle.
  public init(_ objects: [StoredObject] = [], teams: Set<String> = []) {
    let byKey = Dictionary(objects.map { ($0.key, $0.object) }) { first, _ in first }
    let served = objects.sorted(by: StoredObject.isOlder).map(\.object).filter { object in
      if case .ingress(let ingress) = object.spec, ingress.className == nil { return false }
      return object.foreignClass { byKey[$0] } == nil
    }
    for object in served {
      if case .issuer(let spec) = object.spec { issuers[object.key] = Issuer(key: object.key, spec: spec) }
      addPorts(of: object, team: teams.contains(object.key.namespace) ? object.key.namespace : nil)
    }
    // For each Secret, the certificate that is ordered for it.
    var owners: [ObjectKey: ObjectKey] = [:]
    for object in served.filter({ $0.key.kind == .certificate }) + served.filter({ $0.key.kind != .certificate }) {
      for spec in object.askedCertificates {
        let namespace = object.key.namespace
        let isWritten = object.key.kind == .certificate
        let key = isWritten ? object.key : ObjectKey(kind: .certificate, namespace: namespace, name: spec.secretName)
        var certificate = Certificate(
          key: key, origin: object.key, labels: object.meta.labels, spec: spec, isOfTeam: teams.contains(namespace))
        let owner = owners[certificate.secret]
        // Ignore the annotation if another object already requests a certificate for this Secret.
        guard isWritten || (owner == nil && certificates[key] == nil) else { continue }
        certificate.obstacle = owner.map { "the older \($0) has the same secretName" } ?? obstacle(of: certificate)
        if certificate.obstacle == nil { owners[certificate.secret] = key }
        certificates[key] = certificate
      }
    }
    guard owners.count > ConfigLimits.managedCertificatesMax else { return }
    let ages = Dictionary(served.enumerated().map { ($1.key, $0) }) { first, _ in first }
    let claims = owners.values.compactMap { certificates[$0] }.sorted {
      (ages[$0.origin] ?? 0, $0.key) < (ages[$1.origin] ?? 0, $1.key)
    }
    let ordered = SharedLimit.certificates.inTurn(claims, teams: teams, among: { byKey[$0] }, owner: { ($0.key.namespace, 1) })
    for certificate in ordered.dropFirst(ConfigLimits.managedCertificatesMax) {
      certificates[certificate.key]?.obstacle = "a cluster orders at most \(ConfigLimits.managedCertificatesMax) certificates"
    }
  }

  /// The ports that determine the certificate's challenge type. Changing them cancels its order, so a team's ports count only for
  /// that team, unless no one else has any.
  public func ports(for certificate: Certificate) -> Ports {
    var counted: [Ports] = [portsByTeam[nil], portsByTeam[certificate.key.namespace]].compactMap(\.self)
    if !certificate.isOfTeam, counted.allSatisfy({ $0 == Ports() }) { counted = Array(portsByTeam.values) }
    return Ports(plain: Set(counted.flatMap(\.plain)), secure: Set(counted.flatMap(\.secure)))
  }

  private func obstacle(of certificate: Certificate) -> String? {
    if let obstacle = certificate.spec.obstacle { return obstacle }
    if certificate.isOfTeam, certificate.spec.issuer.isOfCluster {
      return
        "a ClusterIssuer proves names that are not the team's: write an Issuer in \(certificate.key.namespace), and name it in issuerRef or with --issuer"
    }
    guard let issuer = issuers[certificate.issuer] else { return "there is no \(certificate.issuer)" }
    guard let account = issuer.spec.acme, issuer.spec.obstacle == nil else {
      return "\(issuer.key): \(issuer.spec.obstacle ?? "")"
    }
    if account.key.map(issuer.secret) == certificate.secret { return "its Secret holds the account key of \(issuer.key)" }
    for name in certificate.spec.names {
      guard let position = account.solver(for: name, labels: certificate.labels) else {
        let need =
          if name.hasPrefix("*.") {
            "; a wildcard needs dns01"
          } else if AddressForm.isAddress(name) {
            "; an address needs http01"
          } else {
            ""
          }
        return "\(issuer.key) has no solver for \(name)\(need)"
      }
      guard case .dns(let dns) = account.solvers[position].method else { continue }
      if case .unsupported(let reason) = dns.provider { return "\(issuer.key): \(reason)" }
      if case .hook = dns.provider, certificate.isOfTeam { return "a team's Issuer runs no program on a node: use rfc2136" }
    }
    return nil
  }

  private mutating func addPorts(of object: MeshObject, team: String?) {
    var open: Ports = portsByTeam[team] ?? Ports()
    defer { portsByTeam[team] = open }
    for listener in object.spec.listeners {
      if listener.protocol == "HTTP" { open.plain.insert(listener.port) }
      guard let tls = listener.tls else { continue }
      open.secure.insert(listener.port)
      for secret in tls.certificates {
        listenerSecrets.insert(ObjectKey(kind: .secret, namespace: secret.namespace ?? object.key.namespace, name: secret.name))
      }
    }
    switch object.spec {
    case .gateway(let gateway):
      open.plain.formUnion(gateway.servers.filter(\.protocol.isPlaintextHTTP).map(\.port))
      open.secure.formUnion(gateway.servers.filter(\.protocol.needsTLS).map(\.port))
    case .ingress(let ingress):
      open.plain.insert(80)
      if !ingress.tls.isEmpty { open.secure.insert(443) }
    default: break
    }
  }
}
