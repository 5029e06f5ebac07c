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
  let node: NodeServices

  func backup(_ query: QueryParameters, for client: AuditedClient?) async throws -> HTTPResponse {
    if query["local"] != "true" { try await catchUp() }
    try requireState()
    let backup = Backup(
      cluster: node.cluster.local.cluster.string, node: node.name.string, milliseconds: node.clock.milliseconds(),
      version: node.settings.version.version, state: node.cluster.view.control)
    node.audit?.note("configuration") { line in
      line.add("action", "backup")
      line.add("revision", backup.revision)
      client?.add(to: &line)
    }
    return HTTPResponse(status: 200, headers: [HTTPField("content-type", "application/octet-stream")], body: backup.bytes)
  }

  private func catchUp() async throws {
    do {
      // A quorum is not enough: a node that has formed a separate cluster has one too.
      if let reason = node.cluster.view.apart { throw MeshError(.noQuorum, reason) }
      try await node.configuration.reachDecided(deadline: .now + ControlLog.timeout, includingAuxiliary: true)
    } catch {
      try requireState()
      let failure = AdminFailure(error)
      throw AdminFailure(
        code: failure.code,
        message: "no backup was taken, since node \(node.name) may lack the last changes: \(failure.message)\n"
          + "take it on another node, or save revision \(node.cluster.view.control.revision.number) of this one: "
          + "mesh-node cluster backup --local FILE")
    }
  }

  private func requireState() throws {
    guard !node.cluster.view.control.hasHistory else { return }
    throw MeshError(
      .noQuorum, "no backup was taken, since node \(node.name) has never had the cluster's state; take it on another node")
  }
}
