/// Calls of one caller to one service that the mesh itself has refused for one reason.
public struct RefusedCall: Hashable, Sendable, Codable {
  public struct Party: Hashable, Sendable, Codable {
    /// Empty outside the mesh, where the name is an address or a host.
    public var namespace: String
    public var name: String

    public init(namespace: String = "", name: String) {
      self.namespace = namespace
      self.name = name
    }

    public static let unknown = Party(name: "unknown")
    /// Stands for all parties beyond a limit.
    public static let other = Party(name: "other")

    public var isInMesh: Bool { !namespace.isEmpty }
    /// `default/reviews`, or the address or host.
    public var id: String { isInMesh ? "\(namespace)/\(name)" : name }
  }

  /// Not an enum: a node has to read the reasons of a later version.
  public struct Reason: RawRepresentable, Hashable, Sendable, Codable {
    public let rawValue: String
    public init(rawValue: String) { self.rawValue = rawValue }

    /// By an AuthorizationPolicy or an external authorizer.
    public static let denied = Reason(rawValue: "denied")
    public static let invalidToken = Reason(rawValue: "invalid_token")
    /// Plaintext at a STRICT port.
    public static let mutualTLSRequired = Reason(rawValue: "mtls_required")
    public static let noRoute = Reason(rawValue: "no_route")
    public static let registryOnly = Reason(rawValue: "registry_only")
    public static let protocolError = Reason(rawValue: "protocol_error")
    /// An HTTP/2 connection has gone beyond a budget for resets or for frames without work.
    public static let flood = Reason(rawValue: "flood")
    public static let rateLimited = Reason(rawValue: "rate_limited")
    /// A filter has answered with an error, or closed the stream.
    public static let filterDenied = Reason(rawValue: "filter_denied")
    /// A filter, an external authorizer or a rate limit service has failed, and does not fail open.
    public static let filterFailed = Reason(rawValue: "filter_failed")
  }

  public var caller: Party
  public var service: Party
  public var reason: Reason

  public init(from caller: Party, to service: Party, _ reason: Reason) {
    self.caller = caller
    self.service = service
    self.reason = reason
  }

  /// The key under which a table counts these calls. Clients choose addresses and hosts, so those lose their names first.
  public func key(in table: [RefusedCall: some Any]) -> RefusedCall {
    if table.count < TelemetryLimits.refusedOutsidersMax || table.keys.contains(self) { return self }
    func folded(_ party: Party) -> Party { party.isInMesh || party == .unknown ? party : .other }
    let key = RefusedCall(from: folded(caller), to: folded(service), reason)
    let hasRoom = table.count < TelemetryLimits.refusedCallsMax || table.keys.contains(key)
    return hasRoom ? key : RefusedCall(from: .other, to: .other, reason)
  }
}

/// The refusals since somebody last took them.
public struct RefusalCounts: Sendable {
  /// `detail` is that of the latest refusal.
  public private(set) var calls: [RefusedCall: (count: UInt64, detail: String)] = [:]

  public init() {}

  public mutating func add(_ call: RefusedCall, count: UInt64 = 1, detail: String) {
    let key = call.key(in: calls)
    calls[key] = ((calls[key]?.count ?? 0) &+ count, detail)
  }
}
