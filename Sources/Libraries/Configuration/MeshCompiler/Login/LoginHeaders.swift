import MeshObjects
import SnapshotModel

/// The headers that the logins of one configuration set, and where no client may send them.
struct LoginHeaders: Sendable {
  private let attachments: LoginAttachments
  /// By the name of a header, the hosts of the services behind the logins that set it.
  private var services: [String: Set<String>] = [:]

  var isEmpty: Bool { services.isEmpty }

  /// - Parameter tokens: the RequestAuthentications, oldest first.
  init(_ attachments: LoginAttachments, tokens: [StoredObject], _ settings: MeshSettings) {
    self.attachments = attachments
    let behind = attachments.services(domain: settings.domain)
    for (index, login) in attachments.logins.enumerated() {
      let own = settings.confines(login) ? ".\(login.namespace).svc.\(settings.domain)" : ""
      let claimed = Self.claimHeaders(of: login, among: tokens, settings).removingRepeats()
      for name in login.identityHeaders + claimed.prefix(CompilerLimits.claimHeadersMax) {
        services[name, default: []].formUnion((behind[index] ?? []).filter { $0.hasSuffix(own) })
      }
    }
  }

  /// Adds what holds at one listener to `headers`, which is keyed by name.
  func reserve(in headers: inout [String: GatewayLogins.ReservedHeader], at listener: LoginListener) {
    for (name, hosts) in services {
      headers[name, default: GatewayLogins.ReservedHeader(name: Array(name.utf8))].services.formUnion(hosts)
    }
    for login in listener.logins(of: attachments).map({ attachments.logins[$0] }) {
      for name in login.identityHeaders {
        headers[name]?.namespaces.insert(login.namespace)
        if !listener.isGuest(login) { headers[name]?.isEverywhere = true }
      }
    }
  }

  /// Those into which RequestAuthentications copy the claims of the login's provider. A team's or tenant's count only for its own logins.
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

/// A listener of a gateway, as far as it decides which logins a request can meet there.
struct LoginListener {
  let gateways: [ObjectKey]
  /// Of the gateway's workload.
  let namespace: String
  let settings: MeshSettings

  /// In ascending order.
  func logins(of attachments: LoginAttachments) -> [Int] {
    attachments.policies.indices.filter {
      !attachments.logins[$0].isOpen && !attachments.policies[$0].gateways.isDisjoint(with: gateways)
    }
  }

  /// Whether it is a team's or tenant's at the gateway of another namespace.
  func isGuest(_ login: Login) -> Bool {
    settings.confines(login) && login.namespace != namespace && !gateways.contains { $0.namespace == login.namespace }
  }
}

extension MeshSettings {
  /// Whether it is a team's or tenant's, and has no say beyond its namespace.
  func confines(_ login: Login) -> Bool { confines(namespace: login.namespace) }

  fileprivate func confines(namespace: String) -> Bool {
    PolicySelection(self).isolates(namespace) && namespace != rootNamespace
  }
}
