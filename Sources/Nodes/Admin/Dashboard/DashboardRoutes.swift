import FoundationEssentials
import HTTPCodec

/// What the dashboard's page asks of its node: `api/NAME` is one function, in the extension of its subject.
struct DashboardRoutes {
  let node: NodeRuntime
  /// Who asks; changes are theirs.
  var viewer: DashboardViewer?

  /// The one way into the configuration, in the name of whoever looks at the page.
  var admin: AdminRoutes { AdminRoutes(node: node, viewer: viewer) }

  func respond(to request: HTTPRequest) async throws -> HTTPResponse {
    let query = QueryParameters(request.query)
    return switch (request.method, request.path.dropFirst("/api/".count)) {
    case ("GET", "now"): try AdminRoutes.json(await now())
    case ("GET", "shape"): await shape()
    case ("GET", "numbers"): await numbers()
    case ("GET", "recent"): try AdminRoutes.json(await recent())
    case ("GET", "service"): try AdminRoutes.json(await service(named: query["name"] ?? ""))
    case ("GET", "nodes"): try AdminRoutes.json(await hosts())
    case ("GET", "request"): try AdminRoutes.json(await self.request(id: query["id"] ?? ""))
    case ("GET", "config"): try AdminRoutes.json(await configuration())
    case ("GET", "object"): try AdminRoutes.json(await object(query["id"] ?? ""))
    case ("GET", "change"): try AdminRoutes.json(await change(of: UInt64(query["revision"] ?? "") ?? 0))
    case ("POST", "weights"): try AdminRoutes.json(await shift(AdminRoutes.decode(request)))
    case ("POST", "rollback"): try AdminRoutes.json(await goBack(AdminRoutes.decode(request)))
    case ("POST", "explain"): try AdminRoutes.json(await explain(AdminRoutes.decode(request)))
    default: throw AdminFailure(code: .notFound, message: "the page asks for something that this version does not know")
    }
  }
}
