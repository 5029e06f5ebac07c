/// The share of the cluster's limits that one namespace of a team may use.
public struct TeamQuota: Sendable {
  /// On the Namespace, which a team cannot write: multiplies all parts of the quota.
  public static let annotation = "mesh-node.io/quota-factor"
  private static let factorMax = 16

  private let factor: Int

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
  /// Hosts and endpoints of ServiceEntries, each of which may take a virtual address or a place in the nodes' resolvers.
  var entryNames: Int { 200 * factor }

  public static func hint(for namespace: String) -> String {
    "delete objects, or have an administrator raise the annotation \(annotation) (1 to \(factorMax)) of the Namespace \(namespace)"
  }

  /// - Parameter objects: all of one namespace.
  func excess(of objects: [StoredObject], domain: String) -> String? {
    var budget = CompileBudget(domain: domain)
    var names = 0
    for stored in objects {
      budget.put(stored)
      if case .serviceEntry(let entry) = stored.object.spec { names += entry.hosts.count + entry.endpoints.count }
    }
    if names > entryNames { return "\(entryNames) hosts and endpoints of ServiceEntries" }
    budget.settle()
    return budget.used > compiledBytes || !budget.leftOut.isEmpty ? "\(compiledBytes >> 20) MiB of compiled configuration" : nil
  }
}
