/// Asks for a user's client certificate.
public struct KubernetesAccessRequest: Codable, Sendable {
  /// DER of the `SubjectPublicKeyInfo`, in base64.
  public var publicKey: String
  /// Nil means the requesting user's name on this host.
  public var user: String?
  public var role: String
  public var readsSecrets: Bool
  public var lifetimeSeconds: Int64
  /// False for a renewal, which does not undo `kubeconfig --off`.
  public var opensPort: Bool
  /// Whether the certificate is embedded in the kubeconfig. Nil for a renewal.
  public var isEmbedded: Bool?
  /// Only nodes of 0.6.0 read this, because they record a kubeconfig on request.
  public var needsRecord: Bool?
  /// The id of the recorded kubeconfig to renew. Its user and rights are reused.
  public var id: String?
  /// The namespaces of a team; nil for the whole cluster.
  public var namespaces: [String]?
  /// Whether to restrict the namespaces to a team's rights even if that disables parts of their objects.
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
  /// Every node's certificate has this name, so one kubeconfig works with any node, tunnel or load balancer.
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
  /// The kubeconfig's id; nil if the cluster has not recorded it.
  public var id: String?
  /// The team's namespaces.
  public var namespaces: [String]?
  public var warning: String?

  public init(
    cluster: String, server: String, serverName: String, user: String, authorities: String, certificate: String,
    expires: String, id: String? = nil, namespaces: [String]? = nil, warning: String? = nil
  ) {
    self.cluster = cluster
    self.server = server
    self.serverName = serverName
    self.user = user
    self.authorities = authorities
    self.certificate = certificate
    self.expires = expires
    self.id = id
    self.namespaces = namespaces
    self.warning = warning
  }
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
  /// Nil for a kubeconfig that fetches its certificates from the node.
  public var expires: String?

  public init(
    id: String, state: String, user: String, role: String, readsSecrets: Bool, namespaces: [String], node: String,
    created: String, expires: String? = nil
  ) {
    self.id = id
    self.state = state
    self.user = user
    self.role = role
    self.readsSecrets = readsSecrets
    self.namespaces = namespaces
    self.node = node
    self.created = created
    self.expires = expires
  }
}

public struct KubeconfigList: Codable, Sendable {
  public var kubeconfigs: [KubeconfigInfo]
  public var teamNamespaces: [String]

  public init(kubeconfigs: [KubeconfigInfo], teamNamespaces: [String]) {
    self.kubeconfigs = kubeconfigs
    self.teamNamespaces = teamNamespaces
  }
}
