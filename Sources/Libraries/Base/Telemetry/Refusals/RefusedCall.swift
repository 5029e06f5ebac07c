import Primitives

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
    /// The overflow value for all callers or services beyond the cardinality limit.
    public static let other = Party(name: "other")

    public var isInMesh: Bool { !namespace.isEmpty }
    /// `default/reviews`, or the address or host.
    public var id: String { isInMesh ? "\(namespace)/\(name)" : name }
  }

  /// The reason for a refusal. It is not an enum, because a node must decode reasons from newer versions.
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
    /// A connection has exceeded its budget for resets or control frames.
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

  /// The table key for these calls. As the table fills, client-chosen addresses and hosts are the first to become `other`.
  public func key(in table: [RefusedCall: some Any]) -> RefusedCall {
    if table.count < TelemetryLimits.refusedOutsidersMax || table.keys.contains(self) { return self }
    func folded(_ party: Party) -> Party { party.isInMesh || party == .unknown ? party : .other }
    let key = RefusedCall(from: folded(caller), to: folded(service), reason)
    let hasRoom = table.count < TelemetryLimits.refusedCallsMax || table.keys.contains(key)
    return hasRoom ? key : RefusedCall(from: .other, to: .other, reason)
  }
}

/// Counts the calls that the mesh has refused since the last collection.
public struct RefusalCounts: Sendable {
  /// `detail` is that of the latest refusal. `times` spans the refusals, and is nil for those that the kernel has counted.
  public private(set) var calls: [RefusedCall: (count: UInt64, detail: String, times: ClosedRange<Instant>?)] = [:]

  public init() {}

  public mutating func add(_ call: RefusedCall, count: UInt64 = 1, detail: String, during times: ClosedRange<Instant>? = nil) {
    let key = call.key(in: calls)
    let known = calls[key]
    var span = times
    if let times, let earlier = known?.times {
      span = min(times.lowerBound, earlier.lowerBound)...max(times.upperBound, earlier.upperBound)
    }
    calls[key] = ((known?.count ?? 0) &+ count, detail, span)
  }
}
