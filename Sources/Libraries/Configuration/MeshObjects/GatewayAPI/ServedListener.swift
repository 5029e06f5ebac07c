extension GatewayAPI {
  /// A listener of a Gateway, or of a ListenerSet that adds to one.
  package struct ServedListener: Sendable {
    /// The Gateway or ListenerSet that defines this listener.
    package let owner: ObjectKey
    package let gateway: ObjectKey
    package let spec: Listener
    var supportedKinds: [RouteKind] = []
    var accepted = Condition.accepted
    var resolved = Condition.resolved
    var conflicted = Condition.unconflicted
    /// The PEM certificate and key pairs, if this listener terminates TLS.
    package var certificates: [Secret] = []
    package var clientValidation: ClientValidation?
    /// The PEM CA certificates for verifying clients.
    package var clientAuthorities: [UInt8] = []
    /// Indices into the topology's attachments.
    package var attachments: [Int] = []
    var attachedRoutes: Set<ObjectKey> = []
    /// Whether the parent Gateway is accepted, regardless of the validity of its listeners.
    var isGatewayAccepted = true

    package var isServed: Bool { isGatewayAccepted && accepted.isTrue && !conflicted.isTrue && resolved.isTrue }
    var programmed: Condition {
      if isServed { return .programmed }
      let reason = conflicted.isTrue ? conflicted.reason : "Invalid"
      return Condition("Programmed", false, reason, "the listener is not served")
    }

    package var missingCertificate: Finding? {
      guard spec.tls != nil, !resolved.isTrue else { return nil }
      return Finding(
        severity: .warning, code: Finding.Code.referenceNotFound, object: owner.description, path: .spec / "listeners",
        reason: "the listener \(spec.name) is not served: \(resolved.message)")
    }

    package func unserved(_ reason: String, hosts: [String] = []) -> Finding {
      Finding(
        severity: .error, code: Finding.Code.conflictingGateways, object: owner.description, path: .spec / "listeners",
        reason: "the listener \(spec.name) is not served: \(reason)", hint: "use another port or host", hosts: hosts)
    }
  }
}
