import SnapshotModel

/// Envoy Gateway's SecurityPolicy: who may use the routes of gateways.
public struct LoginPolicy: Hashable, Sendable {
  static let group: String = "gateway.envoyproxy.io"
  /// With the value `true` in the root namespace, the policy's routes show the dashboard.
  static let dashboardAnnotation: String = "mesh-node.io/dashboard"
  /// The issuers besides the provider whose tokens pass with `passThroughAuthHeader`, with commas between them.
  static let issuersAnnotation: String = "mesh-node.io/token-issuers"

  /// `HEADER=CLAIM`, with commas between them: what the application is told about a user of `oidc`.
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

  // The settings of these three lack what the Secrets hold.
  struct OpenID: Hashable, Sendable {
    var settings: OpenIDLogin = .init()
    var clientID: SecretName?
    var clientSecret: SecretName?
    /// Their BackendTLSPolicies have the CAs of the provider.
    var backends: [GatewayAPI.ObjectReference] = []
  }

  struct Passwords: Hashable, Sendable {
    var settings: PasswordLogin = .init()
    var users: SecretName?
  }

  struct APIKeys: Hashable, Sendable {
    var settings: APIKeyLogin = .init()
    var credentials: [SecretName] = []
  }

  var targets: [Target]
  var oidc: OpenID?
  var basicAuth: Passwords?
  var apiKeyAuth: APIKeys?
  /// It has fields that only something else can enforce.
  var hasOtherGuards: Bool

  var hasMethod: Bool { oidc != nil || basicAuth != nil || apiKeyAuth != nil }

  var secrets: [SecretName] {
    [oidc?.clientID, oidc?.clientSecret, basicAuth?.users].compactMap(\.self) + (apiKeyAuth?.credentials ?? [])
  }
}

enum LoginPolicyLimits {
  /// Of each list of a policy. Envoy Gateway's schema has this bound for most of them.
  static let itemsMax: Int = 16
  /// bcrypt takes about a second at this cost, and checks wait for each other.
  static let bcryptCostMax: Int = 14
  /// SHA-crypt takes about as long with so many.
  static let roundsMax: Int = 1_000_000
  /// Browsers keep no cookie for longer.
  static let lifetimeSecondsMax: UInt64 = 400 * 86_400
}
