import SnapshotModel

/// Whether a request is within its limits, as whoever keeps them is asked.
public struct RateLimitQuestion: Sendable, Hashable {
  public var filter: RateLimitFilter
  public var service: CalledService?
  public var descriptors: [RateLimitDescriptor]
  /// Those that the mesh itself would keep; nil: nobody has said any.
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
