extension GatewayAPI {
  /// A listener of a Gateway, or of a ListenerSet that adds to one.
  package struct ServedListener: Sendable {
    /// The object it is written in.
    package let owner: ObjectKey
    package let gateway: ObjectKey
    package let spec: Listener
    var supportedKinds: [RouteKind] = []
    var accepted = Condition.accepted
    var resolved = Condition.resolved
    var conflicted = Condition.unconflicted
    /// PEM pairs, where TLS ends here.
    package var certificates: [Secret] = []
    package var clientValidation: ClientValidation?
    /// PEM.
    package var clientAuthorities: [UInt8] = []
    var attachedRoutes: Set<ObjectKey> = []
    /// Whether its Gateway is accepted, whatever its listeners are.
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
