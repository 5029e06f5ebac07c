import MeshObjects
import Primitives
import SnapshotModel

/// Applies `discoverySelectors`, and retains the objects and workloads of the excluded namespaces.
struct DiscoveryFilter: Sendable {
  var namespaces = DiscoveredNamespaces()
  private(set) var objects: [ObjectKey: StoredObject] = [:]
  private(set) var workloads: [String: WorkloadRecord] = [:]

  /// Puts the objects that determine namespace discovery first, so that one pass is enough.
  static func ordered(_ objects: [StoredObject]) -> [StoredObject] {
    let leads = { (stored: StoredObject) in stored.key.kind == .namespace || stored.key == MeshConfiguration.key }
    return objects.filter(leads) + objects.filter { !leads($0) }
  }

  // MARK: What is left out

  mutating func exclude(_ object: StoredObject) { objects[object.key] = object }
  mutating func exclude(_ workload: WorkloadRecord) { workloads[workload.key] = workload }
  /// Removes and returns an excluded object. Returns nil if it was not excluded.
  @discardableResult mutating func forget(_ key: ObjectKey) -> StoredObject? {
    objects.isEmpty ? nil : objects.removeValue(forKey: key)
  }
  @discardableResult mutating func forgetWorkload(_ key: String) -> WorkloadRecord? {
    workloads.isEmpty ? nil : workloads.removeValue(forKey: key)
  }

  /// The previously excluded objects and workloads that are now discovered, in key order.
  var included: (objects: [StoredObject], workloads: [WorkloadRecord]) {
    (
      objects.values.filter { namespaces.contains($0.key) }.sorted { $0.key < $1.key },
      workloads.values.filter { namespaces.contains($0.namespace) }.sorted {
        $0.key.utf8.lexicographicallyPrecedes($1.key.utf8)
      }
    )
  }

  /// A finding for each non-empty namespace that is not discovered.
  var findings: [Finding] {
    var counts: [String: (objects: Int, workloads: Int)] = [:]
    for key in objects.keys { counts[key.namespace, default: (0, 0)].objects += 1 }
    for workload in workloads.values { counts[workload.namespace, default: (0, 0)].workloads += 1 }
    return counts.sorted { $0.key < $1.key }.map { namespace, count in
      Finding(
        severity: .warning, code: Finding.Code.notEnforced, object: "Namespace \(namespace)",
        path: .root / "metadata" / "labels",
        reason:
          "discoverySelectors do not select it: its objects (\(count.objects)) and workloads (\(count.workloads)) are not seen",
        hint: DiscoveredNamespaces.remedy)
    }
  }
}
