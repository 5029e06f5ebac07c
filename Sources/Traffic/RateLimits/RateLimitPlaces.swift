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
  ///
  /// - Parameters:
  ///   - virtualHost: as Istio names it.
  ///   - port: that the request came by.
  public func question(
    about request: some RequestView, virtualHost: String, port: UInt16, route: String, _ call: RateLimitCall
  ) -> RateLimitQuestion? {
    let descriptors = descriptors(of: request, virtualHost: virtualHost, port: port, route: route, call)
    if descriptors.isEmpty { return nil }
    return RateLimitQuestion(
      filter: filter, service: service, descriptors: descriptors,
      limits: limits.map { $0.limits(for: descriptors).compactMap { $0 } })
  }

  private func descriptors(
    of request: some RequestView, virtualHost: String, port: UInt16, route: String, _ call: RateLimitCall
  ) -> [RateLimitDescriptor] {
    let here = rules.filter { $0.place.covers(virtualHost, port) }
    let own = here.filter { rule in
      switch rule.place.route {
      case .any?: true
      case .named(let name)?: name == route
      case nil: false
      }
    }
    // A route's own rules take the place of its virtual host's.
    let general = own.isEmpty || own.contains(where: \.includesVirtualHost) ? here.filter { $0.place.route == nil } : []
    let staged = (own + general).flatMap(\.descriptors).filter { $0.stage == filter.stage }
    let share = RateLimitLimits.descriptorBytesMax / max(1, staged.reduce(0) { $0 + $1.actions.count })
    return staged.compactMap { $0.descriptor(of: request, call, valueBytesMax: max(RateLimitLimits.valueBytesMin, share)) }
  }
}

extension RateLimitPlace {
  fileprivate func covers(_ virtualHost: String, _ port: UInt16) -> Bool {
    (self.virtualHost ?? virtualHost) == virtualHost && (self.port ?? port) == port
  }
}
