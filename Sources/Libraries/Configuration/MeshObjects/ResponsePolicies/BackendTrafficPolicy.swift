import SnapshotModel

/// Envoy Gateway's policy for Gateways and routes. Its compression and its response overrides are in force.
public struct BackendTrafficPolicy: Hashable, Sendable {
  struct Target: Hashable, Sendable {
    let kind: ObjectKind
    let name: String
    /// A listener of a Gateway, or a rule of a route.
    let section: String?
    let path: FieldPath
  }

  struct Selector: Hashable, Sendable {
    let kind: ObjectKind
    let labels: GatewayAPI.Selector
  }

  struct Override: Hashable, Sendable {
    var rule: ResponseOverride
    /// The ConfigMap that contains the body of the error page.
    var configMap: String?
  }

  var targets: [Target] = []
  var selectors: [Selector] = []
  var compressors: [Compressor]?
  var overrides: [Override]?
  var inherits = false

  /// The objects that the policy references.
  func references(from namespace: String) -> [ObjectKey] {
    targets.map { ObjectKey(kind: $0.kind, namespace: namespace, name: $0.name) }
      + (overrides ?? []).compactMap(\.configMap).map { ObjectKey(kind: .configMap, namespace: namespace, name: $0) }
  }
}

extension ResponseOverride {
  /// Whether the override redirects to a named host. A team may not do so: its scripts could read that host's pages from their visitor's address.
  var namesHost: Bool { if case .redirect(_?, _, _, _) = action { true } else { false } }
}

enum ResponsePolicyLimits {
  static let pageBytes: Int = ErrorPage.bytesMax
  /// The maximum number of overrides in a policy, since every response is compared with each.
  static let overrides = 64
  /// The maximum number of Gateways in a policy's status (as in the Gateway API), and of its findings. A policy may select all
  /// routes.
  static let ancestors = 16
  static let findings = 16
  /// The maximum number of statuses in an override, as in Envoy Gateway.
  static let statuses = 50
  static let headers = 16
  /// The maximum number of `%…%` operators in an error page. Each may cost a search for a spelling suggestion.
  static let operators = 128
  static let operatorBytes = 256
}
