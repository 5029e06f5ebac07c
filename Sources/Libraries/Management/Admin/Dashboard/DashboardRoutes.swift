import AdminProtocol
import FeatureSupport
import HTTPCodec

/// Hands each request of the dashboard's page, `api/NAME`, to the panel that answers it.
struct DashboardRoutes {
  let node: NodeServices
  let viewer: DashboardViewer
  private var changes: ChangesPanel {
    get throws {
      guard viewer.isReadOnly else { return ChangesPanel(node: node, client: viewer.client) }
      throw node.refuse(AdminPermission.administer.denial(of: "make changes on the dashboard", to: viewer.client.credentials))
    }
  }
  private var releases: Releases { get throws { Releases(node: node, client: try changes.client) } }
  private var configuration: ConfigurationPanel { ConfigurationPanel(node: node) }

  func respond(to request: HTTPRequest) async throws -> HTTPResponse {
    let query = QueryParameters(request.query)
    return switch (request.method, request.path.dropFirst("/api/".count)) {
    case ("GET", "now"): try HTTPResponse(json: await MapPanel(node: node).now(isReadOnly: viewer.isReadOnly))
    case ("GET", "shape"): await MapPanel(node: node).shape()
    case ("GET", "numbers"): await MapPanel(node: node).numbers()
    case ("GET", "recent"): try HTTPResponse(json: await RecentPanel(node: node).recent())
    case ("GET", "service"): try HTTPResponse(json: await ServicePanel(node: node).service(named: query["name"] ?? ""))
    case ("GET", "gateways"): try HTTPResponse(json: await GatewaysPanel(node: node).gateways())
    case ("GET", "nodes"): try HTTPResponse(json: await NodesPanel(node: node).hosts())
    case ("GET", "request"): try HTTPResponse(json: await RequestsPanel(node: node).request(id: query["id"] ?? ""))
    case ("GET", "config"): try HTTPResponse(json: await configuration.configuration())
    case ("GET", "object"): try HTTPResponse(json: await configuration.object(query["id"] ?? ""))
    case ("GET", "change"): try HTTPResponse(json: await configuration.change(of: UInt64(query["revision"] ?? "") ?? 0))
    case ("POST", "weights"): try HTTPResponse(json: await changes.shift(request.decodedJSON()))
    case ("POST", "rollback"): try HTTPResponse(json: await changes.goBack(request.decodedJSON()))
    case ("POST", "promote"): try HTTPResponse(json: await releases.end(request.decodedJSON(), isPromoted: true))
    case ("POST", "abort"): try HTTPResponse(json: await releases.end(request.decodedJSON(), isPromoted: false))
    case ("POST", "explain"): try HTTPResponse(json: await ExplainPanel(node: node).explain(request.decodedJSON()))
    default: throw AdminFailure(code: .notFound, message: "the page asks for something that this version does not know")
    }
  }
}
