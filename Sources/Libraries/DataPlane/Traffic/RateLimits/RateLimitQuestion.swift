import SnapshotModel

/// A query to the rate limit service or the mesh's own limiter: is this request within its limits?
public struct RateLimitQuestion: Sendable, Hashable {
  public var filter: RateLimitFilter
  public var service: CalledService?
  public var descriptors: [RateLimitDescriptor]
  /// The limits that the mesh itself would enforce; nil if none are configured.
  public var limits: [RateLimitMatch]?
}

extension RateLimitPolicy {
  /// Nil for a request that is not counted.
  public func question(about request: some RequestView, _ call: RateLimitCall) -> RateLimitQuestion? {
    let descriptors = rules.descriptors(of: request, call)
    if descriptors.isEmpty { return nil }
    return RateLimitQuestion(
      filter: filter, service: service, descriptors: descriptors,
      limits: limits.map { $0.limits(for: descriptors).compactMap { $0 } })
  }
}

extension [RateLimitDescriptorRule] {
  public func descriptors(of request: some RequestView, _ call: RateLimitCall) -> [RateLimitDescriptor] {
    let share = RateLimitLimits.descriptorBytesMax / Swift.max(1, reduce(0) { $0 + $1.actions.count })
    return compactMap { $0.descriptor(of: request, call, valueBytesMax: Swift.max(RateLimitLimits.valueBytesMin, share)) }
  }
}
