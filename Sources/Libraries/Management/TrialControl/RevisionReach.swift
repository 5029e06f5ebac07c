import Cluster
import Consensus
import Inspection
import Membership
import MeshActors
import MeshObjects
import Telemetry
import Trials

/// Decides whether a revision could have affected a caller-service pair, by the rules that set a trial's scope.
package struct RevisionReach: Sendable {
  private let view: ClusterView

  package init(_ view: ClusterView) { self.view = view }

  package func concerns(revision number: UInt64, from caller: CallParty, to called: CallParty) -> Bool {
    let control = view.control
    guard let revision = control.revisions.all.first(where: { $0.number.number == number }) else { return false }
    func decoded(_ record: ObjectRecord?) -> MeshObject? { record.flatMap { try? MeshObject.decode(canonical: $0.bytes) } }
    // Objects that describe destinations have no effect on a request that reaches none.
    let changed = revision.changes.flatMap { [$0.before, control.objects[$0.key]].compactMap(decoded) }
      .filter { called != .nowhere || ![.destinationRule, .service, .serviceEntry, .canary].contains($0.key.kind) }
    let settings = MeshConfiguration.of(decoded(control.objects[RecordKey(MeshConfiguration.key)]))
    let scope = TrialReach(
      workloads: view.registry.workloads(live: []).map(\.entry), stored: [],
      rootNamespace: settings?.rootNamespace ?? MeshConfiguration.key.namespace
    ).scope(of: changed)
    let source = TrialPair.Party(namespace: caller.namespace, name: caller.name)
    let target = TrialPair.Party(namespace: called.namespace, name: String(called.name.prefix { $0 != "@" }))
    if scope.contains(TrialPair(caller.kind == .gateway ? .gateway : .sent, from: source, to: target)) { return true }
    return called != .nowhere && scope.contains(TrialPair(.received, from: source, to: target))
  }
}
