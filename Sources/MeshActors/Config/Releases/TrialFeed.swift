import Cluster
import Consensus
import MeshCompiler
import MeshObjects
import Networking
import Primitives
import Trials

/// On a trial node, substitutes the trial's objects for the stored ones before they reach the compiler.
package struct TrialFeed: SnapshotInput {
  private var seat: TrialSeat
  /// The number of the trial that is compiled.
  private var served: UInt64?
  private var objects: [ObjectKey: StoredObject] = [:]
  /// The keys of the objects that the compiler has to get again, because a trial has begun or ended.
  private var stale: Set<ObjectKey> = []

  package init(_ local: ClusterLocal) { seat = TrialSeat(node: local.name, life: local.incarnation) }

  package mutating func begin(_ round: inout SnapshotRound) {
    follow(round.control, at: EventLoop.monotonicNow())
    round.trial = served
  }

  private mutating func follow(_ control: ControlState, at now: Instant) {
    let trial = seat.trial(in: control, at: now)
    guard trial?.number != served else { return }
    stale.formUnion(objects.keys)
    served = trial?.number
    objects = [:]
    for tried in trial?.objects ?? [] {
      // Skip the whole trial if one object is unreadable, or a partial change would be evaluated as if it were complete.
      guard let object = try? MeshObject.decode(canonical: tried.bytes) else {
        served = nil
        objects = [:]
        return
      }
      let created = control.objects[tried.key]?.created ?? TrialRecords(control).beginning ?? .zero
      objects[object.key] = StoredObject(object, created: created.number)
    }
    stale.formUnion(objects.keys)
  }

  package mutating func prepare(_ round: inout SnapshotRound, _ compiler: inout SnapshotCompiler) {
    if objects.isEmpty, stale.isEmpty { return }
    defer { stale = [] }
    switch round.objects {
    case .everything(let all):
      round.objects = .everything(all.filter { objects[$0.key] == nil } + objects.values.sorted { $0.key < $1.key })
    case .some(let gone, let put):
      let keys = stale.union(gone).union(put.map(\.key))
      var wanted = Dictionary((stale.isEmpty ? put : round.stored.all).filter { keys.contains($0.key) }.map { ($0.key, $0) }) {
        $1
      }
      for key in keys { wanted[key] = objects[key] ?? wanted[key] }
      round.objects = .some(gone: keys.filter { wanted[$0] == nil }.sorted(), put: wanted.values.sorted { $0.key < $1.key })
    }
  }
}
