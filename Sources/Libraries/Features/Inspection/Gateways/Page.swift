import SnapshotModel

/// What a gateway does with one request.
struct Page {
  /// As `Kind namespace/name`.
  let route: String
  let gateways: [String]
  /// The domain of the request's virtual host.
  var domain: String = ""
  var guards: [PageGuard] = []
  /// The rules of all ALLOW policies, including those that `guards` omits because one of their rules admits everybody.
  var allowRules: [AuthorizationRule] = []
  /// The SecurityPolicy that requires or waives a login for the page.
  var login: String?
  /// False where the gateway only refuses or redirects.
  var isServed: Bool = false
  var services: [String] = []
  /// The destinations, each with the path that it gets.
  var targets: [String] = []

  var audience: String {
    var owners: Set<String> = []
    let conditions = guards.filter { !$0.conditions.isEmpty && owners.insert($0.owner).inserted }.flatMap(\.conditions)
    return conditions.isEmpty ? "everyone" : "everyone \(conditions.joined(separator: " and "))"
  }

  /// Returns this result with its access controls adjusted to another path.
  func moved(from old: Probe, to new: Probe) -> Page {
    let shared = zip(old.shownPath.reversed(), new.shownPath.reversed()).prefix { $0 == $1 }.count
    let prefix = Array(new.shownPath.dropLast(shared))
    var page = self
    if !prefix.isEmpty { page.guards = guards.map { $0.mounted(at: prefix) } }
    return page
  }

  /// The access controls that applied to the request before the change, and no longer do.
  func losses(since old: Page) -> [GatewayComparison.Loss] {
    guard isServed, guards != old.guards else { return [] }
    let same = Set(guards)
    var told: Set<GatewayComparison.Loss> = []
    return old.guards.filter { lost in
      // Ignore a lost rejection or redirect of a wildcard host, which was meant only for unpublished names.
      if !old.isServed, old.domain != domain, lost.owner == old.route { return false }
      return !same.contains(lost) && !guards.contains(where: lost.isKept)
    }.map(loss).filter { told.insert($0).inserted }
  }

  /// ALLOW policies add up, so a further rule takes nothing from the earlier policies. The loss then names that rule.
  private func loss(of lost: PageGuard) -> GatewayComparison.Loss {
    var loss = lost.loss
    guard case .allowance(let known) = lost.check else { return loss }
    let stillApplies = known.isEmpty || allowRules.contains { $0.policyName == lost.owner }
    let same = Set(known)
    let added = allowRules.filter { !same.contains($0) && !known.contains(where: $0.isWithin) }
    if stillApplies, !added.isEmpty {
      loss.additions = added.map { GatewayComparison.Addition(policy: $0.policyName, paths: $0.writtenPaths) }
    }
    return loss
  }
}
