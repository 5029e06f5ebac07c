import MeshObjects
import Primitives
import SnapshotModel

/// The identity headers that login policies set, and the listeners on which clients must not supply them.
struct LoginHeaders: Sendable {
  private let attachments: LoginAttachments
  private let byGateway: [ObjectKey: [Int]]
  /// By the name of a header, the hosts of the services behind the logins that set it.
  private var services: [String: Set<String>] = [:]

  var isEmpty: Bool { services.isEmpty }

  /// - Parameter tokens: the RequestAuthentications, oldest first.
  init(_ attachments: LoginAttachments, tokens: [StoredObject], _ settings: MeshSettings) {
    self.attachments = attachments
    byGateway = attachments.loginsByGateway
    let hostsByLogin = attachments.services(domain: settings.domain)
    for (index, login) in attachments.logins.enumerated() {
      // A confined login reserves its headers only at the services of its own namespace. The empty suffix matches every host.
      let hostSuffix = settings.confines(login) ? ".\(login.namespace).svc.\(settings.domain)" : ""
      let claimed = Self.claimHeaders(of: login, among: tokens, settings).removingRepeats()
      for name in login.identityHeaders + claimed.prefix(CompilerLimits.claimHeadersMax) {
        services[name, default: []].formUnion((hostsByLogin[index] ?? []).filter { $0.hasSuffix(hostSuffix) })
      }
    }
  }

  /// Adds the headers that are reserved at one listener to `headers`, which is keyed by name.
  func reserve(in headers: inout [String: GatewayLogins.ReservedHeader], at listener: LoginListener) {
    for (name, hosts) in services {
      headers[name, default: GatewayLogins.ReservedHeader(name: Array(name.utf8))].services.formUnion(hosts)
    }
    for login in listener.logins(in: byGateway).map({ attachments.logins[$0] }) {
      for name in login.identityHeaders {
        headers[name]?.namespaces.insert(login.namespace)
        if !listener.isGuest(login) { headers[name]?.isEverywhere = true }
      }
    }
  }

  /// Returns the claim headers from RequestAuthentications. Those of a team or tenant apply only to its own logins.
  private static func claimHeaders(of login: Login, among policies: [StoredObject], _ settings: MeshSettings) -> [String] {
    guard let issuer = login.oidc?.issuer else { return [] }
    return policies.flatMap { policy -> [String] in
      let namespace = policy.key.namespace
      guard case .requestAuthentication(let spec) = policy.object.spec,
        namespace == login.namespace || !settings.confines(namespace: namespace)
      else { return [] }
      return spec.rules.filter { OpenIDLogin.isSameIssuer($0.issuer ?? "", issuer) }
        .flatMap { $0.outputClaims.map(\.header) + [$0.outputPayloadToHeader].compactMap(\.self) }.map { $0.lowercased() }
    }.filter { $0 != "authorization" }
  }
}

/// The properties of a gateway listener that determine which login policies can apply to its requests.
struct LoginListener {
  let gateways: [ObjectKey]
  /// The namespace of the gateway workload.
  let namespace: String
  let settings: MeshSettings

  /// Returns the indices of the logins on this listener's Gateways, in ascending order.
  func logins(in byGateway: [ObjectKey: [Int]]) -> [Int] { Set(gateways.flatMap { byGateway[$0] ?? [] }).sorted() }

  /// Whether the login belongs to a team or tenant, and the gateway is in another namespace.
  func isGuest(_ login: Login) -> Bool {
    settings.confines(login) && login.namespace != namespace && !gateways.contains { $0.namespace == login.namespace }
  }
}

extension MeshSettings {
  /// Whether the login belongs to a team or tenant, and so is confined to its namespace.
  func confines(_ login: Login) -> Bool { confines(namespace: login.namespace) }

  fileprivate func confines(namespace: String) -> Bool {
    PolicySelection(self).isolates(namespace) && namespace != rootNamespace
  }
}
