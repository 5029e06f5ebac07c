import AdminProtocol
import HTTPCodec
import HTTPServer
import Networking

/// One request to the admin socket, as its handler gets it.
package struct AdminCall<Node: Sendable>: Sendable {
  /// The part of the node that the handler works with.
  package let node: Node
  package let request: HTTPRequest
  package let exchange: HTTPExchange
  package let permissions: Set<AdminPermission>

  package var query: QueryParameters { QueryParameters(request.query) }
  package var client: AuditedClient? { exchange.peer.map(AuditedClient.init) }

  package init(node: Node, request: HTTPRequest, exchange: HTTPExchange, permissions: Set<AdminPermission>) {
    self.node = node
    self.request = request
    self.exchange = exchange
    self.permissions = permissions
  }
}

/// A route and its handler. The initialisers ensure that the handler matches the route's types.
///
/// `Node` is the part of the node that the handler gets. It is `Void` once the handler is bound to that part.
package struct AdminHandler<Node: Sendable>: Sendable {
  package let method: String
  package let path: String
  package let permission: AdminPermission
  /// Returns nil after it has opened a stream.
  package let run: @Sendable (AdminCall<Node>) async throws -> HTTPResponse?
  package private(set) var auditedAction: String?
  /// Completes "may not …" in the refusal of a worker node; nil if a worker node answers too.
  package private(set) var controlNodeAct: String?
  package private(set) var showsConfiguration = false
  package private(set) var followUp: (@Sendable (Node) async -> Void)?

  private init<Request, Response>(
    of route: AdminRoute<Request, Response>, run: @escaping @Sendable (AdminCall<Node>) async throws -> HTTPResponse?
  ) {
    method = route.method
    path = route.path
    permission = route.permission
    self.run = run
  }

  package init<Response: Encodable & Sendable>(
    _ route: AdminRoute<NoBody, Response>, _ answer: @escaping @Sendable (AdminCall<Node>) async throws -> Response
  ) {
    self.init(of: route) { try HTTPResponse(json: await answer($0)) }
  }

  package init<Request: Decodable & Sendable, Response: Encodable & Sendable>(
    _ route: AdminRoute<Request, Response>, _ answer: @escaping @Sendable (AdminCall<Node>, Request) async throws -> Response
  ) {
    self.init(of: route) { try HTTPResponse(json: await answer($0, $0.request.decodedJSON())) }
  }

  package init(
    raw route: AdminRoute<NoBody, RawBody>, _ answer: @escaping @Sendable (AdminCall<Node>) async throws -> HTTPResponse
  ) {
    self.init(of: route) { try await answer($0) }
  }

  package init<Request, Line>(
    streaming route: AdminRoute<Request, JSONLines<Line>>, _ open: @escaping @Sendable (AdminCall<Node>) async throws -> Void
  ) {
    self.init(of: route) { call in
      try await open(call)
      return nil
    }
  }

  /// For a change of the membership or its keys: after a success or a timeout, the audit log gets a line with this action.
  package func audited(as action: String) -> AdminHandler {
    var handler = self
    handler.auditedAction = action
    return handler
  }

  /// For a command that control nodes would refuse to a worker node. The worker node refuses it itself, even if it reaches none.
  ///
  /// - Parameter act: completes "may not …".
  package func onlyControlNodes(may act: String) -> AdminHandler {
    var handler = self
    handler.controlNodeAct = act
    return handler
  }

  /// Runs an action once the response is being sent. It is for actions that close the admin socket.
  package func followed(by action: @escaping @Sendable (Node) async -> Void) -> AdminHandler {
    var handler = self
    handler.followUp = action
    return handler
  }

  /// For a response that shows the configuration: after a start, it waits until the node has caught up with the leader.
  package func afterCatchUp() -> AdminHandler {
    var handler = self
    handler.showsConfiguration = true
    return handler
  }
}

extension AdminHandler where Node == Void {
  /// Binds a handler to its part of the node, so that one list can hold the handlers of all features.
  package init<Part>(_ handler: AdminHandler<Part>, on part: Part) {
    method = handler.method
    path = handler.path
    permission = handler.permission
    run = {
      try await handler.run(AdminCall(node: part, request: $0.request, exchange: $0.exchange, permissions: $0.permissions))
    }
    auditedAction = handler.auditedAction
    controlNodeAct = handler.controlNodeAct
    showsConfiguration = handler.showsConfiguration
    if let action = handler.followUp { followUp = { _ in await action(part) } }
  }
}
