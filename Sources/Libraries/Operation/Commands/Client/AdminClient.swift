import AdminProtocol
import FoundationEssentials
import Glibc
import HTTPCodec
import NodeSetup
import Primitives

/// Talks HTTP/1.1 to a node's admin socket: one request a connection, blocking.
public struct AdminClient: Sendable {
  private let own: AdminSocket
  /// The admin sockets of all nodes in the cluster file. Only those of this host exist.
  private var all: [AdminSocket] = []
  /// Picks another local node if this one does not respond; nil if falling back is not allowed.
  private var fallback: NodeFallback?

  private var socket: AdminSocket { fallback?.socket ?? own }
  var node: String { socket.node }
  var socketPath: String { socket.path }
  var isListening: Bool { socket.isListening }
  var isForbidden: Bool { socket.isForbidden }
  var owner: uid_t? { socket.owner }
  /// Explains why the command fell back to another node; nil if it did not.
  var fallbackNote: String? { fallback?.note }

  /// A client of the node that the arguments name. Where they name none, a command about the cluster may ask any node of this host.
  init(_ arguments: Arguments) throws {
    let file = try ClusterFile.load(arguments)
    self.init(of: try file.chosenNode(arguments), in: file)
    if arguments.scope == .cluster, arguments.namedNode == nil { fallback = arguments.fallback }
  }

  public init(of node: ClusterFile.Node, in file: ClusterFile) {
    own = AdminSocket(of: node, in: file)
    all = file.nodes.map { AdminSocket(of: $0, in: file) }
  }

  init(node: String, socketPath: String) { own = AdminSocket(node: node, path: socketPath) }

  /// - Parameter query: `name=value&…`, escaped.
  func call<Response: Decodable>(
    _ route: AdminRoute<NoBody, Response>, query: String = "", timeout: Duration = .seconds(10)
  ) throws -> Response {
    try decode(exchange(route, query: query, body: [], timeout: timeout))
  }

  public func call<Request: Encodable, Response: Decodable>(
    _ route: AdminRoute<Request, Response>, _ body: Request, timeout: Duration = .seconds(10)
  ) throws -> Response {
    // Send no body, so that the node refuses and audits the action itself instead of rejecting the body's size.
    let bytes = route.permission == .administer && isForbidden ? [] : Array(try JSONEncoder().encode(body))
    return try decode(exchange(route, query: "", body: bytes, timeout: timeout))
  }

  func bytes(_ route: AdminRoute<NoBody, RawBody>, query: String = "", timeout: Duration = .seconds(60)) throws -> [UInt8] {
    let answer = try exchange(route, query: query, body: [], timeout: timeout)
    if answer.status / 100 == 2 { return answer.body }
    if let failure = try? JSONDecoder().decode(AdminFailure.self, from: Data(answer.body)) { throw failure }
    throw CommandFailure("node \(node) answered with status \(answer.status)")
  }

  /// Configuration objects, of which there may be very many.
  func objects(_ query: String, timeout: Duration = .seconds(60)) throws -> [StoredObjectInfo] {
    let answer = try bytes(AdminAPI.objects, query: query, timeout: timeout)
    do { return try StoredObjectInfo.list(parsing: answer) } catch {
      throw CommandFailure("node \(node) answered something this version does not understand: \(error)")
    }
  }

  /// Passes each streamed line to `handle` until it returns false. If the node fails, the stream resumes on another.
  ///
  /// - Parameters:
  ///   - what: the stream's name in an error.
  ///   - opened: called before the first line of each node.
  func follow<Line>(
    _ what: String, _ route: AdminRoute<NoBody, JSONLines<Line>>, query: String, opened: () throws -> Void,
    handle: (Line) throws -> Bool
  ) throws {
    fallBackIfSilent()
    while true {
      let stream = AdminStream<Line>(try send(route.method, route.target(query), body: [], timeout: .seconds(5)))
      try opened()
      while true {
        let lines = try stream.next(within: .seconds(2))
        for line in lines { guard try handle(line) else { return } }
        Terminal.endIfUnread()
        guard lines.isEmpty else { continue }
        if fallBackIfSilent() { break }
        if stream.hasEnded { throw CommandFailure("node \(node) ended the \(what); is it shutting down?") }
      }
    }
  }

  func open<Request: Encodable, Line>(_ route: AdminRoute<Request, JSONLines<Line>>, _ body: Request) throws -> AdminStream<
    Line
  > {
    AdminStream(try send(route.method, route.path, body: Array(JSONEncoder().encode(body)), timeout: .seconds(5)))
  }

  /// The client of another node of the cluster file, if that runs on this host.
  func localClient(of name: String) -> AdminClient? {
    all.first { $0.node == name && $0.isListening }.map(AdminClient.init(own:))
  }

  init(own: AdminSocket) { self.own = own }

  /// Checks that the node responds first. A frozen node would run a queued request long after the user has given up.
  func awaitAnswer() throws(CommandFailure) {
    guard isListening, !socket.answers(within: .seconds(3)) else { return }
    Terminal.errorLine("waiting for node \(node), which does not answer …")
    // `isListening` is asked again after the wait, since a node that has ended meanwhile is not frozen.
    guard isListening, !socket.answers(within: .seconds(60)), isListening else { return }
    throw CommandFailure(
      "node \(node) does not answer, and may be frozen; nothing was sent. To end it: mesh-node stop --node \(node)")
  }

  /// Fails as a request would when no process has the socket.
  func requireListening() throws(CommandFailure) {
    do { _ = try socket.connected(timeout: .seconds(1)) } catch { throw advised(error) }
  }

  private func decode<Answer: Decodable>(_ answer: HTTPResponse) throws -> Answer {
    let data = Data(answer.body)
    if answer.status / 100 == 2 {
      do { return try JSONDecoder().decode(Answer.self, from: data) } catch {
        throw CommandFailure("node \(node) answered something this version does not understand: \(error)")
      }
    }
    if let failure = try? JSONDecoder().decode(AdminFailure.self, from: data) { throw failure }
    throw CommandFailure(
      "node \(node) answered with status \(answer.status): \(String(decoding: answer.body.prefix(300), as: UTF8.self))")
  }

  private func exchange<Request, Response>(
    _ route: AdminRoute<Request, Response>, query: String, body: [UInt8], timeout: Duration
  ) throws -> HTTPResponse {
    fallBackIfSilent()
    do { return try exchange(route.method, route.target(query), body: body, timeout: timeout) } catch {
      // A change may have been made although its answer was lost, so it is never sent twice.
      guard route.permission == .read, fallBackIfSilent() else { throw error }
      return try exchange(route.method, route.target(query), body: body, timeout: timeout)
    }
  }

  @discardableResult private func fallBackIfSilent() -> Bool { fallback?.replaceIfSilent(socket, among: all) ?? false }

  /// Sends a raw request by path, for Envoy's admin socket. Requests to a node use `call` instead.
  func exchange(_ method: String, _ path: String, body: [UInt8], timeout: Duration) throws -> HTTPResponse {
    let connection = try send(method, path, body: body, timeout: timeout)
    do {
      let response = try connection.readResponse(bodyBytesMax: CommandLineLimits.answerBytesMax)
      Self.printWarnings(of: response)
      return response
    } catch {
      switch error {
      case .system(errno: EAGAIN):
        throw advised(CommandFailure("node \(node) did not answer within \(Int(timeout.inSeconds)) s"))
      case .closed:
        throw CommandFailure("node \(node) closed the admin connection without an answer; is it shutting down?")
      case .invalid(let problem) where problem.reason == .bodyTooLarge:
        throw CommandFailure("the answer of node \(node) is too large")
      case .system, .invalid: throw CommandFailure("reading from node \(node): \(error)")
      }
    }
  }

  /// Prints the response's `Warning` headers, as kubectl does (RFC 7234 5.5, code 299).
  private static func printWarnings(of response: HTTPResponse) {
    for field in response.headers where field.name == "warning" && field.value.hasPrefix("299 ") {
      guard let text = field.value.split(separator: "\"").dropFirst().first else { continue }
      Terminal.errorLine("warning: " + Terminal.clean(String(text)))
    }
  }

  private func send(_ method: String, _ path: String, body: [UInt8], timeout: Duration) throws -> BlockingConnection {
    do { return try socket.send(method, path, body: body, timeout: timeout) } catch { throw advised(error) }
  }

  private func advised(_ failure: CommandFailure) -> CommandFailure {
    var failure = failure
    failure.advice = { [earlierAdvice = failure.advice] in
      let running = all.filter { $0.node != node && $0.isListening }.map(\.node)
      guard !running.isEmpty else { return earlierAdvice?() }
      let choice = "other nodes on this host: \(running.joined(separator: ", ")); choose one with --node NAME"
      return [earlierAdvice?(), choice].compactMap(\.self).joined(separator: "\n")
    }
    return failure
  }
}

extension AdminRoute {
  fileprivate func target(_ query: String) -> String { query.isEmpty ? path : "\(path)?\(query)" }
}
