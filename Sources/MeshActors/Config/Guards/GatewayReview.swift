import Inspection
import MeshCompiler
import MeshObjects
import Primitives
import SnapshotModel

/// Reports a change's effect on the gateways' access controls and certificates, using the same dry run as `expose`.
struct GatewayReview {
  /// Limits the list of hosts, since a change to a policy for all hosts would otherwise name each of them.
  private static let gainsShownMax: Int = 20
  /// The most paths or policies that a sentence lists; more would obscure its end.
  private static let namesShownMax: Int = 4

  /// The gateways compiled before and after the change; nil while this node cannot compile.
  private let versions: [GatewayVersions]?
  private let hosts: [String]
  private let change: GatewayChange
  private let operation: ConfigChange.Operation
  /// Whether a SecurityPolicy of the affected hosts remains after the change.
  private let keepsLogins: Bool

  /// Nil for a change that can neither remove access control from a gateway nor give it a certificate.
  init?(of change: GatewayChange, by operation: ConfigChange.Operation, dryRun: () -> GatewayDryRun?) {
    guard (change.related.map(\.object) + change.changed).contains(where: GatewayObjects.mayGuard) else { return nil }
    versions = dryRun()?.versions(of: change.related, writing: change.written, deleting: change.deleted)
    // If only Secrets change, compare no hosts: a listener's host names do not depend on its certificate.
    hosts = change.changed.allSatisfy { $0.key.kind == .secret } ? [] : Array(change.hosts)
    self.change = change
    self.operation = operation
    let gone = Set(change.deleted)
    keepsLogins = change.related.contains { $0.key.kind == .securityPolicy && !gone.contains($0.key) }
  }

  var findings: [Finding] { accessFindings + certificateFindings }

  /// Editing an access policy is deliberate, so warn only if the protection of an unedited object is lost.
  private var accessFindings: [Finding] {
    // Only warn, so that a deletion which fixes the compiler is not blocked.
    guard let versions else { return [unfinished(.warning, "this node cannot compile the configuration now")] }
    let edited = Set(change.changed.map(\.key.description))
    let areRoutes = change.changed.allSatisfy { [.httpRoute, .grpcRoute].contains($0.key.kind) }
    let comparison = ReachComparer(versions, hosts: hosts, onlyRoutes: areRoutes ? edited : nil).result
    var findings = comparison.gains.compactMap { finding(for: $0, edited: edited) }
      .removingRepeats().sorted { $0.severity > $1.severity }
    if findings.count > Self.gainsShownMax {
      let reason = "this opens further pages"
      findings =
        findings.prefix(Self.gainsShownMax) + [Finding(severity: .info, code: Finding.Code.widenedAccess, reason: reason)]
    }
    if comparison.isComplete { return findings }
    // Refusing to write would keep a host name with too many routes from ever being mended.
    let isDeletion: Bool = if case .delete = operation { true } else { false }
    let mayLoseLogin = isDeletion && keepsLogins && change.changed.contains { $0.key.kind != .securityPolicy }
    return findings + [
      unfinished(mayLoseLogin ? .error : .warning, "there are too many host names, routes or policies to compare")
    ]
  }

  /// Reports pages that more clients can reach after the change; nil if they lose no access control that its author may see.
  ///
  /// A loss is intended if the change edits the lost control's own object, or puts an edited login in place of a lost one.
  /// Intended losses give a note. Any other gives a warning, or an error for a login.
  ///
  /// - Parameter edited: the descriptions of the changed objects' keys.
  private func finding(for gain: GatewayComparison.Gain, edited: Set<String>) -> Finding? {
    let losses = gain.losses.filter { $0.keepsClientsOut && change.mayName($0.namespace) }
    guard let first = losses.first else { return nil }
    let setsLogin = gain.login.map(edited.contains) == true
    // A loss with `additions` only means that ALLOW policies admit more. Set those aside whose policies are all edited.
    let otherLosses = losses.filter { loss in
      guard let additions = loss.additions else { return true }
      return additions.contains { !edited.contains($0.policy) }
    }
    if otherLosses.isEmpty { return Self.finding(of: losses.flatMap { $0.additions ?? [] }, in: gain) }
    let unintended = otherLosses.filter { !edited.contains($0.owner) && !(setsLogin && $0.kind == .login) }
    let lacking = unintended.isEmpty ? "" : ", without " + unintended.map(\.words).joined(separator: " and ")
    let audience = change.teams.contains(first.namespace) ? "more clients" : gain.audience
    // A team's login never blocks the change of another namespace.
    let lostLogin = unintended.first { loss in
      loss.kind == .login
        && (!change.teams.contains(loss.namespace) || change.changed.contains { $0.key.namespace == loss.namespace })
    }
    if let lostLogin, let remedy = remedy(forLossOf: lostLogin.owner, in: gain) {
      return Finding(
        severity: .error, code: Finding.Code.widenedAccess, reason: "this would open \(gain.pages) to \(audience)\(lacking)",
        hint: remedy)
    }
    let hint: String? =
      unintended.isEmpty ? nil : "if that is not meant, give the route that takes these requests the same access control"
    return Finding(
      severity: unintended.isEmpty ? .info : .warning, code: Finding.Code.widenedAccess,
      reason: "this opens \(gain.pages) to \(audience)\(lacking)", hint: hint)
  }

  /// What to do instead of taking pages out from behind a login; nil if the change may do that.
  private func remedy(forLossOf login: String, in gain: GatewayComparison.Gain) -> String? {
    switch operation {
    case .rollBack: return nil
    case .delete: return "if that is meant, delete \(login) too, or first"
    case .apply:
      // kubectl writes one object at a time, so the route's own policy may have come first.
      let routes: [ObjectKey] = change.related.first { $0.key.description == gain.login }?.object.routesOfLogin ?? []
      if change.written.contains(where: { routes.contains($0.key) }) { return nil }
      return "add the route that takes these requests to the targetRefs of \(login); if they are meant to be public, "
        + "give the route a SecurityPolicy without a method, in the same change or first"
    }
  }

  /// Names what the edited ALLOW policies admit beyond the earlier rules.
  private static func finding(of additions: [GatewayComparison.Addition], in gain: GatewayComparison.Gain) -> Finding {
    let paths = additions.flatMap(\.paths).removingRepeats().listed(atMost: namesShownMax)
    let pages = additions.contains(where: \.paths.isEmpty) ? gain.pages : "\(paths) at \(gain.host)"
    let policies = additions.map(\.policy).removingRepeats().listed(atMost: namesShownMax)
    return Finding(
      severity: .info, code: Finding.Code.widenedAccess, reason: "this opens \(pages) to the clients of \(policies)")
  }

  /// An unfinished comparison is reported with the worst severity that it could have found.
  private func unfinished(_ severity: Finding.Severity, _ cause: String) -> Finding {
    Finding(
      severity: severity, code: Finding.Code.widenedAccess, reason: "this may open protected pages: \(cause)",
      hint: severity == .error ? "delete fewer objects at once, or the SecurityPolicies of these host names too" : nil)
  }

  /// Reports the host names that a listener's certificate does not cover, for listeners whose TLS settings or hosts change.
  private var certificateFindings: [Finding] {
    (versions ?? []).flatMap { version -> [Finding] in
      let earlier = Dictionary(version.before.gateways.map { ($0.server, $0) }) { first, _ in first }
      func hosts(_ listener: GatewayListener?) -> [String]? { listener?.table.ports.flatMap(\.virtualHosts).map(\.name) }
      return version.after.gateways.compactMap { listener in
        let old = earlier[listener.server]
        guard listener.role.terminated != old?.role.terminated || hosts(listener) != hosts(old),
          change.mayName(listener.keys.first?.namespace ?? "")
        else { return nil }
        return listener.uncoveredHosts()
      }
    }.removingRepeats()
  }
}
