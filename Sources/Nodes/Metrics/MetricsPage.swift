import Cluster
import HTTPCodec
import Membership
import Primitives
import Proxy
import Telemetry
import Transport

/// The pages of the metrics port: `/metrics`, its other name `/stats/prometheus`, and `/targets`.
struct MetricsPage {
  let node: NodeRuntime

  func answer(_ request: HTTPRequest) async -> HTTPResponse {
    guard ["/metrics", "/stats/prometheus", "/targets"].contains(request.path) else {
      return HTTPResponse(status: 404, text: "metrics are at /metrics, and the nodes that have some at /targets\n")
    }
    guard request.method == "GET" || request.method == "HEAD" else { return HTTPResponse(status: 405, text: "use GET\n") }
    if request.path == "/targets" { return targets(askedAt: request.header("host") ?? "") }
    // Nodes that take each other for an application would ask for ever.
    let isNode = request.header("user-agent") == ApplicationMetricsReader.userAgent
    return await metrics(ExpositionFormat(accept: (request.header("accept") ?? "").utf8), withApplications: !isNode)
  }

  private func metrics(_ format: ExpositionFormat, withApplications: Bool) async -> HTTPResponse {
    // Only this format has room for them.
    if format == .protobuf { await node.proxy.countNativeBuckets() }
    async let applications = withApplications ? node.applicationMetrics.read(of: node) : ApplicationMetricsReader.Answer()
    let families = await NodeMetrics(node: node).families()
    let shown = await applications
    let room = format == .protobuf ? [] : Allocator.room(of: Exposition.textBytes(of: families))
    return HTTPResponse(
      status: 200, headers: [HTTPField("content-type", format.contentType)],
      body: Exposition.page(families + shown.states, applications: shown.families, format: format, in: room))
  }

  /// Prometheus' HTTP service discovery: all nodes of the mesh, also those that do not answer, so that an alert can say it.
  ///
  /// Dual-stack nodes are named in the family of the address that Prometheus asked at.
  private func targets(askedAt authority: String) -> HTTPResponse {
    let scraper = NodeHosts((try? SocketAddress(parsing: authority))?.ip?.description ?? node.node.address)
    let groups = node.cluster.view.members.filter { $0.state != .left }.sorted { $0.name < $1.name }.map { member in
      ScrapeTargets(
        targets: [AddressForm.hostPort(member.hosts.reached(from: scraper) ?? member.address.host, node.file.ports.metrics)],
        labels: ["app": "mesh-node", "cluster": node.file.cluster.string, "node": member.name.string])
    }
    do { return try AdminRoutes.json(groups) } catch { return HTTPResponse(status: 500, text: "\(error)\n") }
  }
}

/// A group of `http_sd_config`.
private struct ScrapeTargets: Encodable {
  var targets: [String]
  var labels: [String: String]
}
