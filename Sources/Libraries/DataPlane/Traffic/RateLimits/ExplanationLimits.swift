import SnapshotModel

extension Explanation {
  /// A global rate limit as it applies to one request.
  public struct RateLimitView: Hashable, Sendable, Codable {
    /// The gateway or workload that enforces the limit.
    public var place: String
    public var domain: String
    /// The descriptor by which requests are grouped, such as `PATH=/productpage`.
    public var descriptor: String
    /// nil if an external rate limit service decides.
    public var requests: UInt32?
    public var unit: String?
    /// The remaining quota as known to this node, and the seconds until it resets.
    public var remaining: Int?
    public var resetSeconds: Int?
    /// The node that owns the budget, or the external rate limit service.
    public var keeper: String?
  }

  /// Adds the rate limits of one gateway or workload.
  public mutating func add(_ limits: [RateLimitView]) {
    rateLimits = (rateLimits ?? []) + limits
    for limit in limits where !policies.contains(where: { $0.value == limit.sentence }) {
      policies.append(Policy(name: "rate limit", value: limit.sentence))
    }
  }

  /// The route that gets the request, as rate limits name it; nil when none does.
  public var rateLimitRoute: (virtualHost: String, route: String)? {
    guard let virtualHost, let route = rules.first(where: \.isDeciding) else { return nil }
    return (virtualHost, route.name)
  }
}

extension Explanation.RateLimitView {
  fileprivate var sentence: String {
    guard let requests, let unit else {
      return "\(place) asks \(keeper ?? "a service") about \(descriptor) (domain \(domain))"
    }
    var words = "\(requests) a \(unit) for \(descriptor) at \(place) (domain \(domain))"
    if let remaining, let resetSeconds { words += ": \(remaining) left for \(resetSeconds) s" }
    if let keeper { words += ", kept by \(keeper)" }
    return words
  }
}

extension RateLimitPolicy {
  /// The limits that a request counts towards.
  ///
  /// - Parameters:
  ///   - place: the display name of the gateway or workload.
  ///   - isServed: whether the service that keeps the limits has instances.
  ///   - budgetStatus: what is known of a budget, and who keeps it.
  public func views(
    of request: some RequestView, at place: String, _ call: RateLimitCall,
    isServed: Bool, _ budgetStatus: ([UInt8]) -> (remaining: Int?, resetSeconds: Int?, keeper: String?)
  ) -> [Explanation.RateLimitView] {
    guard let question = question(about: request, call) else { return [] }
    if isServed {
      return question.descriptors.map { descriptor in
        Explanation.RateLimitView(
          place: place, domain: filter.domain, descriptor: descriptor.words, keeper: service.map { "\($0.host)" })
      }
    }
    let matches = limits?.limits(for: question.descriptors) ?? []
    return zip(question.descriptors, matches).compactMap { descriptor, match in
      guard let match else { return nil }
      let known = budgetStatus(match.budget)
      return Explanation.RateLimitView(
        place: place, domain: filter.domain, descriptor: descriptor.words, requests: match.limit.requests,
        unit: match.limit.unit.rawValue, remaining: known.remaining, resetSeconds: known.resetSeconds, keeper: known.keeper)
    }
  }
}

extension RateLimitDescriptor {
  fileprivate var words: String {
    entries.map { "\(String(decoding: $0.key, as: UTF8.self))=\(String(decoding: $0.value.prefix(80), as: UTF8.self))" }
      .joined(separator: ", ")
  }
}
