import FoundationEssentials

/// The CA that signs the certificates of nodes and workloads.
public struct AuthorityInfo: Codable, Sendable {
  /// built-in or operator.
  public var source: String
  public var subject: String
  public var notAfter: String?
  public var roots: [String]
  /// Nodes that have certificates of another one still.
  public var changing: [String]
  /// Always empty. Clients of earlier releases require the field.
  public var tooOld: [String] = []
}

public struct AuthorityRequest: Codable, Sendable {
  /// By name, as they are on the disk; nil: the built-in one.
  public var files: [String: Data]?
  public init(files: [String: Data]?) { self.files = files }
}

public struct TokenRequest: Codable, Sendable {
  public var ttlSeconds: UInt64
  public var uses: UInt32
  /// Makes it a worker node's token, with these `NAMESPACE[/ACCOUNT]`.
  public var allow: [String]?
  /// The only name under which a worker node may join.
  public var node: String?
  public init(ttlSeconds: UInt64, uses: UInt32, allow: [String]? = nil, node: String? = nil) {
    self.allow = allow
    self.node = node
    self.ttlSeconds = ttlSeconds
    self.uses = uses
  }
}

/// A new token. It is shown once and kept nowhere.
public struct TokenReply: Codable, Sendable {
  public var id: String
  public var token: String
  public var expires: String
  /// The ids of tokens that had to be revoked for this one.
  public var revoked: [String]?
}

/// One row of `mesh-node token list`.
public struct TokenInfo: Codable, Sendable, Hashable {
  public var id: String
  /// valid, expired or used.
  public var state: String
  public var usesLeft: Int
  public var expires: String
  public var author: String
  public var joined: [String]
  /// control or worker; absent in earlier versions.
  public var nodeClass: String?
  /// The grant of the worker nodes that it lets in.
  public var allow: [String]?
  /// The only name that it lets in.
  public var node: String?
}

/// Replaces the grant of a worker node.
public struct GrantRequest: Codable, Sendable {
  public var name: String
  /// `NAMESPACE[/ACCOUNT]`.
  public var allow: [String]
  public init(name: String, allow: [String]) {
    self.name = name
    self.allow = allow
  }
}

/// The node, or the token's id, that a request is about.
public struct NameRequest: Codable, Sendable {
  public var name: String
  public init(name: String) { self.name = name }
}

public struct ForgetRequest: Codable, Sendable {
  public var name: String
  /// Also when the node is alive.
  public var force: Bool?
  public init(name: String, force: Bool?) {
    self.name = name
    self.force = force
  }
}

public struct TransferRequest: Codable, Sendable {
  public var role: String
  public var node: String
  public init(role: String, node: String) {
    self.role = role
    self.node = node
  }
}
