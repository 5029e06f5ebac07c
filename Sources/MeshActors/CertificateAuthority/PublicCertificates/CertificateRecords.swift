import ACME
import Cluster
import Consensus
import MeshObjects
import Primitives
import Proxy
import SnapshotModel

/// The ACME certificates and accounts in one state of the Raft log. Reading them needs no key, so any node can.
public struct CertificateRecords: Sendable {
  package static let orders: MeshRecords.Kind = .kept("Issuance")
  package static let accounts: MeshRecords.Kind = .kept("Registration")
  package static let challenges: MeshRecords.Kind = .served("Challenges")

  package let control: ControlState
  public let plan: CertificatePlan
  /// The state of each Certificate's issuance, including Certificates that were deleted.
  package let issuances: [ObjectKey: Issuance]
  /// The latest version among the Certificates of each issuer.
  private let certificateVersions: [ObjectKey: UInt64]

  public init(_ control: ControlState) { self.init(control, after: nil) }

  /// - Parameter old: the records of an earlier state. Its parts that have not changed are reused instead of decoded again.
  package init(_ control: ControlState, after old: CertificateRecords?) {
    self.control = control
    let same = old.flatMap { Self.hasSamePlan(control, as: $0.control) ? $0 : nil }
    plan = same?.plan ?? Self.plan(of: control)
    certificateVersions =
      same?.certificateVersions
      ?? Dictionary(
        plan.certificates.values.map { ($0.issuer, control.objects[RecordKey($0.origin)]?.version.number ?? 0) },
        uniquingKeysWith: max)
    var issuances: [ObjectKey: Issuance] = [:]
    for (record, stored) in control.auxiliary.mesh[Self.orders] {
      let key = ObjectKey(.certificate, of: record)
      let known = old?.control.version(of: record) == stored.version ? old?.issuances[key] : nil
      issuances[key] = known ?? Issuance(record: stored.bytes)
    }
    self.issuances = issuances
  }

  private static func affectsPlan(_ key: RecordKey) -> Bool {
    ObjectKind(rawValue: key.kind).map(CertificatePlan.kinds.contains) == true || key == RecordKey(AdoptedClasses.key)
  }

  private static func hasSamePlan(_ control: ControlState, as old: ControlState) -> Bool {
    guard control.rights.teams == old.rights.teams else { return false }
    guard let changedKeys = DecodedObjects.keysChanged(since: old.revision, control) else { return false }
    return !changedKeys.contains(where: affectsPlan)
  }

  private static func plan(of control: ControlState) -> CertificatePlan {
    guard control.objects.hasAny(in: CertManager.group) else { return CertificatePlan() }
    let objects = control.objects.inKeyOrder { affectsPlan($0) }.compactMap { _, stored in
      (try? MeshObject.decode(canonical: stored.bytes)).map { StoredObject($0, created: stored.created.number) }
    }
    return CertificatePlan(objects, teams: control.rights.teamNames)
  }

  /// Returns a number that changes whenever the record of an order or an account does.
  public static func version(in control: ControlState) -> UInt64 {
    [orders, accounts].flatMap { control.auxiliary.mesh[$0].values }.reduce(0) { $0 &+ $1.version.number }
  }

  package static func gatewayChallenges(in control: ControlState) -> [GatewayChallenge] {
    control.auxiliary.mesh[challenges].values.map { ServedChallenges(record: $0.bytes) }.flatMap { served in
      served.challenges.map { GatewayChallenge($0, namespace: served.namespace) }
    }
  }

  package func version(of key: ObjectKey) -> UInt64 { control.objects[RecordKey(key)]?.version.number ?? 0 }

  // MARK: Accounts

  package func registration(of issuer: ObjectKey) -> AccountRecord {
    control.auxiliary.mesh[Self.accounts][Self.accounts.key(issuer)].map { AccountRecord(record: $0.bytes) } ?? AccountRecord()
  }

  /// Returns a fingerprint of the issuer and its Secrets, which changes with anything that could change the account.
  package func request(of issuer: CertificatePlan.Issuer) -> String {
    let secrets = [issuer.spec.acme?.key, issuer.spec.acme?.binding?.key].compactMap { $0.map(issuer.secret) }
    return "\(([issuer.key] + secrets).map(version))"
  }

  package func certificateVersion(of issuer: ObjectKey) -> UInt64 { certificateVersions[issuer] ?? 0 }

  /// Returns the issuer's account record, or nil if it is outdated and a new registration is due.
  package func currentRegistration(of issuer: CertificatePlan.Issuer) -> AccountRecord? {
    let stored = registration(of: issuer.key)
    return stored.isCurrent(for: request(of: issuer), certificateVersion: certificateVersion(of: issuer.key)) ? stored : nil
  }

  // MARK: Certificates

  /// Returns what to order for a Certificate; nil if it is gone or cannot be ordered. The goal's `validations` are not filled in.
  package func goal(of key: ObjectKey) -> IssuanceGoal? {
    guard let certificate = plan.certificates[key], certificate.obstacle == nil, let issuer = plan.issuers[certificate.issuer],
      let account = issuer.spec.acme
    else { return nil }
    var ways: [String: IssuanceGoal.Way] = [:]
    // This text gathers all that an order depends on. Its hash identifies the request, so any change makes it another request.
    var settings = "\(version(of: certificate.origin)) \(version(of: issuer.key))"
    for name in certificate.spec.names {
      guard let position = account.solver(for: name, labels: certificate.labels) else { return nil }
      let solver = account.solvers[position]
      let kinds = solver.method == .gateway ? gatewayKinds(for: certificate) : [.dns]
      ways[name] = IssuanceGoal.Way(solver: position, kinds: kinds, wait: solver.wait?.components.seconds)
      settings += kinds.map(\.rawValue).joined()
      if case .dns(let dns) = solver.method, case .update(let update) = dns.provider, let secret = update.secret {
        settings += " \(version(of: issuer.secret(secret)))"
      }
    }
    var goal = IssuanceGoal(
      request: String(FNV1a.hash(settings.utf8), radix: 16), issuer: issuer.key.description,
      server: account.server?.description ?? "", secretVersion: version(of: certificate.secret), ways: ways)
    goal.renewal = RenewalRule(
      before: certificate.spec.renewBefore?.components.seconds, percentage: certificate.spec.renewBeforePercentage,
      asksAuthority: account.asksForRenewalTimes)
    goal.form = "\(certificate.spec.privateKey.algorithm) \(certificate.spec.privateKey.bits) \(account.profile ?? "")"
    goal.thumbprint = currentRegistration(of: issuer).flatMap { $0.url == nil ? nil : $0.thumbprint }
    return goal
  }

  /// The challenges that gateways can answer. CAs call ports 80 and 443; without those, a router may forward to other ports.
  private func gatewayKinds(for certificate: CertificatePlan.Certificate) -> [ChallengeKind] {
    let ports: CertificatePlan.Ports = plan.ports(for: certificate)
    var atStandardPorts: [ChallengeKind] = []
    if ports.plain.contains(80) { atStandardPorts.append(.http) }
    if ports.secure.contains(443) { atStandardPorts.append(.tls) }
    var atAnyPort: [ChallengeKind] = []
    if !ports.plain.isEmpty { atAnyPort.append(.http) }
    if !ports.secure.isEmpty { atAnyPort.append(.tls) }
    return atStandardPorts.isEmpty ? atAnyPort : atStandardPorts
  }

  /// Why an order would fail now. Such an order is not started, since the CA counts failures.
  package func hindrance(to certificate: CertificatePlan.Certificate, in view: ClusterView) -> String? {
    guard let issuer = plan.issuers[certificate.issuer], let account = issuer.spec.acme else { return nil }
    let registration = currentRegistration(of: issuer)
    if registration?.url == nil { return "\(issuer.key) has no account\(registration?.problem.map { ": \($0)" } ?? " yet")" }
    let solvers = certificate.spec.names.compactMap { account.solver(for: $0, labels: certificate.labels) }
    guard solvers.contains(where: { account.solvers[$0].method == .gateway }) else { return nil }
    if gatewayKinds(for: certificate).isEmpty {
      return "no Gateway or Ingress opens a port for the authority: add a listener on port 80"
    }
    guard view.gatewayNodes(for: certificate).isEmpty else { return nil }
    return "no gateway runs that could answer the authority; see: mesh-node gateway list"
  }
}

extension MeshRecords.Kind {
  /// The record's key uses a pseudo-namespace, so that a team's exhausted quota cannot stop a renewal halfway.
  package func key(_ object: ObjectKey) -> RecordKey { key(namespace: "@\(object.namespace)", name: object.name) }
}

extension ObjectKey {
  /// Creates the key of the object that an ACME record belongs to.
  package init(_ kind: ObjectKind, of record: RecordKey) {
    self.init(kind: kind, namespace: String(record.namespace.dropFirst()), name: record.name)
  }
}

extension GatewayChallenge {
  package init(_ challenge: Issuance.Challenge, namespace: String?) {
    self.init(isTLS: challenge.kind == .tls, name: challenge.name, proof: challenge.proof, namespace: namespace)
  }
}

extension CertificatePlan.Certificate {
  /// The namespace whose gateways answer a team's challenges. On a shared gateway it could validate others' domains.
  package var gatewayNamespace: String? { isOfTeam ? key.namespace : nil }
}

extension ClusterView {
  package func gatewayNodes(for certificate: CertificatePlan.Certificate) -> [NodeName] {
    let namespace = certificate.gatewayNamespace
    return Set(gateways.filter { namespace == nil || $0.namespace == namespace }.map(\.node)).sorted()
  }
}
