import SnapshotModel

/// The patches of an EnvoyFilter that have no effect, each with the reason.
struct IdlePatches {
  private let found: [(index: Int, reason: String)]

  init(of filter: EnvoyFilter) {
    let inserted = Set(filter.patches.filter(\.addsFilter).map(\.name))
    found = filter.patches.enumerated().compactMap { index, patch in
      Self.reason(patch, in: filter, inserted).map { (index, $0) }
    }
  }

  /// A summary for the whole EnvoyFilter; nil if all its patches have an effect.
  var summary: String? {
    found.first.map { "configPatches[\($0.index)]: \($0.reason)" + (found.count > 1 ? " (and \(found.count - 1) more)" : "") }
  }

  func report(into report: inout Report) {
    for (index, reason) in found { report.notEnforced((FieldPath.spec / "configPatches")[index], reason) }
  }

  /// - Parameter inserted: the names of the filters that the object adds.
  private static func reason(_ patch: EnvoyFilter.Patch, in filter: EnvoyFilter, _ inserted: Set<String>) -> String? {
    if let mismatch = patch.proxy?.mismatch { return mismatch }
    if patch.match.context == .waypoint { return "there are no waypoint proxies; write context SIDECAR_INBOUND instead" }
    if patch.effects[ListenerPatch.self] != nil, filter.targets.contains(where: { $0.kind.hasPrefix("Service") }) {
      return "a listener serves all services of its workload; write a workloadSelector instead of targetRefs"
    }
    if patch.effects[ClusterPatch.self]?.settings.isEmpty == false {
      if !filter.targets.isEmpty {
        return "upstream clusters are patched by workload; write a workloadSelector instead of targetRefs"
      }
      if patch.match.cluster.name?.contains("|") == false {
        return "only the upstream clusters of services are patched; write a ServiceEntry"
      }
    }
    if patch.applyTo == .cluster, patch.operation == .add, patch.effects.isEmpty, patch.name.hasPrefix("outbound|") {
      return
        "a name with outbound| always means the service in it; give the upstream cluster another name, or write a ServiceEntry"
    }
    if patch.effects[AddedCluster.self] != nil, inserted.isEmpty {
      return "only filters call an added upstream cluster; for routes, write a ServiceEntry instead"
    }
    if patch.applyTo == .httpFilter, let problem = problem(withPlaceOf: patch, inserted) { return problem }
    let removesFilter = patch.applyTo == .httpFilter && patch.operation == .remove
    if !patch.effects.isEmpty || removesFilter { return nil }
    let subject = [patch.name, patch.subFilter ?? "", patch.words.joined(separator: ", ")].first { !$0.isEmpty }
    let consequence = "\(patch.applyTo.rawValue) \(patch.operation.rawValue)\(subject.map { " of \($0.prefix(120))" } ?? "")"
    return NativeAdvice.sentence("\(consequence) is not translated", patch.words + [patch.applyTo.rawValue])
  }

  private static func problem(withPlaceOf patch: EnvoyFilter.Patch, _ inserted: Set<String>) -> String? {
    if patch.match.listener.isHTTP == false { return "only \(EnvoyFilterName.connectionManager) has HTTP filters" }
    guard patch.operation == .remove || patch.operation == .replace else { return nil }
    guard let name = patch.subFilter else { return "\(patch.operation.rawValue) needs a subFilter in match" }
    guard patch.operation == .remove, IstioFilters.has(name), !inserted.contains(name) else { return nil }
    return "the proxy's own \(name) stays; the patch does remove filters that other EnvoyFilters insert under this name"
  }
}
