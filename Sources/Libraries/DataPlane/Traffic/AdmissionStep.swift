import JOSE
import SnapshotModel

/// The checks that a request or connection passes, in their order. The order is written here and nowhere else: gateways, workloads and
/// egress run the steps that they have in this order, which is that of Istio's HTTP filters.
public enum AdmissionStep: UInt8, CaseIterable, Sendable {
  /// PeerAuthentication `STRICT`.
  case peerAuthentication
  /// A gateway takes the cookies of logins out of the request.
  case loginFields
  /// Filters that EnvoyFilters insert before all of Istio's built-in filters.
  case firstFilters
  /// AuthorizationPolicy `CUSTOM`.
  case externalAuthorization
  /// Plug-ins of the phase `AUTHN`.
  case authenticationFilters
  /// RequestAuthentication.
  case jwt
  /// SecurityPolicy: OpenID Connect, passwords and API keys.
  case login
  /// A gateway's routes may match the claims that the steps above have verified.
  case claimRouting
  /// Plug-ins of the phase `AUTHZ`.
  case authorizationFilters
  /// AuthorizationPolicy `DENY`, `ALLOW` and `AUDIT`, and dry runs.
  case authorization
  /// The connection pool of a Sidecar's inbound port.
  case applicationLimits
  /// A gateway records the call for `mesh-node policy` as its policies saw it.
  case callRecord
  case otherFilters
  /// Checks that a gateway's final route needs no login other than the one that the request has passed.
  case loginRoute
  /// Checks that no variant of the path matches a route with an access control that the final route lacks.
  case pathVariants
  /// HTTPRoute `ExternalAuth`, once the route is final.
  case routeAuthorization

  /// The step that runs the filters of a phase: plug-ins, and the scripts, authorizers and rate limits of EnvoyFilters.
  public init(_ phase: FilterPhase) {
    self =
      switch phase {
      case .first: .firstFilters
      case .authentication: .authenticationFilters
      case .authorization: .authorizationFilters
      case .admitted: .otherFilters
      }
  }

  fileprivate func isConfigured(by access: AccessPolicies) -> Bool {
    switch self {
    case .peerAuthentication: access.mutualTLS != MutualTLSRequirement()
    case .externalAuthorization: !access.requests.external.isEmpty || !access.connections.external.isEmpty
    case .jwt: !access.tokens.isEmpty
    case .loginFields, .loginRoute: access.logins != nil
    case .login: access.logins?.guardsRoutes == true
    case .claimRouting: !access.tokens.isEmpty || access.logins?.guardsRoutes == true
    case .authorization: !access.requests.isEmpty || !access.connections.isEmpty || access.leavesTrace
    // These steps are enabled by the port or the route, not by access policies.
    case .firstFilters, .authenticationFilters, .authorizationFilters, .otherFilters, .applicationLimits, .callRecord,
      .pathVariants, .routeAuthorization:
      false
    }
  }

  /// Re-evaluates a call that `old` admitted and that is still open.
  func recheck(
    _ call: InboundCall<some RequestView>, by policies: InboundPolicies, admittedBy old: InboundPolicies?
  ) -> Admission.Refusal? {
    switch self {
    case .peerAuthentication: policies.refusal(ofPeer: call)
    case .externalAuthorization: policies.refusal(ofUnasked: call, admittedBy: old)
    case .jwt:
      call.request != nil && policies.lacksRequiredToken(call.facts.claims, admittedBy: old)
        ? Admission.Refusal(.tokenRefused(.missing)) : nil
    case .authorization: policies.refusal(of: call)
    // The login depends on the route, so `LoginStep` rechecks open requests.
    case .login, .loginRoute: nil
    // These act on a call once, when it begins.
    case .loginFields, .firstFilters, .authenticationFilters, .claimRouting, .authorizationFilters, .applicationLimits,
      .callRecord, .otherFilters, .pathVariants, .routeAuthorization:
      nil
    }
  }
}

/// A set of steps as a bit mask, which always yields them in the order of `AdmissionStep`.
public struct AdmissionSteps: Sendable, Hashable {
  @usableFromInline var bits: UInt32 = 0

  @inlinable public init() {}

  @inlinable public init(_ step: AdmissionStep) { bits = 1 &<< UInt32(step.rawValue) }

  init(_ access: AccessPolicies) {
    for step in AdmissionStep.allCases where step.isConfigured(by: access) { insert(step) }
  }

  @inlinable public var isEmpty: Bool { bits == 0 }

  @inlinable public var first: AdmissionStep? { AdmissionStep(rawValue: UInt8(truncatingIfNeeded: bits.trailingZeroBitCount)) }

  @inlinable public func contains(_ step: AdmissionStep) -> Bool { bits & Self(step).bits != 0 }

  @inlinable public mutating func insert(_ step: AdmissionStep) { bits |= Self(step).bits }

  @inlinable public mutating func formUnion(_ other: AdmissionSteps) { bits |= other.bits }

  @inlinable public mutating func removeFirst() { bits &= bits &- 1 }

}
