import SnapshotModel

/// Envoy Gateway's SecurityPolicy: who may use the routes of gateways.
public struct LoginPolicy: Hashable, Sendable {
  static let group: String = "gateway.envoyproxy.io"
  /// If this annotation is `true` on a policy in the root namespace, the policy's routes serve the mesh dashboard.
  static let dashboardAnnotation: String = "mesh-node.io/dashboard"
  /// The annotation that lists further issuers, comma-separated, whose tokens are accepted with `passThroughAuthHeader`.
  static let issuersAnnotation: String = "mesh-node.io/token-issuers"

  /// The annotation that maps OIDC claims to request headers, as comma-separated `HEADER=CLAIM` pairs.
  static let claimHeadersAnnotation: String = "mesh-node.io/claim-headers"

  /// An object of the policy's own namespace.
  struct Target: Hashable, Sendable {
    var kind: ObjectKind = .kubernetesGateway
    var name: String = ""
    /// A listener of a Gateway, or a rule of a route.
    var section: String?
  }

  struct SecretName: Hashable, Sendable {
    var name: String
    var namespace: String?

    func key(seenFrom own: String) -> ObjectKey { ObjectKey(kind: .secret, namespace: namespace ?? own, name: name) }
  }

  // The settings of these three login methods exclude the values that come from Secrets.
  struct OpenID: Hashable, Sendable {
    var settings = OpenIDLogin()
    var clientID: SecretName?
    var clientSecret: SecretName?
    /// The provider's backends, whose BackendTLSPolicies supply its CAs.
    var backends: [GatewayAPI.ObjectReference] = []
  }

  struct Passwords: Hashable, Sendable {
    var settings = PasswordLogin()
    var users: SecretName?
  }

  struct APIKeys: Hashable, Sendable {
    var settings = APIKeyLogin()
    var credentials: [SecretName] = []
  }

  var targets: [Target]
  var oidc: OpenID?
  var basicAuth: Passwords?
  var apiKeyAuth: APIKeys?
  /// Whether the policy has access restrictions that the mesh cannot enforce.
  var hasOtherGuards: Bool

  var hasMethod: Bool { oidc != nil || basicAuth != nil || apiKeyAuth != nil }

  var secrets: [SecretName] {
    [oidc?.clientID, oidc?.clientSecret, basicAuth?.users].compactMap(\.self) + (apiKeyAuth?.credentials ?? [])
  }
}

enum LoginPolicyLimits {
  /// The most items in each list of a policy. Envoy Gateway's schema has this limit for most of them.
  static let itemsMax: Int = 16
  /// The highest bcrypt cost. A check takes about a second at this cost, and other checks queue behind it.
  static let bcryptCostMax: Int = 14
  /// SHA-crypt takes about a second with this many rounds.
  static let roundsMax: Int = 1_000_000
  /// The longest lifetime, 400 days, which is the most that browsers allow for a cookie.
  static let lifetimeSecondsMax: UInt64 = 400 * 86_400
}

extension MeshObject {
  /// The routes that a SecurityPolicy names, and whose login it therefore sets or waives.
  package var routesOfLogin: [ObjectKey] {
    guard case .securityPolicy(let policy) = spec else { return [] }
    return policy.targets.filter { [.httpRoute, .grpcRoute, .virtualService].contains($0.kind) }.map {
      ObjectKey(kind: $0.kind, namespace: key.namespace, name: $0.name)
    }
  }
}
