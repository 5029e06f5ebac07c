import FoundationEssentials

/// The CA that signs the certificates of nodes and workloads.
public struct AuthorityInfo: Codable, Sendable {
  /// built-in or operator.
  public var source: String
  public var subject: String
  public var notAfter: String?
  public var roots: [String]
  /// The nodes that still have certificates from another CA.
  public var changing: [String]
  /// Always empty. The command line of 0.6.0 requires the field.
  private let tooOld: [String]?

  public init(source: String, subject: String, notAfter: String? = nil, roots: [String], changing: [String]) {
    self.source = source
    self.subject = subject
    self.notAfter = notAfter
    self.roots = roots
    self.changing = changing
    tooOld = []
  }
}

public struct AuthorityRequest: Codable, Sendable {
  /// The contents of the CA's files, by name; nil selects the built-in CA.
  public var files: [String: Data]?
  public init(files: [String: Data]?) { self.files = files }
}

public struct TokenRequest: Codable, Sendable {
  public var ttlSeconds: UInt64
  public var uses: UInt32
  /// If set, the token admits worker nodes and grants them these `NAMESPACE[/ACCOUNT]` entries.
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

  public init(id: String, token: String, expires: String, revoked: [String]? = nil) {
    self.id = id
    self.token = token
    self.expires = expires
    self.revoked = revoked
  }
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
  /// control or worker.
  public var nodeClass: String
  /// The namespaces and service accounts granted to worker nodes that join with this token.
  public var allow: [String]?
  /// The only node name that may join with this token.
  public var node: String?

  public init(
    id: String, state: String, usesLeft: Int, expires: String, author: String, joined: [String], nodeClass: String,
    allow: [String]? = nil, node: String? = nil
  ) {
    self.id = id
    self.state = state
    self.usesLeft = usesLeft
    self.expires = expires
    self.author = author
    self.joined = joined
    self.nodeClass = nodeClass
    self.allow = allow
    self.node = node
  }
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
  /// Proceed even if the node is alive.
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
