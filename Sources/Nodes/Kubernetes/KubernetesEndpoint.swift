import Admin
import Cluster
import Glibc
import HTTPCodec
import HTTPServer
import KubernetesAPI
import Networking
import Primitives
import Telemetry

/// The port of a node's Kubernetes API. Until it is opened there is no socket, thread or task.
actor KubernetesEndpoint {
  private let unrecordedUsers = UnrecordedUsers()
  private var running: (servers: LoopBound<[SmallHTTPServer]>, address: SocketAddress)?

  /// While this file exists, the port is opened again after a restart.
  private static func marker(of node: NodeRuntime) -> String { "\(node.parts.directory)/kubernetes-api" }

  func openIfWanted(on node: NodeRuntime) {
    let listening = node.file.kubernetesAPI.listening
    guard listening == .node || listening == .onRequest && fileExists(Self.marker(of: node)) else { return }
    do { _ = try open(on: node) } catch {
      node.log.warning("no Kubernetes API: \((error as? AdminFailure)?.message ?? "\(error)")")
    }
  }

  var unrecordedNames: [String] { get async { await unrecordedUsers.names.sorted() } }
  var address: SocketAddress? { running?.address }

  func open(on node: NodeRuntime) throws -> SocketAddress {
    if let running { return running.address }
    let settings = node.file.kubernetesAPI
    guard settings.listening != .off else {
      throw AdminFailure(
        code: .unavailable, message: "\(node.file.path) forbids the Kubernetes API: kubernetesAPI.listen is off")
    }
    let own = node.node.ipAddresses.filter { $0.isLoopback || settings.listening == .node }
    let hosts = own.isEmpty ? [.loopback] : own
    let address = SocketAddress.ip(hosts[0], port: settings.port)
    do throws(SystemError) { running = (try Self.serve(node, at: hosts, port: settings.port, unrecordedUsers), address) } catch
    {
      throw AdminFailure(code: .unavailable, message: "\(error); set another kubernetesAPI.port in \(node.file.path)")
    }
    node.log.info("the Kubernetes API is at https://\(address)")
    if settings.listening == .onRequest { try replaceFile(Self.marker(of: node), with: [], mode: 0o600) }
    return address
  }

  func switchOff(on node: NodeRuntime) throws {
    guard node.file.kubernetesAPI.listening != .node else {
      throw AdminFailure(
        code: .conflict, message: "\(node.file.path) keeps the API open: change kubernetesAPI.listen, and restart")
    }
    unlink(Self.marker(of: node))
    close()
  }

  func close() {
    guard let servers = running?.servers else { return }
    running = nil
    servers.loop.post {
      for server in servers.value { server.stop() }
      servers.loop.stop()
    }
  }

  /// On a loop of its own: handshakes and long lists must not delay gossip and consensus.
  private static func serve(
    _ node: NodeRuntime, at hosts: [IPAddress], port: UInt16, _ unrecordedUsers: UnrecordedUsers
  ) throws(SystemError) -> LoopBound<[SmallHTTPServer]> {
    let api = KubernetesServer(
      node: .init(
        cluster: node.cluster, configuration: node.configuration, snapshots: node.snapshots,
        movingAddresses: node.features.movingAddresses, domain: node.file.domain,
        clock: node.parts.clock
      ) { [audit = node.parts.audit] change, reply, user in
        audit?.note(change, reply) { line in
          line.add("user", user.name)
          line.add("role", user.role.rawValue)
        }
      }, unrecordedUsers: unrecordedUsers)
    let loop = try EventLoop(name: "kubernetes")
    var servers: [SmallHTTPServer] = []
    for host in hosts {
      let listener = try Listener(on: .ip(host, port: port))
      let server = SmallHTTPServer(loop: loop, listener: listener, bodyBytesMax: KubernetesLimits.bodyBytesMax) {
        request, exchange in
        // Connections that have waited through a reload arrive before the node has heard from the voters.
        _ = await node.catchingUp.isDone()
        await api.answer(request, client: exchange.client, on: ChunkedChannel(exchange: exchange))
      }
      server.security = KubernetesTLS(node: node, host: host)
      servers.append(server)
    }
    let bound = LoopBound(servers, on: loop)
    try loop.start()
    loop.post { [log = node.log] in
      do throws(SystemError) { for server in bound.value { try server.start() } } catch { log.error("\(error)") }
    }
    return bound
  }
}

/// Streams in chunks: Python's client hands over nothing else before the connection ends.
private struct ChunkedChannel: ResponseChannel {
  let exchange: HTTPExchange

  func respond(_ response: HTTPResponse) { exchange.respond(response) }

  func openStream(onClose: @escaping @Sendable () -> Void) {
    let coding = exchange.takesChunks ? "\r\ntransfer-encoding: chunked" : ""
    exchange.openStream(fields: "content-type: application/json\(coding)", onClose: onClose)
  }

  func send(_ bytes: [UInt8]) {
    let size = Array("\(String(bytes.count, radix: 16))\r\n".utf8)
    let framed = exchange.takesChunks ? size + bytes + "\r\n".utf8 : bytes
    exchange.write(framed, backlogMax: KubernetesLimits.watchBacklogBytesMax)
  }

  func endStream() {
    send([])
    exchange.end()
  }
}
