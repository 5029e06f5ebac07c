import Cluster
import Consensus
import MeshObjects
import Primitives
import Trials

/// Stands between the stored objects and the compiler, and puts the objects of a trial in their place on a trial node.
struct TrialFeed {
  private var seat: TrialSeat
  /// The number of the trial that is compiled.
  private(set) var served: UInt64?
  private var objects: [ObjectKey: StoredObject] = [:]
  /// The keys for which the compiler has something else than it should, since a trial has begun or ended.
  private var stale: Set<ObjectKey> = []

  init(_ local: ClusterLocal) { seat = TrialSeat(node: local.name, life: local.incarnation) }

  mutating func follow(_ control: ControlState, at now: Instant) {
    let trial = seat.trial(in: control, at: now)
    guard trial?.number != served else { return }
    stale.formUnion(objects.keys)
    (served, objects) = (trial?.number, [:])
    for tried in trial?.objects ?? [] {
      // Half of a change would be judged for the whole.
      guard let object = try? MeshObject.decode(canonical: tried.bytes) else { return (served, objects) = (nil, [:]) }
      let created = control.objects[tried.key]?.created ?? TrialRecords(control).beginning ?? .zero
      objects[object.key] = StoredObject(object, created: created.number)
    }
    stale.formUnion(objects.keys)
  }

  /// - Parameter stored: has taken `change` already.
  mutating func overlay(_ change: DecodedObjects.Change, on stored: DecodedObjects) -> DecodedObjects.Change {
    if objects.isEmpty, stale.isEmpty { return change }
    defer { stale = [] }
    switch change {
    case .everything(let all):
      return .everything(all.filter { objects[$0.key] == nil } + objects.values.sorted { $0.key < $1.key })
    case .some(let gone, let put):
      let keys = stale.union(gone).union(put.map(\.key))
      var wanted = Dictionary((stale.isEmpty ? put : stored.all).filter { keys.contains($0.key) }.map { ($0.key, $0) }) { $1 }
      for key in keys { wanted[key] = objects[key] ?? wanted[key] }
      return .some(gone: keys.filter { wanted[$0] == nil }.sorted(), put: wanted.values.sorted { $0.key < $1.key })
    }
  }
}
