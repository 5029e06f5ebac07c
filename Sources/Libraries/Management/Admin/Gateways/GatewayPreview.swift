import AdminProtocol
import Cluster
import Consensus
import Inspection
import MeshActors
import MeshCompiler
import MeshObjects
import Primitives
import SnapshotModel

/// Says who would reach some hosts after a change, without making it.
struct GatewayPreview {
  let cluster: ClusterRuntime
  let snapshots: SnapshotPublisher

  func answer(_ request: GatewayPreviewRequest) async throws -> GatewayPreviewAnswer {
    let view = cluster.view
    let changeSet = try await ChangeSet.read(request.sources)
    if changeSet.hasErrors {
      throw AdminFailure(
        code: .invalid, message: "refused; nothing was changed", findings: changeSet.findings.map(FindingInfo.init))
    }
    let applications = Set(changeSet.objects.map(\.key.namespace)).flatMap(view.workloadRecords).filter { !$0.isGateway }
    guard let run = snapshots.gatewayDryRun(in: view, applications: applications) else {
      throw AdminFailure.invalid(
        "this node cannot compile the whole configuration now; see mesh-node status, or use another node")
    }
    let served = await snapshots.decoded
    let teams = view.control.rights.teamNames.subtracting([request.namespace])
    return try await LongWork.run { [secrets = cluster.secrets] _ in
      var decoded = served
      let objects = decoded.objects(of: view.control, secrets: secrets)
      let versions = run.versions(of: objects, writing: changeSet.objects, deleting: request.deleted)
      let comparer = ReachComparer(versions, hosts: request.hosts, ignoring: teams)
      return GatewayPreviewAnswer(comparison: comparer.resultAmongAllHosts, teams: teams.sorted())
    }
  }
}
