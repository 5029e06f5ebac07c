import Admin
import AdminProtocol
import EnvoyAPI
import Glibc
import HTTPCodec
import HTTPServer
import MeshActors
import Networking
import NodeSetup

// The sockets on which the node itself answers: admin, registration, Workload API, xDS, metrics, health and dashboard.
extension NodeRuntime {
  func startServers() throws {
    let admin = try Listener(on: .unix(path: file.adminSocketPath(of: node)))
    if let group = try file.adminGroup.map({ name throws(StartFailure) in try AdminGroup(named: name) }) {
      try group.open(socket: file.adminSocketPath(of: node), in: parts.directory)
      if let obstacle = group.obstacle(above: parts.directory) { log.warning(obstacle) }
    }
    servers.serve(admin, bodyBytesMax: AdminLimits.bodyBytesMax, audience: file.adminGroup == nil ? .owner : .group) {
      [server = adminServer] request, exchange in
      // The socket's file mode decides who may connect, and anybody who can connect has all permissions.
      await server.answer(request, exchange, permissions: [.read, .register, .administer])
    }
    serveLocalUsers()
    serveWorkloadAPI()
    serveXDS()
    try serveMetrics()
    for address in node.socketAddresses(port: file.ports.health) {
      try servers.serve(Listener(on: address), bodyBytesMax: 0) { [self] request, exchange in
        exchange.respond(await HealthPage(reasonsNotReady: { await self.reasonsNotReady }).answer(request))
      }
    }
    serveDashboard()
  }

  /// Opens the registration socket for users with a grant and for viewers. A failure is not fatal, since administrators do not need it.
  private func serveLocalUsers() {
    if let group = file.viewerGroup, getgrnam(group) == nil {
      log.warning("viewerGroup: this host has no group '\(group)'; create it, and reload: groupadd --system \(group)")
    }
    let directory = SocketDirectory(of: node, in: file)
    directory.open()
    if let obstacle = directory.obstacle { log.warning(obstacle) }
    let path = file.registrationSocketPath(of: node)
    do {
      let listener = try Listener(on: .unix(path: path))
      guard chmod(path, 0o666) == 0 else { throw SystemError("open \(path) to all users", code: errno) }
      servers.serve(listener, bodyBytesMax: AdminLimits.openBodyBytesMax, audience: .everyone) {
        [server = adminServer, users = parts.users] request, exchange in
        await server.answer(request, exchange, permissions: users.permissions(of: exchange.peer, in: exchange.peerGroups))
      }
    } catch { log.warning("workloadUsers and viewerGroup are not served: \(error)") }
  }

  /// Also listens on 127.0.0.1, so that one Prometheus configuration fits every host. The demo's first node uses that address
  /// too, so whichever starts later goes without.
  private func serveMetrics() throws {
    let loopback = SocketAddress.ip(.loopback, port: file.ports.metrics)
    let extra = node.ipAddresses.contains(where: \.isLoopback) ? [] : [loopback]
    for address in node.socketAddresses(port: file.ports.metrics) + extra {
      do {
        try servers.serve(Listener(on: address), bodyBytesMax: 0) { [self] request, exchange in
          await self.metricsPage.answer(request, exchange)
        }
      } catch {
        guard address == loopback else { throw error }
        log.warning("metrics are not served at \(address): \(error)")
      }
    }
  }

  nonisolated func dashboardBehindLogin(_ request: HTTPRequest) async -> HTTPResponse {
    await services.dashboardServer.answerBehindLogin(request)
  }

  /// A failure is not fatal, since the mesh does not depend on the dashboard.
  private func serveDashboard() {
    do {
      try servers.serve(adminState.dashboard.listen(nodeAddress: node.address), bodyBytesMax: DashboardLimits.bodyBytesMax) {
        [server = services.dashboardServer] request, exchange in
        exchange.respond(await server.answer(request))
      }
    } catch { log.warning("no dashboard: \(error)") }
  }

  /// A failure is not fatal, since only applications that request certificates need the Workload API.
  private func serveWorkloadAPI() {
    let api = WorkloadAPI(
      workloads: workloads, identities: identities, snapshots: snapshots, authority: parts.authority,
      borrower: JWTSVIDFetcher(cluster: cluster, system: system), clock: parts.clock)
    servers.serveGRPC(on: file.workloadSocketPath(of: node), or: "applications get no certificates of their own") {
      await api.answer($0)
    }
  }

  private func serveXDS() {
    components.keep(
      Task(priority: .medium) {
        if self.parts.remembered != nil {
          try? await Task.sleep(for: XDSServer.restartDelay)
        }
        await self.xds.run()
      })
    servers.serveGRPC(on: file.xdsSocketPath(of: node), XDSServer.socketOptions, or: "xDS is not served") { [xds] in
      await xds.answer($0)
    }
  }
}
