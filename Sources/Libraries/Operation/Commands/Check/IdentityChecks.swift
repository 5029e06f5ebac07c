import AdminProtocol

/// Checks that policies can tell the mesh's applications apart, and that those of this host keep their identities.
enum IdentityChecks {
  static func all(_ client: AdminClient) -> [CheckResult] {
    guard let shared = (try? client.call(AdminAPI.live))?.sharedAccounts else { return [] }
    let changes: [CheckResult] = ((try? client.call(AdminAPI.accountChanges)) ?? []).map(result)
    if shared.isEmpty { return [.ok(.identities, "no two applications share a service account")] + changes }
    return shared.map { .warning(.identities, $0.reason, fix: SharedAccount.hint) } + changes
  }

  private static func result(of change: AccountChange) -> CheckResult {
    let workload: String = "\(change.namespace)/\(change.workload)"
    let fix: String = "to keep its identity, add --service-account \(change.account) to its command"
    guard let rule = change.ruleOnDefault else {
      return .warning(
        .identities, "\(workload) has the account \(change.account), and gets \(change.service) at its next start",
        why: "its command names no account, so it takes the service's name", fix: fix)
    }
    return .warning(
      .identities, "\(workload) will not start again without --service-account",
      why: "\(rule) names the account \(change.namespace)/\(AccountFacts.unnamed), so its command asks instead of choosing",
      fix: fix)
  }
}
