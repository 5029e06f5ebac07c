import KubernetesAPI

/// Asks for a user's client certificate.
public struct KubernetesAccessRequest: Codable, Sendable {
  public static let roles = APIUser.Role.allCases.map(\.rawValue)

  /// DER of the `SubjectPublicKeyInfo`, in base64.
  public var publicKey: String
  /// Nil: the host's name of the user who asks.
  public var user: String?
  public var role: String
  public var readsSecrets: Bool
  public var lifetimeSeconds: Int64
  /// False for a renewal, which does not undo `kubeconfig --off`.
  public var opensPort: Bool
  /// Whether the certificate goes into the file; nil asks for one without a record, as earlier releases do.
  public var isEmbedded: Bool?
  /// Records it also in a cluster that keeps no rights yet, or fails.
  public var needsRecord: Bool?
  /// The recorded kubeconfig to renew, whose user and rights count.
  public var id: String?
  /// Those of a team; nil: the whole cluster.
  public var namespaces: [String]?
  /// Confines the namespaces even if their objects then do less.
  public var force: Bool?

  public init(publicKey: String, user: String?, role: String, readsSecrets: Bool, lifetimeSeconds: Int64, opensPort: Bool) {
    self.publicKey = publicKey
    self.user = user
    self.role = role
    self.readsSecrets = readsSecrets
    self.lifetimeSeconds = lifetimeSeconds
    self.opensPort = opensPort
  }
}

/// Everything that a kubeconfig holds besides the private key.
public struct KubernetesAccess: Codable, Sendable {
  /// In the certificate of every node, so that one kubeconfig fits all nodes, tunnels and load balancers.
  public static let tlsServerName = "mesh-node"

  public var cluster: String
  public var server: String
  public var serverName: String
  public var user: String
  /// PEM.
  public var authorities: String
  public var certificate: String
  /// RFC 3339.
  public var expires: String
  /// Nil when the cluster has no record of it.
  public var id: String?
  /// Nil from versions that know no teams, and ignore the request's.
  public var namespaces: [String]?
  public var warning: String?
}

public struct KubeconfigInfo: Codable, Sendable {
  public var id: String
  /// `valid`, `revoked` or `expired`.
  public var state: String
  public var user: String
  public var role: String
  public var readsSecrets: Bool
  /// Empty: the whole cluster.
  public var namespaces: [String]
  public var node: String
  /// RFC 3339.
  public var created: String
  /// Nil for a file that gets its certificates from the node.
  public var expires: String?
}

public struct KubeconfigList: Codable, Sendable {
  public var kubeconfigs: [KubeconfigInfo]
  public var teamNamespaces: [String]
}
