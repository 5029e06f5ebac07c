import Admin
import AdminProtocol
import Cluster
import Glibc
import HTTPCodec
import HTTPServer
import KubernetesAPI
import MeshActors
import Networking
import NodeSetup
import Primitives
import Telemetry

/// The port of a node's Kubernetes API. Until it is opened there is no socket, thread or task.
actor KubernetesEndpoint {
  private let parts: NodeParts
  private let cluster: ClusterRuntime
  private let catchingUp: StartupCatchUp
  private let node: KubernetesServer.Node
  private var running: (servers: LoopBound<[SmallHTTPServer]>, address: SocketAddress)?

  init(
    parts: NodeParts, cluster: ClusterRuntime, configuration: ConfigurationClient, snapshots: SnapshotPublisher,
    gatewayVIPs: GatewayVIPs, catchingUp: StartupCatchUp
  ) {
    self.parts = parts
    self.cluster = cluster
    self.catchingUp = catchingUp
    node = KubernetesServer.Node(
      cluster: cluster, configuration: configuration, snapshots: snapshots, gatewayVIPs: gatewayVIPs,
      domain: parts.file.domain, clock: parts.clock
    ) { [audit = parts.audit] change, reply, user in
      audit?.note(change, reply) { line in
        line.add("user", user.name)
        line.add("role", user.role.rawValue)
      }
    }
  }

  /// While this file exists, the port is opened again after a restart.
  private var marker: String { "\(parts.directory)/kubernetes-api" }

  func openIfWanted() {
    let listening = parts.file.kubernetesAPI.listening
    guard listening == .node || (listening == .onRequest && fileExists(marker)) else { return }
    do { _ = try open() } catch {
      parts.log.warning("no Kubernetes API: \((error as? AdminFailure)?.message ?? "\(error)")")
    }
  }

  var address: SocketAddress? { running?.address }

  func open() throws -> SocketAddress {
    if let running { return running.address }
    let settings = parts.file.kubernetesAPI
    guard settings.listening != .off else {
      throw AdminFailure(
        code: .unavailable, message: "\(parts.file.path) forbids the Kubernetes API: kubernetesAPI.listen is off")
    }
    let own = parts.node.ipAddresses.filter { $0.isLoopback || settings.listening == .node }
    let hosts = own.isEmpty ? [.loopback] : own
    let address = SocketAddress.ip(hosts[0], port: settings.port)
    do throws(SystemError) { running = (try serve(at: hosts, port: settings.port), address) } catch {
      throw AdminFailure(code: .unavailable, message: "\(error); set another kubernetesAPI.port in \(parts.file.path)")
    }
    parts.log.info("the Kubernetes API is at https://\(address)")
    if settings.listening == .onRequest { try replaceFile(marker, with: [], mode: 0o600) }
    return address
  }

  func switchOff() throws {
    guard parts.file.kubernetesAPI.listening != .node else {
      throw AdminFailure(
        code: .conflict, message: "\(parts.file.path) keeps the API open: change kubernetesAPI.listen, and restart")
    }
    unlink(marker)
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

  /// Uses a separate event loop, so that handshakes and long lists do not delay gossip and Raft.
  private func serve(at hosts: [IPAddress], port: UInt16) throws(SystemError) -> LoopBound<[SmallHTTPServer]> {
    let api = KubernetesServer(node: node)
    let loop = try EventLoop(name: "kubernetes")
    var servers: [SmallHTTPServer] = []
    for host in hosts {
      let listener = try Listener(on: .ip(host, port: port))
      let server = SmallHTTPServer(loop: loop, listener: listener, bodyBytesMax: KubernetesLimits.bodyBytesMax) {
        [catchingUp] request, exchange in
        // Connections that have waited through a reload arrive before the node has heard from the voters.
        _ = await catchingUp.isDone()
        await api.answer(request, client: exchange.client, on: ChunkedChannel(exchange: exchange))
      }
      server.security = KubernetesTLS(parts: parts, cluster: cluster, host: host)
      servers.append(server)
    }
    let bound = LoopBound(servers, on: loop)
    try loop.start()
    loop.post { [log = parts.log] in
      do throws(SystemError) { for server in bound.value { try server.start() } } catch { log.error("\(error)") }
    }
    return bound
  }
}

/// Uses chunked encoding, since Python's client otherwise delivers nothing until the connection ends.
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
