import AdminProtocol
import HTTPCodec
import HTTPServer
import Networking

/// One request to the admin socket, as its handler gets it.
struct AdminCall: Sendable {
  let node: NodeServices
  let request: HTTPRequest
  let exchange: HTTPExchange
  let permissions: Set<AdminPermission>

  var query: QueryParameters { QueryParameters(request.query) }
  var client: AuditedClient? { exchange.peer.map(AuditedClient.init) }

  /// The client's credentials, if its rights are limited to its grants.
  var grantee: PeerCredentials? {
    guard !permissions.contains(.administer), let peer = exchange.peer, !LocalUsers.ownsNode(peer.user) else { return nil }
    return peer
  }
}

/// A route and its handler. The initialisers ensure that the handler matches the route's types.
struct AdminHandler: Sendable {
  let method: String
  let path: String
  let permission: AdminPermission
  /// Returns nil after it has opened a stream.
  let run: @Sendable (AdminCall) async throws -> HTTPResponse?
  private(set) var auditedAction: String?
  private(set) var showsConfiguration = false
  private(set) var followUp: (@Sendable (NodeServices) async -> Void)?

  private init<Request, Response>(
    of route: AdminRoute<Request, Response>, run: @escaping @Sendable (AdminCall) async throws -> HTTPResponse?
  ) {
    method = route.method
    path = route.path
    permission = route.permission
    self.run = run
  }

  init<Response: Encodable & Sendable>(
    _ route: AdminRoute<NoBody, Response>, _ answer: @escaping @Sendable (AdminCall) async throws -> Response
  ) {
    self.init(of: route) { try HTTPResponse(json: await answer($0)) }
  }

  init<Request: Decodable & Sendable, Response: Encodable & Sendable>(
    _ route: AdminRoute<Request, Response>, _ answer: @escaping @Sendable (AdminCall, Request) async throws -> Response
  ) {
    self.init(of: route) { try HTTPResponse(json: await answer($0, $0.request.decodedJSON())) }
  }

  init(raw route: AdminRoute<NoBody, RawBody>, _ answer: @escaping @Sendable (AdminCall) async throws -> HTTPResponse) {
    self.init(of: route) { try await answer($0) }
  }

  init<Request, Line>(
    streaming route: AdminRoute<Request, JSONLines<Line>>, _ open: @escaping @Sendable (AdminCall) async throws -> Void
  ) {
    self.init(of: route) { call in
      try await open(call)
      return nil
    }
  }

  /// For a change of the membership or its keys: after a success or a timeout, the audit log gets a line with this action.
  func audited(as action: String) -> AdminHandler {
    var handler = self
    handler.auditedAction = action
    return handler
  }

  /// Runs an action once the response is being sent. It is for actions that close the admin socket.
  func followed(by action: @escaping @Sendable (NodeServices) async -> Void) -> AdminHandler {
    var handler = self
    handler.followUp = action
    return handler
  }

  /// For a response that shows the configuration: after a start, it waits until the node has caught up with the leader.
  func afterCatchUp() -> AdminHandler {
    var handler = self
    handler.showsConfiguration = true
    return handler
  }
}
