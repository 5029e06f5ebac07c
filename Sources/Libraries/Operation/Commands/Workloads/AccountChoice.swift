import AdminProtocol
import Capture

/// The account of a workload whose command names none: its service's name. The command chooses it once, since a node that chose
/// would change the identity of a running workload when it registers again.
enum AccountChoice {
  /// Nil leaves the account to the node: that of the WorkloadGroup, or else `default`.
  ///
  /// - Parameter facts: nil if the node cannot tell them, which a node of 0.6.0 cannot. No identity changes then.
  static func account(of service: String, in namespace: String, given facts: AccountFacts?) throws(UsageError) -> String? {
    guard let facts, !facts.isOfGroup else { return nil }
    guard let rule = facts.ruleOnDefault, service != AccountFacts.unnamed else { return service }
    throw UsageError(
      "\(rule) names the account \(namespace)/\(AccountFacts.unnamed), and may mean \(service); add --service-account \(service) "
        + "for an identity of its own, or --service-account \(AccountFacts.unnamed) for the shared one")
  }
}

extension AdminClient {
  /// Nil for a node that lacks the route. Throws a `CommandFailure` while the node is away.
  func accountFacts(of namespace: String, group: String? = nil) throws -> AccountFacts? {
    let query: String = "namespace=\(queryEscaped(namespace))" + (group.map { "&group=\(queryEscaped($0))" } ?? "")
    do { return try call(AdminAPI.accountFacts, query: query) } catch let failure as AdminFailure {
      if failure.code == .notFound { return nil }
      if failure.code == .unavailable { throw CommandFailure(failure.message) }
      throw failure
    }
  }
}

extension Arguments {
  /// Adds the account that an attachment stores. It keeps the earlier one while it stays the same service, also if that was none.
  func withAccount(defaultService: String, earlier: OptionsFile) throws -> Arguments {
    guard value("service-account") == nil else { return self }
    let service: String = value("service") ?? defaultService
    let account: String?
    if let stored = earlier.service, stored == (namespace, service), earlier.group == value("group") {
      account = earlier.namedAccount
    } else {
      let client = try AdminClient(self)
      let facts: AccountFacts?
      do { facts = try client.accountFacts(of: namespace, group: value("group")) } catch let failure as CommandFailure {
        throw CommandFailure(
          "\(failure.message)\nthe account depends on the policies, so start the node, or add --service-account \(service)")
      }
      account = try AccountChoice.account(of: service, in: namespace, given: facts)
    }
    var result = self
    result.values["service-account"] = account.map { [$0] }
    return result
  }
}
