import AdminProtocol
import Cluster
import Consensus
import FeatureSupport
import HTTPCodec
import MeshActors
import Primitives
import Telemetry
import Transport

/// Reads the state for a backup. An old or empty state must not pass for the cluster's, since it replaces a good file.
struct BackupReader {
  let cluster: ClusterRuntime
  let settings: NodeSettings
  let configurationClient: ConfigurationClient
  let clock: WallClock
  let audit: (any AuditSink)?

  func backup(_ query: QueryParameters, for client: AuditedClient?) async throws -> HTTPResponse {
    if query["local"] != "true" { try await catchUp() }
    try requireState()
    let backup = Backup(
      cluster: cluster.local.cluster.string, node: settings.name.string, milliseconds: clock.milliseconds(),
      version: settings.version.version, state: cluster.view.control)
    audit?.note("configuration") { line in
      line.add("action", "backup")
      line.add("revision", backup.revision)
      client?.add(to: &line)
    }
    return HTTPResponse(status: 200, headers: [HTTPField("content-type", "application/octet-stream")], body: backup.bytes)
  }

  private func catchUp() async throws {
    do {
      // A quorum is not enough: a node that has formed a separate cluster has one too.
      if let reason = cluster.view.apart { throw MeshError(.noQuorum, reason) }
      try await configurationClient.reachDecided(deadline: .now + ControlLog.timeout, includingAuxiliary: true)
    } catch {
      try requireState()
      let failure = AdminFailure(error)
      throw AdminFailure(
        code: failure.code,
        message: "no backup was taken, since node \(settings.name) may lack the last changes: \(failure.message)\n"
          + "take it on another node, or save revision \(cluster.view.control.revision.number) of this one: "
          + "mesh-node cluster backup --local FILE")
    }
  }

  private func requireState() throws {
    guard !cluster.view.control.hasHistory else { return }
    throw MeshError(
      .noQuorum, "no backup was taken, since node \(settings.name) has never had the cluster's state; take it on another node")
  }
}
