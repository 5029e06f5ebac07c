import Cluster
import Glibc
import KubernetesAPI
import Networking
import Primitives
import Telemetry

/// Answers `kubeconfig`: opens the Kubernetes API and issues client certificates for it.
struct KubernetesCredentials {
  let node: NodeServices
  let client: AuditedClient?

  func grant(_ request: KubernetesAccessRequest) async throws -> KubernetesAccess {
    guard let client else {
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
    guard let address = try await node.control.kubernetesAddress(opening: request.opensPort) else {
      throw AdminFailure(
        code: .unavailable, message: "the Kubernetes API of \(node.name) is off; run: mesh-node kubeconfig")
    }
    let chain = try node.authority.issue(
      to: key, subject: .client(urn: user.urn), now: node.clock.seconds, lifetime: .seconds(request.lifetimeSeconds))
    let expires = AdminTime.text(milliseconds: UInt64(chain[0].notAfter) * 1000)
    node.audit?.note("membership") { line in
      line.add("action", "issue-user-certificate")
      line.add("name", user.name)
      line.add("role", user.role.rawValue + (user.readsSecrets ? ",secrets" : ""))
      line.add("expires", expires)
      client.add(to: &line)
    }
    func pem(_ certificates: [Certificate]) -> String { String(decoding: certificates.flatMap(\.pem), as: UTF8.self) }
    return KubernetesAccess(
      cluster: node.settings.cluster.string, server: "https://\(address)", serverName: KubernetesAccess.tlsServerName,
      user: user.name,
      authorities: pem(node.control.nodeAuthorities), certificate: pem(chain), expires: expires)
  }

  func closeAPI() async throws -> [String: String] {
    try await node.control.closeKubernetesAPI()
    return ["node": node.name.string]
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
