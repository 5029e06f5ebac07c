import AdminProtocol
import FeatureSupport
import HTTPServer
import Networking

/// The servers on which a node itself answers. They run on the control loop, so each step is posted to it.
struct NodeServers {
  private let loop: EventLoop
  private let log: NodeLog
  private var httpServers: [LoopBound<SmallHTTPServer>] = []
  private var grpcServers: [LoopBound<LocalGRPCServer>] = []

  init(on loop: EventLoop, log: NodeLog) {
    self.loop = loop
    self.log = log
  }

  mutating func serve(
    _ listener: consuming Listener, bodyBytesMax: Int, audience: SmallHTTPServer.Audience = .owner,
    _ handler: @escaping SmallHTTPServer.Handler
  ) {
    let made = SmallHTTPServer(loop: loop, listener: listener, bodyBytesMax: bodyBytesMax, audience: audience, handler: handler)
    let server = LoopBound(made, on: loop)
    httpServers.append(server)
    loop.post { [log] in
      do throws(SystemError) { try server.value.start() } catch { log.error("\(error)") }
    }
  }

  /// - Parameter consequence: the first words of the warning that is logged if the socket cannot be opened.
  mutating func serveGRPC(
    on path: String, _ options: LocalGRPCServer.Options = .init(), or consequence: String,
    _ handler: @escaping LocalGRPCServer.Handler
  ) {
    do throws(SystemError) {
      let made = try LocalGRPCServer(on: path, loop: loop, options: options, handler: handler)
      let server = LoopBound(made, on: loop)
      grpcServers.append(server)
      loop.post { [log] in
        do throws(SystemError) { try server.value.start() } catch { log.error("\(error)") }
      }
    } catch { log.warning("\(consequence): \(error)") }
  }

  /// Refuses commands, health checks and scrapes, which would otherwise hang in the backlogs of unserved sockets.
  func refuseRequests(because reason: String) {
    let response = AdminFailure(code: .unavailable, message: reason).response
    for server in httpServers {
      loop.post { [log] in
        do throws(SystemError) { try server.value.restart { $1.respond(response) } } catch { log.error("\(error)") }
      }
    }
  }

  func stopHTTP() {
    for server in httpServers { loop.post { server.value.stop() } }
  }

  func stop() {
    stopHTTP()
    for server in grpcServers { loop.post { server.value.stop() } }
  }
}
