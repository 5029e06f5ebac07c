import MeshObjects

extension ChangeSet {
  /// Reads a user's sources without keeping other tasks waiting.
  package static func read(
    _ sources: [ConfigSource], in namespace: String = "default", isFixed: Bool = false,
    until deadline: ContinuousClock.Instant? = nil
  ) async throws -> ChangeSet {
    if let small = ChangeSet(ifSmall: sources, in: namespace, isFixed: isFixed) { return small }
    return try await LongWork.run(until: deadline) {
      ChangeSet(sources, defaultNamespace: namespace, isFixed: isFixed, isAbandoned: $0)
    }
  }

  /// Nil if the reading takes long. The size alone does not tell, because of aliases and regular expressions.
  fileprivate init?(ifSmall sources: [ConfigSource], in namespace: String, isFixed: Bool) {
    guard sources.reduce(0, { $0 + $1.bytes.count }) <= ConfigurationLimits.smallSourcesBytesMax else { return nil }
    let end = ContinuousClock.now + ConfigurationLimits.smallReadingTime
    self.init(sources, defaultNamespace: namespace, isFixed: isFixed, isAbandoned: { ContinuousClock.now >= end })
    // Without sources there is nothing to wait for, even if this thread was interrupted.
    if !sources.isEmpty, ContinuousClock.now >= end { return nil }
  }
}

extension ConfigChange {
  private var sources: [ConfigSource] {
    switch operation {
    case .apply(let sources, _), .delete(_, let sources, _): sources
    case .rollBack: []
    }
  }

  func read(isAbandoned: @escaping LongWork.IsAbandoned = { false }) -> ChangeSet {
    ChangeSet(sources, defaultNamespace: namespace, isFixed: isNamespaceFixed, isAbandoned: isAbandoned)
  }

  /// Nil for a change whose validation may keep others waiting.
  func readIfSmall() -> ChangeSet? {
    switch operation {
    case .rollBack: nil
    case .delete(let names, _, _) where names.count > ConfigurationLimits.smallDeletionsMax: nil
    case .apply, .delete: ChangeSet(ifSmall: sources, in: namespace, isFixed: isNamespaceFixed)
    }
  }
}
