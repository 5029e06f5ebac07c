import Cluster
import Consensus
import Inspection
import Membership
import MeshActors
import MeshObjects
import Telemetry
import Trials

/// Says whether a revision can have changed the calls between two parties, by the rules that choose the calls of a trial.
package struct RevisionReach: Sendable {
  private let view: ClusterView

  package init(_ view: ClusterView) { self.view = view }

  package func concerns(revision number: UInt64, from caller: CallParty, to called: CallParty) -> Bool {
    let control = view.control
    guard let revision = control.revisions.all.first(where: { $0.number.number == number }) else { return false }
    func decoded(_ record: ObjectRecord?) -> MeshObject? { record.flatMap { try? MeshObject.decode(canonical: $0.bytes) } }
    let changed = revision.changes.flatMap { [$0.before, control.objects[$0.key]].compactMap(decoded) }
    let settings = MeshConfiguration.of(decoded(control.objects[RecordKey(MeshConfiguration.key)]))
    let scope = TrialReach(
      workloads: view.registry.workloads(live: []).map(\.row), stored: [],
      rootNamespace: settings?.rootNamespace ?? MeshConfiguration.key.namespace
    ).scope(of: changed)
    let source = TrialPair.Party(namespace: caller.namespace, name: caller.name)
    let target = TrialPair.Party(namespace: called.namespace, name: String(called.name.prefix { $0 != "@" }))
    return [caller.kind == .gateway ? .gateway : .sent, .received].contains {
      scope.contains(TrialPair($0, from: source, to: target))
    }
  }
}
