import Admin
import CLinux
import FoundationEssentials
import Glibc
import HTTPCodec
import Nodes
import Primitives

/// Talks HTTP/1.1 to a node's admin socket: one request a connection, blocking. A user who may not use that socket gets the
/// registration socket, where the node decides by grants and groups.
struct AdminClient: Sendable {
  let node: String
  let socketPath: String
  private var registrationSocketPath: String?

  /// A client of the node that the arguments name.
  init(_ arguments: Arguments) throws {
    let file = try ClusterFile.load(arguments)
    self.init(of: try file.chosenNode(arguments), in: file)
  }

  init(of node: ClusterFile.Node, in file: ClusterFile) {
    self.init(node: node.name.string, socketPath: file.adminSocketPath(of: node))
    registrationSocketPath = file.registrationSocketPath(of: node)
  }

  init(node: String, socketPath: String) {
    self.node = node
    self.socketPath = socketPath
  }

  /// - Parameter query: `name=value&…`, escaped.
  func call<Response: Decodable>(
    _ route: AdminRoute<NoBody, Response>, query: String = "", timeout: Duration = .seconds(10)
  ) throws -> Response {
    try decode(exchange(route.method, route.target(query), body: [], timeout: timeout))
  }

  func call<Request: Encodable, Response: Decodable>(
    _ route: AdminRoute<Request, Response>, _ body: Request, timeout: Duration = .seconds(10)
  ) throws -> Response {
    // The node has to refuse and audit the act, not the size of its body.
    let bytes = route.permission == .administer && isForbidden ? [] : Array(try JSONEncoder().encode(body))
    return try decode(exchange(route.method, route.path, body: bytes, timeout: timeout))
  }

  func bytes(_ route: AdminRoute<NoBody, RawBody>, query: String = "") throws -> [UInt8] {
    let answer = try exchange(route.method, route.target(query), body: [], timeout: .seconds(60))
    if answer.status / 100 == 2 { return answer.body }
    if let failure = try? JSONDecoder().decode(AdminFailure.self, from: Data(answer.body)) { throw failure }
    throw CommandFailure("node \(node) answered with status \(answer.status)")
  }

  /// Configuration objects, of which there may be very many.
  func objects(_ query: String) throws -> [StoredObjectInfo] {
    let answer = try bytes(AdminAPI.objects, query: query)
    do { return try StoredObjectInfo.list(parsing: answer) } catch {
      throw CommandFailure("node \(node) answered something this version does not understand: \(error)")
    }
  }

  func open<Line>(_ route: AdminRoute<NoBody, JSONLines<Line>>, query: String) throws -> AdminStream<Line> {
    AdminStream(try send(route.method, route.target(query), body: [], timeout: .seconds(5)))
  }

  func open<Request: Encodable, Line>(_ route: AdminRoute<Request, JSONLines<Line>>, _ body: Request) throws -> AdminStream<
    Line
  > {
    AdminStream(try send(route.method, route.path, body: Array(JSONEncoder().encode(body)), timeout: .seconds(5)))
  }

  /// Whether some process has the socket, answering or not.
  var isListening: Bool { (try? connected(timeout: .seconds(1))) != nil }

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

  /// By path, for Envoy's admin socket; routes of a node go through `call`.
  func exchange(_ method: String, _ path: String, body: [UInt8], timeout: Duration) throws -> HTTPResponse {
    let connection = try send(method, path, body: body, timeout: timeout)
    do {
      let response = try connection.readResponse(bodyBytesMax: CommandLineLimits.answerBytesMax)
      Self.printWarnings(of: response)
      return response
    } catch {
      switch error {
      case .system(errno: EAGAIN): throw CommandFailure("node \(node) did not answer within \(Int(timeout.inSeconds)) s")
      case .closed:
        throw CommandFailure("node \(node) closed the admin connection without an answer; is it shutting down?")
      case .invalid(let problem) where problem.reason == .bodyTooLarge:
        throw CommandFailure("the answer of node \(node) is too large")
      case .system, .invalid: throw CommandFailure("reading from node \(node): \(error)")
      }
    }
  }

  /// As kubectl does (RFC 7234 5.5, code 299).
  private static func printWarnings(of response: HTTPResponse) {
    for field in response.headers where field.name == "warning" && field.value.hasPrefix("299 ") {
      guard let text = field.value.split(separator: "\"").dropFirst().first else { continue }
      Terminal.errorLine("warning: " + Terminal.clean(String(text)))
    }
  }

  private func send(_ method: String, _ path: String, body: [UInt8], timeout: Duration) throws -> BlockingConnection {
    let connection = try connected(timeout: timeout)
    let head = """
      \(method) \(path) HTTP/1.1\r\nhost: \(node)\r\ncontent-type: application/json\r\n\
      content-length: \(body.count)\r\nconnection: close\r\n\r\n
      """
    do { try connection.send(Array(head.utf8) + body) } catch { throw CommandFailure("writing to node \(node): \(error)") }
    return connection
  }

  private func connected(timeout: Duration) throws -> BlockingConnection {
    let connection: BlockingConnection
    do { connection = try BlockingConnection(family: AF_UNIX, timeout: timeout) } catch {
      throw CommandFailure("socket: \(error)")
    }
    do { try connect(connection.descriptor, to: usableSocketPath) } catch  where isForbidden { throw notRunning(EACCES) }
    return connection
  }

  private var usableSocketPath: String { isForbidden ? registrationSocketPath ?? socketPath : socketPath }

  private func connect(_ descriptor: Int32, to socketPath: String) throws {
    // Socket paths hold 107 bytes; going through the directory's descriptor makes the depth of the directory irrelevant.
    let slash = socketPath.lastIndex(of: "/")
    let directory = slash.map { String(socketPath[..<$0]) } ?? "."
    let name = slash.map { String(socketPath[socketPath.index(after: $0)...]) } ?? socketPath
    let directoryDescriptor = cl_open_directory(directory)
    guard directoryDescriptor >= 0 else { throw notRunning(-directoryDescriptor) }
    defer { close(directoryDescriptor) }
    var address = sockaddr_un()
    address.sun_family = sa_family_t(AF_UNIX)
    let path = Array("/proc/self/fd/\(directoryDescriptor)/\(name)".utf8)
    guard path.count < MemoryLayout.size(ofValue: address.sun_path) else {
      throw CommandFailure("socket name too long: \(name)")
    }
    withUnsafeMutableBytes(of: &address.sun_path) { $0.copyBytes(from: path) }
    let result = withUnsafePointer(to: &address) {
      $0.withMemoryRebound(to: sockaddr.self, capacity: 1) {
        Glibc.connect(descriptor, $0, socklen_t(MemoryLayout<sockaddr_un>.size))
      }
    }
    guard result == 0 else { throw notRunning(errno) }
  }

  private func notRunning(_ code: Int32) -> CommandFailure {
    switch code {
    case EACCES, EPERM:
      CommandFailure(
        "no permission for \(socketPath); run this as the user that started node \(node)"
          + (registrationSocketPath.map { ", or see that the node runs and that this user can reach \($0)" } ?? ""))
    case ENOENT, ECONNREFUSED:
      CommandFailure(
        """
        node \(node) is not running here (no one answers at \(socketPath))
        start it:             mesh-node start --node \(node)
        or choose another:    --node NAME
        """)
    default: CommandFailure("connecting to \(socketPath): \(errorText(code))")
    }
  }
}

extension AdminClient {
  /// The user that the node runs as; nil while it has not run yet.
  var owner: uid_t? {
    var status = stat()
    return stat(usableSocketPath, &status) == 0 ? status.st_uid : nil
  }
}

extension AdminRoute {
  fileprivate func target(_ query: String) -> String { query.isEmpty ? path : "\(path)?\(query)" }
}
