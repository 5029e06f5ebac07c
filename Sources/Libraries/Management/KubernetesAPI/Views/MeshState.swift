import Cluster
import Consensus
import Membership
import MeshActors
import Primitives
import SnapshotModel

/// Everything that objects are read and computed from, at one moment.
struct MeshState: Sendable {
  let local: ClusterLocal
  let domain: String
  let cluster: ClusterView
  /// Lags behind `cluster` by the compilation time.
  var snapshot: MeshSnapshot?
  let secrets: SecretSeal
  let gatewayVIPs: GatewayVIPs
  /// Seconds since 1970.
  let now: Int64

  init(of node: KubernetesServer.Node, snapshot: MeshSnapshot?) {
    local = node.cluster.local
    domain = node.domain
    cluster = node.cluster.view
    self.snapshot = snapshot
    secrets = node.cluster.secrets
    gatewayVIPs = node.gatewayVIPs
    now = node.clock.seconds
  }

  var name: String { local.cluster.string }
  var control: ControlState { cluster.control }

  /// Views are computed again when this differs.
  struct ViewInputs: Equatable {
    let versions: [UInt64?]
    let members: [Member]
    let desiredStates: [NodeName: DesiredNodeState]
    let addresses: AddressTable
    let teams: Set<DNSLabel>
    let dedications: Set<RecordKey>
  }

  var viewInputs: ViewInputs {
    ViewInputs(
      versions: [
        control.revision.number, control.trust.version.number, cluster.registryVersion, snapshot?.revision,
        snapshot?.registryVersion, CertificateRecords.version(in: control),
      ], members: cluster.members, desiredStates: control.desiredStates, addresses: control.addresses,
      teams: control.rights.teams, dedications: GatewayDedications.recordKeys(in: control))
  }

  struct Workload {
    let record: WorkloadRecord
    let createdMilliseconds: UInt64
  }

  var workloads: [Workload] {
    let addresses = Dictionary(cluster.members.map { ($0.name, $0.address.host) }) { first, _ in first }
    return cluster.registry.workloads(live: cluster.callableNodes).map { placed in
      Workload(
        record: WorkloadRecord(placed, meshAddress: addresses[placed.owner] ?? placed.entry.address, outboundPort: nil),
        createdMilliseconds: placed.entry.createdAtMilliseconds)
    }
  }
}
