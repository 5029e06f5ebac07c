/// The share of the cluster's limits that one namespace of a team may use.
public struct TeamQuota: Sendable {
  /// The annotation that multiplies all of a team's quotas. It is set on the Namespace, which teams cannot edit.
  public static let annotation = "mesh-node.io/quota-factor"
  private static let factorMax = 16

  public let factor: Int

  /// - Parameter namespace: the Namespace object, where there is one.
  public init(of namespace: MeshObject?) {
    factor = min(max(namespace?.meta.annotations[Self.annotation].flatMap { Int($0) } ?? 1, 1), Self.factorMax)
  }

  /// The maximum number of objects and auxiliary records: a fiftieth of the cluster's limit.
  public var objects: Int { 1_000 * factor }
  /// The maximum stored size: a twelfth of the cluster's limit, enough for ten revisions of several Helm releases.
  public var bytes: Int { (4 << 20) * factor }
  /// The maximum compiled size: a sixteenth of the default budget.
  var compiledBytes: Int { (32 << 20) * factor }

  func share(of limit: SharedLimit) -> Int { limit.share * factor }

  public static func hint(for namespace: String) -> String {
    "delete objects, or have an administrator raise the annotation \(annotation) (1 to \(factorMax)) of the Namespace \(namespace)"
  }

  /// The quotas that a namespace exceeds by more than before. Existing excess must not block all further changes.
  ///
  /// - Parameter objects: all objects of the namespace after a change. `before` has those before it.
  func excess(of objects: [StoredObject], before: [StoredObject], in budget: CompileBudget) -> [(share: String, isLent: Bool)] {
    var found: [(share: String, isLent: Bool)] = []
    for limit in SharedLimit.allCases {
      let used = limit.usage(of: objects.map(\.object))
      guard used > share(of: limit), used > limit.usage(of: before.map(\.object)) else { continue }
      found.append(("\(share(of: limit)) \(limit.subject)", limit.lendsRoom))
    }
    let bytes = budget.bytes(addedBy: objects, replacing: [])
    if bytes > compiledBytes, bytes > budget.bytes(addedBy: before, replacing: objects.map(\.key)) {
      found.append(("\(compiledBytes >> 20) MiB of compiled configuration", false))
    }
    return found
  }
}
