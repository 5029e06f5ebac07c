import AdminProtocol
import Cluster
import FeatureSupport
import HTTPCodec
import HTTPServer
import MeshActors
import Networking
import Primitives
import Sites
import Telemetry

/// Answers the admin and registration sockets: finds the handler of a request, checks the permission, and writes the audit log.
public struct AdminServer: Sendable {
  /// Bounds of a request or response that names one node or token.
  private static let auditedJSON = JSONValue.Limits(bytes: 64 * 1024, depth: 4, values: 256)

  private let cluster: ClusterRuntime
  private let catchingUp: StartupCatchUp
  private let auditLog: (any AuditSink)?
  let handlers: [AdminHandler<Void>]

  package init(node: NodeServices, features: [any NodeFeature]) {
    cluster = node.cluster
    catchingUp = node.catchingUp
    auditLog = node.audit
    handlers = AdminHandler.all.map { AdminHandler<Void>($0, on: node) } + features.flatMap(\.handlers)
  }

  /// - Parameter permissions: the rights of the client.
  public func answer(_ request: HTTPRequest, _ exchange: HTTPExchange, permissions: Set<AdminPermission>) async {
    // Grants, refusals and changes need the client's name. What an administrator only reads does not.
    if request.method != "GET" || !permissions.contains(.administer), let peer = exchange.peer {
      await AuditedClient(peer).lookUpNames()
    }
    do {
      let handler = try handler(for: request, from: exchange.peer, permissions)
      let call = AdminCall(node: (), request: request, exchange: exchange, permissions: permissions)
      let asker = Asker(uid: exchange.peer?.user, process: exchange.peer?.process) { call.client?.person }
      if let act = handler.controlNodeAct {
        try Asker.$current.withValue(asker) { try WorkerNodeRefusal.check(act, in: cluster) }
      }
      let warning = handler.showsConfiguration ? await warningOfAge(call.query) : nil
      let answered = try await Asker.$current.withValue(asker) { try await run(handler, call) }
      guard var response = answered else { return }
      if let warning { response.headers.append(HTTPField("warning", "299 - \"\(warning)\"")) }
      exchange.respond(response)
      await handler.followUp?(())
    } catch {
      exchange.respond(AdminFailure(error).response)
    }
  }

  private func handler(for request: HTTPRequest, from peer: PeerCredentials?, _ permissions: Set<AdminPermission>) throws
    -> AdminHandler<Void>
  {
    guard let handler = handlers.first(where: { $0.path == request.path && $0.method == request.method }) else {
      throw AdminFailure(code: .notFound, message: "the admin socket has no \(request.method) \(request.path)")
    }
    guard permissions.contains(handler.permission) else {
      if let peer { cluster.denied(handler.permission.denial(of: "ask for \(handler.method) \(handler.path)", to: peer)) }
      throw AdminFailure(code: .forbidden, message: handler.permission.refusal(of: peer))
    }
    return handler
  }

  /// Waits until this node shows at least the revision that it showed before its start. Returns a warning if it cannot know that.
  private func warningOfAge(_ query: QueryParameters) async -> String? {
    guard query["consistent"] != "true", await !catchingUp.isDone(), catchingUp.hasEarlierData else { return nil }
    return "\(cluster.local.name) has heard from no leader since it was started: this is what it remembers, "
      + "and may lack the last changes that it showed before; see: mesh-node status"
  }

  private func run(_ handler: AdminHandler<Void>, _ call: AdminCall<Void>) async throws -> HTTPResponse? {
    guard let action = handler.auditedAction else { return try await handler.run(call) }
    do {
      let response: HTTPResponse? = try await handler.run(call)
      if let response { audit(action, call, response) }
      return response
    } catch {
      if AdminFailure(error).code == .timeout { audit(action, call, nil) }
      throw error
    }
  }

  /// - Parameter response: nil after a timeout. The action is still audited, since it may be in the log and take effect later.
  private func audit(_ action: String, _ call: AdminCall<Void>, _ response: HTTPResponse?) {
    guard let auditLog else { return }
    let asked = try? JSONValue(parsing: call.request.body, limits: Self.auditedJSON)
    let answer = try? JSONValue(parsing: response?.body ?? [], limits: Self.auditedJSON)
    let site: String? = asked?["token"]?.string.flatMap { try? SiteToken(parsing: $0).host.string }
    let client = call.client
    auditLog.note("membership") { line in
      line.add("action", action)
      line.add("name", asked?["name"]?.string ?? asked?["node"]?.string ?? answer?["id"]?.string ?? site ?? "")
      if response == nil { line.add("outcome", "unconfirmed") }
      line.add("role", asked?["role"]?.string ?? "")
      client?.add(to: &line)
    }
  }
}
