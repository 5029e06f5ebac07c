import Cluster
import Glibc
import KubernetesAPI
import Networking
import Primitives
import Telemetry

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

extension AdminRoutes {
  func grantKubernetesAccess(_ request: KubernetesAccessRequest) async throws -> KubernetesAccess {
    guard let client = client.map(AuditedClient.init) else {
      throw AdminFailure(code: .invalid, message: "certificates are issued through the admin socket only")
    }
    let user = try Self.user(for: request, of: client)
    let secondsMax = Int64(KubernetesLimits.credentialLifetimeMax.inSeconds)
    guard (1...secondsMax).contains(request.lifetimeSeconds) else {
      throw AdminFailure(code: .invalid, message: "a certificate lasts from 1s to \(secondsMax / 3600)h")
    }
    guard let key = Base64.decode(request.publicKey).flatMap({ try? PublicKey(der: $0) }) else {
      throw AdminFailure(code: .invalid, message: "publicKey is no public key in DER and base64")
    }
    guard let address = try await request.opensPort ? node.kubernetes.open(on: node) : node.kubernetes.address else {
      throw AdminFailure(
        code: .unavailable, message: "the Kubernetes API of \(node.node.name) is off; run: mesh-node kubeconfig")
    }
    let chain = try node.parts.authority.issue(
      to: key, subject: .client(urn: user.urn), now: node.parts.clock.seconds, lifetime: .seconds(request.lifetimeSeconds))
    let expires = Self.time(milliseconds: UInt64(chain[0].notAfter) * 1000)
    node.parts.audit?.note("membership") { line in
      line.add("action", "issue-user-certificate")
      line.add("name", user.name)
      line.add("role", user.role.rawValue + (user.readsSecrets ? ",secrets" : ""))
      line.add("expires", expires)
      client.add(to: &line)
    }
    func pem(_ certificates: [Certificate]) -> String { String(decoding: certificates.flatMap(\.pem), as: UTF8.self) }
    return KubernetesAccess(
      cluster: node.file.cluster.string, server: "https://\(address)", serverName: KubernetesEndpoint.serverName,
      user: user.name,
      authorities: pem(node.nodeAuthorities), certificate: pem(chain), expires: expires)
  }

  func closeKubernetesAPI() async throws -> [String: String] {
    try await node.kubernetes.switchOff(on: node)
    return ["node": node.node.name.string]
  }

  /// Members of `adminGroup` get no more than the admin socket gives them.
  private static func user(for request: KubernetesAccessRequest, of client: AuditedClient) throws -> APIUser {
    guard let role = APIUser.Role(rawValue: request.role) else {
      throw AdminFailure(code: .invalid, message: "the role is one of \(KubernetesAccessRequest.roles.joined(separator: ", "))")
    }
    guard let user = APIUser(name: request.user ?? client.user, role: role, readsSecrets: request.readsSecrets) else {
      throw AdminFailure(code: .invalid, message: APIUser.nameRule)
    }
    guard [0, getuid()].contains(client.credentials.user) || user.name == client.user && !user.readsSecrets else {
      throw AdminFailure(code: .invalid, message: "only root and the node's own user may use --user and --secrets")
    }
    return user
  }
}
