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
}
