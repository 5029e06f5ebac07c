import Admin
import Cluster
import FeatureSupport
import HTTPCodec
import HTTPServer
import Membership
import Networking
import NodeSetup
import Primitives
import Proxy
import Telemetry

/// The pages of the metrics port: `/metrics`, its other name `/stats/prometheus`, and `/targets`.
struct MetricsPage {
  let parts: NodeParts
  let cluster: ClusterRuntime
  let proxy: ProxyRuntime
  let families: @Sendable () async -> [MetricFamily]
  let applications: @Sendable () async -> ApplicationMetricsReader.Answer

  func answer(_ request: HTTPRequest, _ exchange: HTTPExchange) async {
    guard let client = exchange.address, mayRead(client) else {
      let address = exchange.address?.description ?? "your address"
      return exchange.respond(
        HTTPResponse(status: 403, text: "add \(address) to \"scrapers\" in this node's cluster file, and reload the node\n"))
    }
    guard ["/metrics", "/stats/prometheus", "/targets"].contains(request.path) else {
      return exchange.respond(
        HTTPResponse(status: 404, text: "metrics are at /metrics, and the nodes that have some at /targets\n"))
    }
    guard request.method == "GET" || request.method == "HEAD" else {
      return exchange.respond(HTTPResponse(status: 405, text: "use GET\n"))
    }
    if request.path == "/targets" { return exchange.respond(targets(askedAt: request.header("host") ?? "")) }
    let format = ExpositionFormat(accept: (request.header("accept") ?? "").utf8)
    // Only the protobuf format can carry native histogram buckets.
    if format == .protobuf { await proxy.countNativeBuckets() }
    // Skip applications when a node is scraping, or nodes that take each other for applications would loop for ever.
    let (families, applications) = await read(
      withApplications: request.header("user-agent") != ApplicationMetricsReader.userAgent)
    let isCompressed = format.isCompressed(for: (request.header("accept-encoding") ?? "").utf8)
    let fields = [HTTPField("content-type", format.contentType)] + (isCompressed ? [HTTPField("content-encoding", "gzip")] : [])
    guard format != .protobuf, Exposition.textBytes(of: families) > MetricsLimits.wholePageBytesMax else {
      let page = Exposition.page(families, applications: applications, format: format, isCompressed: isCompressed)
      return exchange.respond(HTTPResponse(status: 200, headers: fields, body: page))
    }
    var parts = ExpositionParts(families, applications: applications, format: format, isCompressed: isCompressed)
    await exchange.respond(inChunksWith: fields) { parts.next(bytesMin: MetricsLimits.pagePartBytes) }
  }

  /// The pages show the applications' own metrics, who calls whom and the nodes' addresses, whatever the policies say.
  private func mayRead(_ client: IPAddress) -> Bool {
    client.isLoopback || parts.node.ipAddresses.contains(client) || parts.file.scrapers.contains { $0.contains(client.bytes) }
      || nodes.contains { $0.hosts?.all.contains(client.description) == true }
  }

  private var nodes: [ExpectedNode] {
    ExpectedNode.all(in: cluster.view, listed: Dictionary(parts.file.nodes.map { ($0.name, $0.hosts) }) { first, _ in first })
  }

  /// The beginning of the metrics output, for `diagnose`.
  func beginning() async -> [UInt8] {
    let (families, applications) = await read(withApplications: true)
    var parts = ExpositionParts(families, applications: applications, format: .prometheus)
    return parts.next(bytesMin: MetricsLimits.wholePageBytesMax) ?? []
  }

  private func read(withApplications: Bool) async -> (own: [MetricFamily], applications: [ApplicationFamily]) {
    async let applications = withApplications ? self.applications() : ApplicationMetricsReader.Answer()
    let families = await self.families()
    let shown = await applications
    return (families + shown.states, shown.families)
  }

  /// Serves Prometheus HTTP service discovery. It lists dead and stopped nodes too, so that alerts can fire for them.
  ///
  /// Dual-stack nodes are named in the family of the address that Prometheus asked at.
  private func targets(askedAt authority: String) -> HTTPResponse {
    let scraper = NodeHosts((try? SocketAddress(parsing: authority))?.ip?.description ?? parts.node.address)
    let groups = nodes.compactMap { expected in
      expected.hosts.map { hosts in
        ScrapeTargets(
          targets: [AddressForm.hostPort(hosts.reached(from: scraper) ?? hosts.first, parts.file.ports.metrics)],
          labels: ["app": "mesh-node", "cluster": parts.file.cluster.string, "node": expected.name.string])
      }
    }
    do { return try HTTPResponse(json: groups) } catch { return HTTPResponse(status: 500, text: "\(error)\n") }
  }
}

/// A group of `http_sd_config`.
private struct ScrapeTargets: Encodable {
  var targets: [String]
  var labels: [String: String]
}
