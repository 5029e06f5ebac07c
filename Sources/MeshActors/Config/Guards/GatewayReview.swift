import Cluster
import Consensus
import Inspection
import MeshCompiler
import MeshObjects
import Primitives
import SnapshotModel

/// Tells what a change does at the gateways, by the dry run that `expose` goes by too.
struct GatewayReview {
  /// A change of a policy for all hosts would otherwise list each of them.
  private static let gainsShownMax: Int = 20

  private let versions: [GatewayVersions]
  /// The written objects, their earlier versions, and the deleted ones.
  private let changed: [MeshObject]
  private let teams: Set<String>
  /// A deleted route takes its paths with it, so nothing could keep them closed afterwards.
  private let refusesLostLogins: Bool

  /// Nil for a change that cannot take a guard from a gateway, or give it a certificate.
  init?(
    of decision: ConfigurationDecision, _ index: ConfigurationIndex, _ settings: ReferenceRules.Settings, _ secrets: SecretSeal,
    refusesLostLogins: Bool, dryRun: () -> GatewayDryRun?
  ) {
    func key(_ record: RecordKey) -> ObjectKey? {
      guard let kind = ObjectKind(rawValue: record.kind), GatewayObjects.kinds.contains(kind) else { return nil }
      return ObjectKey(kind: kind, namespace: record.namespace, name: record.name)
    }
    let new = decision.puts.filter { key($0.key) != nil }.compactMap {
      try? MeshObject.decode(canonical: $0.bytes, opening: secrets.open)
    }
    let deleted = decision.deletes.compactMap(key)
    // What the cluster has ordered has the right names, and a thousand orders must not cost a thousand dry runs.
    let touched = (new + (new.map(\.key) + deleted).compactMap { index[$0]?.object }).filter {
      GatewayObjects.mayMatter($0, sites: settings.gatewaySites) && $0.meta.annotations[IssuedSecrets.mark] == nil
    }
    if touched.isEmpty { return nil }
    let stored = index.all(of: GatewayObjects.kinds)
    let gateways = (stored.map(\.object) + new).filter { [.gateway, .kubernetesGateway, .ingress].contains($0.key.kind) }
    let relevant = GatewayObjects(
      sites: settings.gatewaySites, gateways: gateways.filter { $0.key.kind == .kubernetesGateway }, in: index)
    changed = touched.filter(relevant.contains)
    if gateways.isEmpty || changed.isEmpty { return nil }
    let objects = stored.filter { relevant.contains($0.object) }
    guard (objects.map(\.object) + changed).contains(where: GatewayObjects.mayGuard), let run = dryRun() else { return nil }
    versions = run.versions(of: objects, writing: new, deleting: deleted)
    teams = settings.teams
    self.refusesLostLogins = refusesLostLogins
  }

  var findings: [Finding] { ofAccess + ofCertificates }

  /// A team learns nothing about the objects of others.
  private func isVisible(_ namespace: String) -> Bool {
    changed.contains { $0.key.namespace == namespace || !teams.contains($0.key.namespace) }
  }

  /// Whoever edits a guard means to, so only the loss of another object's guard is a warning.
  private var ofAccess: [Finding] {
    let comparison = ReachComparer(versions, hosts: changed.flatMap(GatewayObjects.hosts)).result
    let edited = Set(changed.map(\.key.description))
    var findings = comparison.gains.compactMap { gain -> Finding? in
      let losses = gain.losses.filter { $0.keepsClientsOut && isVisible($0.namespace) }
      guard let first = losses.first else { return nil }
      let setsLogin = gain.login.map(edited.contains) == true
      let unasked = losses.filter { !edited.contains($0.owner) && !(setsLogin && $0.kind == .login) }
      let lacking = unasked.isEmpty ? "" : ", without " + unasked.map(\.words).joined(separator: " and ")
      let audience = teams.contains(first.namespace) ? "more clients" : gain.audience
      if refusesLostLogins, let login = unasked.first(where: { $0.kind == .login }) {
        return Finding(
          severity: .error, code: Finding.Code.widenedAccess, reason: "this would open \(gain.pages) to \(audience)\(lacking)",
          hint: "a hardened cluster permits that only if you delete \(login.owner) too, or first")
      }
      return Finding(
        severity: unasked.isEmpty ? .info : .warning, code: Finding.Code.widenedAccess,
        reason: "this opens \(gain.pages) to \(audience)\(lacking)",
        hint: unasked.isEmpty ? nil : "if that is not meant, give the route that takes these requests the same guard")
    }.removingRepeats().sorted { $0.severity > $1.severity }
    if !comparison.isComplete || findings.count > Self.gainsShownMax {
      let reason = "this may open further pages; there are too many hosts, routes or policies to name them all"
      findings =
        findings.prefix(Self.gainsShownMax) + [Finding(severity: .info, code: Finding.Code.widenedAccess, reason: reason)]
    }
    return findings
  }

  private var ofCertificates: [Finding] {
    versions.flatMap { version -> [Finding] in
      let earlier = Dictionary(version.before.gateways.map { ($0.server, $0) }) { first, _ in first }
      func hosts(_ listener: GatewayListener?) -> [String]? { listener?.table.ports.flatMap(\.virtualHosts).map(\.name) }
      return version.after.gateways.compactMap { listener in
        let old = earlier[listener.server]
        guard listener.role.terminated != old?.role.terminated || hosts(listener) != hosts(old),
          isVisible(listener.keys.first?.namespace ?? "")
        else { return nil }
        return listener.uncoveredHosts(readsFiles: false)
      }
    }.removingRepeats()
  }
}
