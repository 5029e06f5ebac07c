import AdminProtocol
import Dashboard
import FeatureSupport
import HTTPCodec
import Networking
import Primitives

/// The dashboard's HTTP server. Static files are public, while data requires a session.
public struct DashboardServer: Sendable {
  let settings: NodeSettings
  let dashboard: Dashboard
  let dashboardRoutes: @Sendable (DashboardViewer) -> DashboardRoutes

  public func answer(_ request: HTTPRequest) async -> HTTPResponse {
    var response = await unguarded(request)
    response.headers += Self.guards
    return response
  }

  /// Handles a request that has passed a gateway's login and policies. The user gets read-only access.
  public func answerBehindLogin(_ request: HTTPRequest) async -> HTTPResponse {
    var response: HTTPResponse
    if !Self.isOfThisPage(request, schemes: ["http", "https"]) {
      response = HTTPResponse(status: 403, text: "other pages may not ask the dashboard\n")
    } else if !request.path.hasPrefix("/api/") {
      response = Self.file(request)
    } else if request.method != "GET", request.path != "/api/explain" {
      response = HTTPResponse(status: 403, text: "{\"message\":\"this page is read-only\"}\n", type: "application/json")
    } else {
      let nobody = AuditedClient(PeerCredentials(process: 0, user: .max, group: .max), login: nil)
      let routes = dashboardRoutes(DashboardViewer(client: nobody, isReadOnly: true))
      do { response = try await routes.respond(to: request) } catch { response = AdminFailure(error).response }
      response.headers.append(HTTPField("cache-control", "no-store"))
    }
    response.headers += Self.guards
    return response
  }

  /// Creates a dashboard login URL. Changes made in that session are attributed to `client`.
  func access(for client: AuditedClient?, isReadOnly: Bool) throws -> DashboardAccess {
    guard let client else { throw AdminFailure.invalid("the page is opened through the admin socket only") }
    guard case .ip(let address, let port)? = dashboard.address else {
      throw AdminFailure(
        code: .unavailable, message: "node \(settings.name) could not open a port for the page; its log says why")
    }
    let code = dashboard.code(for: DashboardViewer(client: client, isReadOnly: isReadOnly))
    return DashboardAccess(
      url: "http://\(SocketAddress.ip(address, port: port))/#code=\(code)", address: "\(address)", port: port,
      validSeconds: Int(DashboardLimits.codeLifetime.inSeconds))
  }

  private func unguarded(_ request: HTTPRequest) async -> HTTPResponse {
    guard Self.isOfThisHost(request.authority) else {
      let place = dashboard.address.map { "http://\($0)/" } ?? "its own address"
      return HTTPResponse(
        status: 421,
        text: "the dashboard answers at \(place) only; from another machine use ssh -L (docs/tasks/dashboard.md)\n")
    }
    guard Self.isOfThisPage(request) else {
      return HTTPResponse(status: 403, text: "other pages may not ask the dashboard\n")
    }
    guard request.path.hasPrefix("/api/") else { return Self.file(request) }
    var response = await data(request)
    response.headers.append(HTTPField("cache-control", "no-store"))
    return response
  }

  // MARK: Guards

  private static let guards = [
    HTTPField(
      "content-security-policy",
      """
      default-src 'none'; script-src 'self'; style-src 'self'; connect-src 'self'; img-src 'self'; base-uri 'none'; \
      form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'; trusted-types 'none'
      """),
    HTTPField("x-content-type-options", "nosniff"), HTTPField("referrer-policy", "no-referrer"),
    HTTPField("cross-origin-opener-policy", "same-origin"), HTTPField("cross-origin-resource-policy", "same-origin"),
  ]

  /// Rejects other names that resolve to this host, against DNS rebinding. Any port is accepted, for `ssh -L`.
  static func isOfThisHost(_ authority: String) -> Bool {
    let hasPort = authority.last != "]" && authority.contains(":")
    let host = hasPort ? authority[..<(authority.lastIndex(of: ":") ?? authority.endIndex)] : authority[...]
    return host == "localhost" || IPAddress(host.filter { $0 != "[" && $0 != "]" })?.isLoopback == true
  }

  /// Whether the request is same-origin, according to the headers that browsers add.
  private static func isOfThisPage(_ request: HTTPRequest, schemes: [String] = ["http"]) -> Bool {
    if let origin = request.header("origin"), !schemes.contains(where: { origin == "\($0)://\(request.authority)" }) {
      return false
    }
    guard let site = request.header("sec-fetch-site"), request.path.hasPrefix("/api/") else { return true }
    return site == "same-origin"
  }

  // MARK: Files

  private static let files = Dictionary(
    uniqueKeysWithValues: DashboardPage.files.map { file in
      (file.name, (file: file, tag: "\"\(hexString(SHA256.hash(file.bytes).prefix(8)))\""))
    })

  private static func file(_ request: HTTPRequest) -> HTTPResponse {
    guard request.method == "GET" || request.method == "HEAD" else { return HTTPResponse(status: 405, text: "use GET\n") }
    let name = request.path == "/" ? "index.html" : String(request.path.dropFirst())
    guard let (file, tag) = files[name] else { return HTTPResponse(status: 404, text: "the page is at /\n") }
    let headers = [HTTPField("etag", tag), HTTPField("cache-control", "no-cache")]
    if request.header("if-none-match") == tag { return HTTPResponse(status: 304, headers: headers) }
    return HTTPResponse(status: 200, headers: [HTTPField("content-type", file.type)] + headers, body: file.bytes)
  }

  // MARK: Sessions

  /// Each node needs its own cookie name, because browsers share cookies among all ports of a host.
  private var cookieName: String {
    "mesh-\(settings.cluster)-\(dashboard.isShared ? "demo" : settings.name.string)"
  }

  private func data(_ request: HTTPRequest) async -> HTTPResponse {
    do {
      if request.method == "POST", request.path == "/api/session" { return try openSession(request) }
      guard let viewer = viewer(of: request) else {
        return HTTPResponse(status: 401, text: "{\"command\":\"mesh-node dashboard\"}\n", type: "application/json")
      }
      return try await dashboardRoutes(viewer).respond(to: request)
    } catch { return AdminFailure(error).response }
  }

  private func openSession(_ request: HTTPRequest) throws -> HTTPResponse {
    let code: String = try request.decodedJSON()
    guard let session = dashboard.open(code) else {
      return HTTPResponse(status: 401, text: "{\"command\":\"mesh-node dashboard\"}\n", type: "application/json")
    }
    var response = try HTTPResponse(json: ["key": session.key])
    response.headers.append(
      HTTPField("set-cookie", "\(cookieName)=\(session.cookie); Path=/api; HttpOnly; SameSite=Strict"))
    return response
  }

  private func viewer(of request: HTTPRequest) -> DashboardViewer? {
    let cookies = request.headers.filter { $0.name == "cookie" }.flatMap { $0.value.split(separator: ";") }
    let own = cookies.lazy.map { $0.drop { $0 == " " } }.first { $0.hasPrefix("\(cookieName)=") }
    guard let own, let key = request.header("x-mesh-session") else { return nil }
    return dashboard.viewer(cookie: String(own.dropFirst(cookieName.count + 1)), key: key)
  }
}
