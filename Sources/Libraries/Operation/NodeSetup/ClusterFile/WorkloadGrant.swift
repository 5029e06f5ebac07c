import Glibc

/// The workloads that a user of the host may register: an entry of `workloadUsers` in the cluster file.
public struct WorkloadGrant: Sendable, Hashable {
  /// Stands for every account, service or value of a label.
  public static let wildcard = "*"

  /// A name or a number.
  public var user: String
  public var namespace: String
  public var accounts: [String]
  public var services: [String]
  /// The allowed labels besides `app`, which is the service. Any `version` is allowed unless one is named here.
  public var labels: [String: String] = [:]
  /// The ports that need an explicit grant: privileged ones, and those on which another user listens.
  public var ports: [UInt16] = []
  public var capture = false
  public var gateway = false

  public init(user: String, namespace: String, accounts: [String], services: [String]) {
    self.user = user
    self.namespace = namespace
    self.accounts = accounts
    self.services = services
  }

  public func isFor(_ id: uid_t, named name: String) -> Bool { user == name || user == "\(id)" }
}

extension [WorkloadGrant] {
  /// Words for the first grant that lists the account by name; nil if none does.
  public func title(naming account: String, of namespace: String) -> String? {
    first { $0.namespace == namespace && $0.accounts.contains(account) }.map { "the grant of user \($0.user)" }
  }
}
