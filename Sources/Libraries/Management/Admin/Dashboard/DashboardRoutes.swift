import AdminProtocol
import Cluster
import FeatureSupport
import HTTPCodec
import ReleaseControl

/// Hands each request of the dashboard's page, `api/NAME`, to the panel that answers it.
struct DashboardRoutes {
  let node: NodeServices
  let viewer: DashboardViewer
  /// Throws for a viewer who may only read.
  private var writer: AuditedClient {
    get throws {
      guard viewer.isReadOnly else { return viewer.client }
      throw node.cluster.refuse(
        AdminPermission.administer.denial(of: "make changes on the dashboard", to: viewer.client.credentials))
    }
  }
  private var changes: ChangesPanel { get throws { node.changesPanel(for: try writer) } }
  private var releases: Releases { get throws { node.releases(for: try writer) } }
  private var configuration: ConfigurationPanel { node.configurationPanel }

  func respond(to request: HTTPRequest) async throws -> HTTPResponse {
    let query = QueryParameters(request.query)
    return switch (request.method, request.path.dropFirst("/api/".count)) {
    case ("GET", "now"): try HTTPResponse(json: await node.mapPanel.now(isReadOnly: viewer.isReadOnly))
    case ("GET", "shape"): await node.mapPanel.shape()
    case ("GET", "numbers"): await node.mapPanel.numbers()
    case ("GET", "recent"): try HTTPResponse(json: await node.recentPanel.recent())
    case ("GET", "service"): try HTTPResponse(json: await node.servicePanel.service(named: query["name"] ?? ""))
    case ("GET", "gateways"): try HTTPResponse(json: await node.gatewaysPanel.gateways())
    case ("GET", "nodes"): try HTTPResponse(json: await node.nodesPanel.hosts())
    case ("GET", "request"): try HTTPResponse(json: await node.requestsPanel.request(id: query["id"] ?? ""))
    case ("GET", "config"): try HTTPResponse(json: await configuration.configuration())
    case ("GET", "object"): try HTTPResponse(json: await configuration.object(query["id"] ?? ""))
    case ("GET", "change"): try HTTPResponse(json: await configuration.change(of: UInt64(query["revision"] ?? "") ?? 0))
    case ("POST", "weights"): try HTTPResponse(json: await changes.shift(request.decodedJSON()))
    case ("POST", "rollback"): try HTTPResponse(json: await changes.goBack(request.decodedJSON()))
    case ("POST", "promote"): try HTTPResponse(json: await releases.end(request.decodedJSON(), isPromoted: true))
    case ("POST", "abort"): try HTTPResponse(json: await releases.end(request.decodedJSON(), isPromoted: false))
    case ("POST", "explain"): try HTTPResponse(json: await node.explainPanel.explain(request.decodedJSON()))
    default: throw AdminFailure(code: .notFound, message: "the page asks for something that this version does not know")
    }
  }
}
