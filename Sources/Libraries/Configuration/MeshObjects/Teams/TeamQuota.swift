/// The share of the cluster's limits that one namespace of a team may use.
public struct TeamQuota: Sendable {
  /// On the Namespace, which a team cannot write: multiplies all parts of the quota.
  public static let annotation = "mesh-node.io/quota-factor"
  private static let factorMax = 16

  public let factor: Int

  /// - Parameter namespace: the Namespace object, where there is one.
  public init(of namespace: MeshObject?) {
    factor = min(max(namespace?.meta.annotations[Self.annotation].flatMap { Int($0) } ?? 1, 1), Self.factorMax)
  }

  /// Objects and auxiliary records: a fiftieth of the cluster's.
  public var objects: Int { 1_000 * factor }
  /// Their bytes: a twelfth of the cluster's, and room for ten revisions of several Helm releases.
  public var bytes: Int { (4 << 20) * factor }
  /// A sixteenth of the usual budget.
  var compiledBytes: Int { (32 << 20) * factor }

  func share(of limit: SharedLimit) -> Int { limit.share * factor }

  public static func hint(for namespace: String) -> String {
    "delete objects, or have an administrator raise the annotation \(annotation) (1 to \(factorMax)) of the Namespace \(namespace)"
  }

  /// The shares that a namespace exceeds, and by more than before: what it has already must not keep it from changing anything.
  ///
  /// - Parameter objects: all of the namespace, after and `before` a change.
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
