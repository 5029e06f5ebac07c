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
    /// The ConfigMap that has the body of its page.
    var configMap: String?
  }

  var targets: [Target] = []
  var selectors: [Selector] = []
  var compressors: [Compressor]?
  var overrides: [Override]?
  var inherits = false

  /// The objects that it names.
  func references(from namespace: String) -> [ObjectKey] {
    targets.map { ObjectKey(kind: $0.kind, namespace: namespace, name: $0.name) }
      + (overrides ?? []).compactMap(\.configMap).map { ObjectKey(kind: .configMap, namespace: namespace, name: $0) }
  }
}

extension ResponseOverride {
  /// A team may not: its scripts could read another host's pages with the address of their visitor.
  var namesHost: Bool { if case .redirect(_?, _, _, _) = action { true } else { false } }
}

enum ResponsePolicyLimits {
  static let pageBytes: Int = ErrorPage.bytesMax
  /// Of one policy: every response is compared with each.
  static let overrides = 64
  /// Gateways in the status of one policy, as in the Gateway API, and problems that are reported of it. It may select all routes.
  static let ancestors = 16
  static let findings = 16
  /// Of one override, as in Envoy Gateway.
  static let statuses = 50
  static let headers = 16
  /// Places of one page that are tried as operators. Each may cost a search for the name that was meant.
  static let operators = 128
  static let operatorBytes = 256
}
