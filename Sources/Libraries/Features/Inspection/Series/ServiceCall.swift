/// A caller or callee: a vertex of the service graph. Two parties are equal if namespace and name are, whatever their kind.
public struct CallParty: Hashable, Sendable, Codable, Comparable {
  public enum Kind: UInt8, Sendable, Codable {
    case service, gateway
    /// Not in the mesh.
    case outside
    /// The placeholder destination of requests that were not routed to any service.
    case nowhere
  }

  public var kind: Kind
  public var namespace: String
  public var name: String

  public init(_ kind: Kind, namespace: String, name: String) {
    self.kind = kind
    self.namespace = namespace
    self.name = name
  }

  public static let nowhere = CallParty(.nowhere, namespace: "", name: "")
  /// All callers that have shown no identity. Only the nodes of the called workloads see their calls.
  public static let unknown = CallParty(.outside, namespace: "outside", name: "unknown")

  /// The same party in another site, such as `reviews@west`. If `site` is nil, the party is returned unchanged.
  public func at(site: String?) -> CallParty {
    site.map { CallParty(kind, namespace: namespace, name: "\(name)@\($0)") } ?? self
  }

  /// - Parameter id: `namespace/name`
  init(id: String) {
    let namespace = id.prefix { $0 != "/" }
    self.init(.service, namespace: String(namespace), name: String(id.dropFirst(namespace.count + 1)))
  }

  /// The `-n` option for a suggested command; empty for the default namespace.
  var namespaceOption: String { namespace == "default" ? "" : " -n \(namespace)" }

  /// `default/reviews`
  public var id: String { "\(namespace)/\(name)" }

  public static func == (a: CallParty, b: CallParty) -> Bool { a.name == b.name && a.namespace == b.namespace }

  public func hash(into hasher: inout Hasher) {
    hasher.combine(namespace)
    hasher.combine(name)
  }

  public static func < (a: CallParty, b: CallParty) -> Bool {
    (a.namespace, a.name) < (b.namespace, b.name)
  }
}

/// A caller with the service and version that it calls. The caller's node reports them, unless the caller is outside the mesh.
public struct ServiceCall: Hashable, Sendable, Codable {
  public enum Protection: UInt8, Sendable, Codable {
    case none, mutualTLS
    /// The call reached no endpoint.
    case unknown
  }

  public var caller: CallParty
  public var called: CallParty
  /// The version of the workload that responded; empty where none did, or it has no version.
  public var version: String
  public var protection: Protection
  /// The proxy speaks TLS to a server outside the mesh.
  public var isTLS: Bool?

  public init(_ caller: CallParty, to called: CallParty, version: String = "", protection: Protection = .mutualTLS) {
    self.caller = caller
    self.called = called
    self.version = version
    self.protection = protection
  }
}
