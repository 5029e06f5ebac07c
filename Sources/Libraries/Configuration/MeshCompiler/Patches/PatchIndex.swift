import MeshObjects
import Primitives
import SnapshotModel

/// The patches of all EnvoyFilters, in the order in which Istio applies them: by priority, the root namespace first, then by age.
struct PatchIndex: Sendable {
  struct Entry: Sendable {
    /// `EnvoyFilter default/login[0]`; unique in the mesh.
    let name: String
    let key: ObjectKey
    let position: Int
    let target: PolicyTarget
    let patch: EnvoyFilter.Patch

    var namespace: String { key.namespace }

    func placed(in scope: PatchScope) -> PatchDefinitions.Placed { PatchDefinitions.Placed(patch, of: namespace, in: scope) }

    func notEnforced(_ consequence: String, hint: String) -> Finding {
      Finding(
        severity: .warning, code: Finding.Code.notEnforced, object: key.description, path: (.spec / "configPatches")[position],
        reason: "accepted, not enforced \(consequence)", hint: hint)
    }
  }

  private(set) var entries: [Entry] = []
  private(set) var selection = PolicySelection(rootNamespace: "")

  init() {}

  /// - Parameter objects: oldest first.
  init(_ objects: [StoredObject], selection: PolicySelection) {
    self.selection = selection
    let filters = objects.compactMap { stored -> (key: ObjectKey, filter: EnvoyFilter)? in
      if case .envoyFilter(let filter) = stored.object.spec { (stored.key, filter) } else { nil }
    }
    func order(_ key: ObjectKey, _ filter: EnvoyFilter) -> (Int, Int) {
      (filter.priority, key.namespace == selection.rootNamespace ? 0 : 1)
    }
    let ofHosts = Set(objects.filter { Exposure.hasWritten($0.object) }.map(\.key))
    for (key, filter) in filters.sorted(by: { order($0.key, $0.filter) < order($1.key, $1.filter) }) {
      for (index, var patch) in filter.patches.enumerated() {
        let name = "\(key)[\(index)]"
        patch.effects = patch.effects.namingCode(after: name)
        if ofHosts.contains(key), case .bodyLimit(let bytes)? = patch.effects[BuiltinFilterPatch.self] {
          patch.effects = PatchEffects([BuiltinFilterPatch.countedBodyLimit(bytes)])
        }
        entries.append(Entry(name: name, key: key, position: index, target: filter.target, patch: patch))
      }
    }
  }

  /// The patches for a workload's proxy, whatever their `match` says of its listeners, routes and clusters.
  func patches(for record: WorkloadRecord) -> [Entry] {
    entries.filter { $0.patch.proxy?.holds(for: record) != false && selection.selects($0.target, of: $0.key, record) }
  }
}
