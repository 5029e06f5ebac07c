/// What a command has to know of a namespace before it gives a workload the account of its service's name.
public struct AccountFacts: Codable, Sendable, Hashable {
  /// The account of a registration that names none, as those of 0.6.0 and of its stored attachments.
  public static let unnamed: String = "default"

  /// Whether the account is left to the workload's WorkloadGroup.
  public var isOfGroup: Bool
  /// The first policy or grant that names the namespace's account `default`.
  public var ruleOnDefault: String?

  public init(isOfGroup: Bool = false, ruleOnDefault: String? = nil) {
    self.isOfGroup = isOfGroup
    self.ruleOnDefault = ruleOnDefault
  }
}

/// A workload of this node whose command, if it is started again, does not give it the same account.
public struct AccountChange: Codable, Sendable, Hashable {
  public var workload: String
  public var namespace: String
  public var service: String
  /// The account that it has now.
  public var account: String
  /// If set, the command asks for `--service-account` because of this rule. Otherwise it takes the service's name.
  public var ruleOnDefault: String?

  public init(workload: String, namespace: String, service: String, account: String, ruleOnDefault: String?) {
    self.workload = workload
    self.namespace = namespace
    self.service = service
    self.account = account
    self.ruleOnDefault = ruleOnDefault
  }
}
