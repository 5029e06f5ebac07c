import Cluster
import Consensus
import Membership
import MeshObjects
import Primitives
import SnapshotModel

/// Refuses and audits a change whose objects use host resources that the validating node does not permit.
struct HostAdmission {
  let grants: HostGrants
  /// The state on which the change is validated.
  let control: ControlState
  let cluster: ClusterRuntime
  /// The node that has sent the change.
  let caller: NodeName

  func findings(of change: ConfigChange, _ changeSet: ChangeSet, over current: ConfigurationIndex) -> [Finding] {
    guard changeSet.objects.contains(where: \.key.kind.mayUseHost) else { return [] }
    let view = cluster.view
    let rules = HostConfinement(grants, migrated: MigratedPermissions.all(in: control), teams: control.rights.teamNames)
    let addresses = Set(view.members.flatMap(\.hosts.all).compactMap(AddressForm.parse))
    let findings = rules.findings(of: changeSet, over: current, nodeAddresses: addresses, node: cluster.local.name.string)
    if !change.isDryRun, let refusal = findings.first(where: { $0.severity == .error }) {
      let act = "apply \(refusal.object) for \(change.author)"
      cluster.denied(DeniedAction(.node(caller), mayNot: act, needs: "permission in the cluster file: it \(refusal.reason)"))
    }
    return findings
  }
}
