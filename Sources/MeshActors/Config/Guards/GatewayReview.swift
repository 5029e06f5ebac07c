import Cluster
import Consensus
import Inspection
import MeshCompiler
import MeshObjects
import Primitives
import SnapshotModel

/// Reports a change's effect on the gateways, using the same dry run as `expose`.
struct GatewayReview {
  /// Limits the list of hosts, since a change to a policy for all hosts would otherwise name each of them.
  private static let gainsShownMax: Int = 20

  /// The gateways compiled before and after the change; nil while this node cannot compile.
  private let versions: [GatewayVersions]?
  private let hosts: [String]
  /// The written objects, their earlier versions, and the deleted ones.
  private let changed: [MeshObject]
  private let teams: Set<String>
  /// Deleting a route also removes its paths, so nothing could keep those paths protected afterwards.
  private let refusesLostLogins: Bool
  private let keepsLogins: Bool

  /// Nil for a change that can neither remove access control from a gateway nor give it a certificate.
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
    // Skip Secrets from ACME orders: their names are right, and a thousand orders must not cause a thousand dry runs.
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
    let concerned = ChangedHosts(changed, in: index)
    let objects = concerned.narrowing(stored).filter { relevant.contains($0.object) }
    guard (objects.map(\.object) + changed).contains(where: GatewayObjects.mayGuard) else { return nil }
    versions = dryRun()?.versions(of: objects, writing: new, deleting: deleted)
    // If only Secrets change, compare no hosts: a listener's host names do not depend on its certificate.
    hosts = changed.allSatisfy { $0.key.kind == .secret } ? [] : Array(concerned.names)
    teams = settings.teams
    self.refusesLostLogins = refusesLostLogins
    let gone = Set(deleted)
    keepsLogins = objects.contains { $0.key.kind == .securityPolicy && !gone.contains($0.key) }
  }

  var findings: [Finding] { ofAccess + ofCertificates }

  /// A team learns nothing about the objects of others.
  private func isVisible(_ namespace: String) -> Bool {
    changed.contains { $0.key.namespace == namespace || !teams.contains($0.key.namespace) }
  }

  /// Editing an access policy is deliberate, so warn only if the protection of an unedited object is lost.
  private var ofAccess: [Finding] {
    // Only warn, so that a deletion which fixes the compiler is not blocked.
    guard let versions else { return [unfinished(.warning, "this node cannot compile the configuration now")] }
    let edited = Set(changed.map(\.key.description))
    let areRoutes = changed.allSatisfy { [.httpRoute, .grpcRoute].contains($0.key.kind) }
    let comparison = ReachComparer(versions, hosts: hosts, onlyRoutes: areRoutes ? edited : nil).result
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
    if findings.count > Self.gainsShownMax {
      let reason = "this opens further pages"
      findings =
        findings.prefix(Self.gainsShownMax) + [Finding(severity: .info, code: Finding.Code.widenedAccess, reason: reason)]
    }
    if comparison.isComplete { return findings }
    let mayLoseLogin = refusesLostLogins && keepsLogins && changed.contains { $0.key.kind != .securityPolicy }
    return findings + [unfinished(mayLoseLogin ? .error : .warning, "there are too many hosts, routes or policies to compare")]
  }

  /// An unfinished comparison is reported with the worst severity that it could have found.
  private func unfinished(_ severity: Finding.Severity, _ cause: String) -> Finding {
    Finding(
      severity: severity, code: Finding.Code.widenedAccess, reason: "this may open guarded pages: \(cause)",
      hint: severity == .error ? "delete fewer objects at once, or the SecurityPolicies of these hosts too" : nil)
  }

  private var ofCertificates: [Finding] {
    (versions ?? []).flatMap { version -> [Finding] in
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
