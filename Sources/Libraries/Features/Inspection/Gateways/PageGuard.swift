import Primitives
import SnapshotModel

/// An access control or processing step that a gateway applies to a request.
struct PageGuard: Hashable {
  enum Check: Hashable {
    case https
    /// A client certificate requirement, with only the TLS settings that concern client verification.
    case clientCertificate(ServerTLS)
    case login(Login)
    case denial(AuthorizationRule)
    case allowance([AuthorizationRule])
    case provider(String, AuthorizationRule)
    case token(issuer: String?)
    case authorizer(ExternalAuthorizer)
    case filter(name: String, PatchEffects)
    case refusal(status: UInt16)
    case removal(header: String)
    case responses
    case listener(ListenerSetting)
  }

  /// The most values listed in a message; more would obscure the rest of the sentence.
  private static let valuesShownMax: Int = 5

  let check: Check
  /// As `Kind namespace/name`.
  let owner: String

  init(_ check: Check, of owner: String) {
    self.check = check
    self.owner = owner
  }

  /// Whether the other guard rejects everyone that this one rejects.
  func isKept(by other: PageGuard) -> Bool {
    switch (check, other.check) {
    case (.login(let old), .login(let new)): new.admitsNoMore(than: old)
    case (.denial(let old), .denial(let new)): old.isWithin(new)
    case (.allowance(let old), .allowance(let new)): Set(new).subtracting(old).allSatisfy { old.contains(where: $0.isWithin) }
    case (.provider(let name, let old), .provider(let same, let new)): name == same && old.isWithin(new)
    // Assume that an edited script or rate limit still protects the page, since its effect cannot be analysed.
    case (.filter(let old, _), .filter(let new, _)) where owner == other.owner: old == new
    case (.responses, .responses): owner == other.owner
    default: check == other.check
    }
  }

  /// The same guard for pages that are published below a prefix.
  func mounted(at prefix: [UInt8]) -> PageGuard {
    switch check {
    case .denial(let rule): PageGuard(.denial(rule.mounted(at: prefix)), of: owner)
    case .provider(let name, let rule): PageGuard(.provider(name, rule.mounted(at: prefix)), of: owner)
    case .allowance(let rules): PageGuard(.allowance(rules.map { $0.mounted(at: prefix, onlyExceptions: true) }), of: owner)
    default: self
    }
  }

  var loss: GatewayComparison.Loss {
    let (kind, name): (GatewayComparison.Loss.Kind, String) =
      switch check {
      case .https: (.accessControl, "the redirect to HTTPS")
      case .clientCertificate: (.accessControl, "the check of client certificates")
      case .login: (.login, "the login")
      case .denial(let rule) where rule.isListOfUsers: (.login, "the list of users")
      case .denial, .allowance: (.accessControl, "the rules")
      case .provider, .authorizer: (.accessControl, "the authorizer")
      case .token: (.accessControl, "the check of tokens")
      case .filter(_, let effects): (effects.mayRefuse ? .accessControl : .setting, "the filter")
      case .refusal(let status):
        (RouteRestriction(answering: Int(status)) == .denial ? .accessControl : .setting, "the answer \(status)")
      case .removal(let header): (.removal(header: header), "the rule against the header \(header)")
      case .responses: (.setting, "the compression or error pages")
      case .listener: (.setting, "a patch for the listener")
      }
    return GatewayComparison.Loss(kind, owner: owner, name: name)
  }

  /// Phrases that follow "everyone" to describe who is admitted; empty if all clients are.
  var conditions: [String] {
    switch check {
    case .clientCertificate: return ["with a client certificate"]
    case .login(let login):
      let passwords = login.passwords.map { "with the password of \(Self.list($0.hashes.keys.sorted()))" }
      return [login.oidc.map { "with an account at \($0.issuer)" }, passwords, login.apiKeys.map { _ in "with an API key" }]
        .compactMap(\.self)
    case .denial(let rule):
      // A denial admits the values that its purely negative tests (`notValues` and the like) list.
      let exempt = (rule.sources.joined() + rule.conditions).filter(\.any.isEmpty).flatMap(\.none).map { "\($0)" }
      if rule.isListOfUsers, !exempt.isEmpty { return ["with the address or group \(Self.list(exempt))"] }
      return ["whom \(owner) admits" + (exempt.isEmpty ? "" : " (\(Self.list(exempt)))")]
    case .allowance(let rules):
      return ["whom \(rules.isEmpty ? owner : Self.list(Set(rules.map(\.policyName)).sorted())) admits"]
    case .provider, .token, .authorizer: return ["whom \(owner) admits"]
    case .filter(_, let effects): return effects.mayGuard ? ["whom \(owner) admits"] : []
    case .https, .refusal, .removal, .responses, .listener: return []
    }
  }

  private static func list(_ values: [String]) -> String {
    let more = values.count - valuesShownMax
    return values.prefix(valuesShownMax).joined(separator: " or ") + (more > 0 ? " or one of \(more) more" : "")
  }
}

extension PatchEffects {
  fileprivate var mayRefuse: Bool { mayGuard || self[LocalRateLimit.self] != nil || self[RateLimitPolicy.self] != nil }
}

extension Login {
  fileprivate func admitsNoMore(than old: Login) -> Bool {
    let isSamePolicy = policy == old.policy
    if problem != nil || old.problem != nil { return isSamePolicy }
    // Within one policy, a user with a new password is the same user.
    func isWithin<Value: Equatable>(_ newUsers: [String: Value]?, _ oldUsers: [String: Value]?) -> Bool {
      guard let oldUsers else { return true }
      return newUsers?.allSatisfy { name, value in isSamePolicy ? oldUsers[name] != nil : oldUsers[name] == value } ?? false
    }
    let keepsProvider: Bool = old.oidc.map { $0.issuer == oidc?.issuer && $0.clientID == oidc?.clientID } ?? true
    return keepsProvider
      && isWithin(passwords?.hashes, old.passwords?.hashes) && isWithin(apiKeys?.keys, old.apiKeys?.keys)
  }
}
