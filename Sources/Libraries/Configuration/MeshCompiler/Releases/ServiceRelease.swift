import MeshObjects
import SnapshotModel

/// Selects the primary and canary workloads of a Service that has a Flagger Canary, replacing the Service's selector.
public struct ServiceRelease: Sendable {
  public let primary: [String: String]
  /// The canary's selector, or empty without one. After a failed release it keeps those workloads out of a broader primary.
  public let candidate: [String: String]
  /// The traffic split, or nil while the canary receives no requests.
  public let split: ReleaseSplit?
  /// The previous primary's selector after a promotion, and otherwise empty.
  public let former: [String: String]

  public init(
    primary: [String: String], candidate: [String: String], split: ReleaseSplit? = nil, former: [String: String] = [:]
  ) {
    self.primary = primary
    self.candidate = candidate
    self.split = split
    self.former = former
  }

  /// A workload that both selectors select belongs to the one with more labels.
  ///
  /// - Parameter service: the name of the Service, in whose namespace the workload runs.
  public func side(of record: WorkloadRecord, behind service: String) -> ReleaseSide? {
    let isNamed = record.service == service
    let isPrimary = record.isSelected(by: primary, isNamed: isNamed)
    guard !candidate.isEmpty, record.isSelected(by: candidate, isNamed: isNamed) else { return isPrimary ? .primary : nil }
    return isPrimary && primary.count >= candidate.count ? .primary : .canary
  }

  /// A cluster's endpoints, marked as primary or canary if traffic is split.
  ///
  /// A subset is never split. It has the candidate's endpoints only where it names no others, as a route for testers does.
  func endpoints(among all: [EndpointCompiler.Labelled], isSubset: Bool) -> [EndpointCompiler.Labelled] {
    let primaries = all.filter { $0.endpoint.side != .canary }
    guard split != nil, !isSubset else { return (isSubset && primaries.isEmpty ? all : primaries).map { $0.on(nil) } }
    return all.map { $0.on($0.endpoint.side ?? .primary) }
  }
}

extension ServiceRelease: Equatable {
  public static func == (a: ServiceRelease, b: ServiceRelease) -> Bool {
    a.primary == b.primary && a.candidate == b.candidate && a.split === b.split && a.former == b.former
  }
}

extension EndpointCompiler.Labelled {
  fileprivate func on(_ side: ReleaseSide?) -> Self {
    var labelled = self
    labelled.endpoint.side = side
    return labelled
  }
}

extension SnapshotCompiler {
  /// Sets the canary releases of all Services that have one, keyed by Service.
  public mutating func use(releases: [ObjectKey: ServiceRelease]) {
    let old = definitions.releases
    definitions.releases = releases
    changedDefinitions.formUnion(Set(old.keys).union(releases.keys).filter { old[$0] != releases[$0] })
  }
}
