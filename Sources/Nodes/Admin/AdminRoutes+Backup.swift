import Cluster
import Consensus
import HTTPCodec
import Primitives
import Telemetry

extension AdminRoutes {
  /// The state as this node has applied it: consistent at one revision, on any node.
  func backup() -> HTTPResponse {
    let backup = Backup(
      cluster: node.cluster.local.cluster.string, node: node.cluster.local.name.string,
      milliseconds: node.parts.clock.milliseconds(), version: MeshVersion.version, state: node.cluster.view.control)
    let client = auditedClient
    node.parts.audit?.note("configuration") { line in
      line.add("action", "backup")
      line.add("revision", backup.revision)
      client?.add(to: &line)
    }
    return HTTPResponse(
      status: 200, headers: [HTTPField("content-type", "application/octet-stream")], body: backup.bytes)
  }
}
