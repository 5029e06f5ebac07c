import AdminProtocol

/// Checks that policies can tell the mesh's applications apart.
enum IdentityChecks {
  static func all(_ client: AdminClient) -> [CheckResult] {
    guard let shared = (try? client.call(AdminAPI.live))?.sharedAccounts else { return [] }
    if shared.isEmpty { return [.ok(.identities, "no two applications share a service account")] }
    return shared.map { .warning(.identities, $0.reason, fix: SharedAccount.hint) }
  }
}
