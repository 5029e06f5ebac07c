import Consensus
import Primitives

/// Caches one resource's objects and their latest changes. An update costs time proportional to what changed.
final class ResourceCache {
  let resource: Resource
  private(set) var objects: [ObjectName: APIObject] = [:]
  /// Oldest first.
  private(set) var recent: [APIChange] = []
  private var recentBytes = 0
  /// The version before the first of `recent`.
  private var floor: ResourceVersion
  private var revision: LogIndex
  private(set) var computed = ComputedObjects()
  private var viewInputs: MeshState.ViewInputs?
  private let origin: UInt64
  /// The latest version of a resource with computed parts.
  /// These change without Raft entries, so this cache numbers them itself.
  private var localVersion: ResourceVersion

  /// - Parameter origin: one of `ResourceVersion.localOrigins`.
  init(_ resource: Resource, in mesh: MeshState, views: inout ViewBuilder, origin: UInt64) {
    self.resource = resource
    self.origin = origin
    revision = mesh.control.storeRevision
    localVersion = ResourceVersion(revision, sequence: origin)
    floor = localVersion
    for name in recompute(mesh, &views).union(mesh.control.keys(of: resource).map(\.objectName)) {
      let entry = mesh.control.entry(resource.key(name))
      let version = resource.view == nil ? ResourceVersion(entry.version) : localVersion
      objects[name] = json(name, entry, mesh).map { APIObject($0, version: version, written: entry.version) }
    }
  }

  /// The `resourceVersion` of a list response.
  var version: ResourceVersion { resource.view == nil ? ResourceVersion(through: revision) : localVersion }

  /// Nil when changes were missed, and the cache has to be built anew.
  func advance(to mesh: MeshState, views: inout ViewBuilder) -> [APIChange]? {
    guard let stored = mesh.control.changes(of: resource, after: revision) else { return nil }
    if resource.view?.readsControllers == true, mesh.control.hasWrittenControllers(after: revision) { viewInputs = nil }
    revision = max(revision, mesh.control.storeRevision)
    let recomputed = recompute(mesh, &views)
    var changes = stored.flatMap { update($0.key.objectName, to: $0.after, at: $0.index, mesh) }
    changes += recomputed.sorted().flatMap { update($0, to: mesh.control.entry(resource.key($0)), at: revision, mesh) }
    for change in changes { remember(change) }
    return changes
  }

  /// The changes for a resumed watch; nil if unknown. A start within a Raft entry replays that whole entry.
  func changes(after start: ResourceVersion, in mesh: MeshState) -> [APIChange]? {
    if resource.view != nil {
      return start == floor ? recent : recent.lastIndex { $0.version == start }.map { Array(recent[($0 + 1)...]) }
    }
    guard start.index <= revision else { return nil }
    let lastWholeEntry = start.coversWholeEntry ? start.index : LogIndex(max(1, start.index.number) - 1)
    func object(_ entry: StoredEntry) -> APIObject? {
      entry.json(as: resource, in: mesh).map { APIObject($0, version: ResourceVersion(entry.version), written: entry.version) }
    }
    return mesh.control.changes(of: resource, after: lastWholeEntry)?.map {
      APIChange(old: object($0.before), new: object($0.after), version: ResourceVersion($0.index))
    }
  }

  /// Returns the names whose computed part has changed.
  private func recompute(_ mesh: MeshState, _ views: inout ViewBuilder) -> Set<ObjectName> {
    guard let view = resource.view else { return [] }
    let isOutdated = viewInputs == nil || (view != .definitions && viewInputs != mesh.viewInputs)
    guard isOutdated else { return [] }
    let former = computed
    computed = views.compute(view, for: resource, in: mesh)
    viewInputs = mesh.viewInputs
    return computed.names(differingFrom: former)
  }

  private func json(_ name: ObjectName, _ entry: StoredEntry, _ mesh: MeshState) -> JSONValue? {
    entry.json(as: resource, in: mesh).map(computed.completing) ?? computed.views[name]
  }

  /// Caches one object's new state, and returns the changes for watchers: none, one, or a deletion followed by an addition.
  private func update(_ name: ObjectName, to entry: StoredEntry, at index: LogIndex, _ mesh: MeshState) -> [APIChange] {
    var old = objects[name]
    let json = json(name, entry, mesh)
    let isRewritten = json != nil && entry.version != old?.written
    guard isRewritten || json != old?.json else { return [] }
    var changes: [APIChange] = []
    // A different object has taken the name, such as the implied Service that appears when a stored one is deleted.
    if let json, let former = old, json.uid != former.json.uid || (entry.version == .zero && !former.isView) {
      changes.append(APIChange(old: former, new: nil, version: nextVersion(at: index)))
      old = nil
    }
    let version = nextVersion(at: index)
    objects[name] = json.map { APIObject($0, version: version, written: entry.version) }
    return changes + [APIChange(old: old, new: objects[name], version: version)]
  }

  private func nextVersion(at index: LogIndex) -> ResourceVersion {
    guard resource.view != nil else { return ResourceVersion(index) }
    localVersion.advance(toAtLeast: ResourceVersion(index, sequence: origin))
    return localVersion
  }

  private func remember(_ change: APIChange) {
    recent.append(change)
    recentBytes += change.old?.byteCount ?? 0
    while recent.count > KubernetesLimits.cachedChangesMax || recentBytes > KubernetesLimits.cachedChangeBytesMax {
      let oldest = recent.removeFirst()
      recentBytes -= oldest.old?.byteCount ?? 0
      floor = oldest.version
    }
  }
}
