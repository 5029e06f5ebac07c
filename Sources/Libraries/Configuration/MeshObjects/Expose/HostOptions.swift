/// The `expose` options for a host, other than its backend. A nil or false option leaves the setting unchanged.
public struct HostOptions: Sendable {
  /// The option names as they appear on the command line.
  public enum Name: String, CaseIterable, Sendable {
    case login, passwords, hsts, compress
    case allowUser = "allow-user"
    case allowGroup = "allow-group"
    case allowFrom = "allow-from"
    case maxBody = "max-body"
    case rateLimit = "rate-limit"
    case stripPath = "strip-path"
  }

  public var removed: Set<Name> = []
  public var provider: String?
  public var clientID: String?
  public var clientSecret: [UInt8]?
  public var scopes: [String]?
  /// The text of an htpasswd file.
  public var passwords: [UInt8]?
  /// The email addresses of the allowed users.
  public var users: [String]?
  public var groups: [String]?
  /// The allowed client IP addresses and CIDR ranges.
  public var sources: [String]?
  public var hsts: Bool = false
  public var compresses: Bool = false
  public var stripsPath: Bool = false
  public var bodyBytes: Int?
  public var rate: (requests: Int, seconds: Int)?
  /// Confirms that the options should apply to the whole host, even though a path was given.
  public var isForWholeHost: Bool = false

  public init() {}

  var changesLogin: Bool { provider != nil || clientID != nil || clientSecret != nil || scopes != nil }
  var changesAllPaths: Bool {
    changesLogin || addsGuard || users != nil || groups != nil || hsts || compresses || bodyBytes != nil || rate != nil
      || !removed.isSubset(of: [.stripPath])
  }
  private var addsGuard: Bool { provider != nil || passwords != nil || sources != nil }

  /// Whether the user has asked to change or remove this policy.
  func names(_ policy: HostPolicy) -> Bool {
    switch policy {
    case .login: changesLogin || passwords != nil || !removed.isDisjoint(with: [.login, .passwords])
    case .users: users != nil || groups != nil || !removed.isDisjoint(with: [.login, .allowUser, .allowGroup])
    case .sources: sources != nil || removed.contains(.allowFrom)
    case .body: bodyBytes != nil || removed.contains(.maxBody)
    case .rate: rate != nil || removed.contains(.rateLimit)
    case .compression: compresses || removed.contains(.compress)
    }
  }

  /// Returns true if the option was given, false if it was removed, and nil if it is unchanged.
  func wants(_ name: Name, isGiven: Bool) -> Bool? {
    if isGiven { return true }
    return removed.contains(name) ? false : nil
  }
}
