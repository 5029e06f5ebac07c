import HTTPCodec
import Primitives
import SnapshotModel
import Traffic

/// Sends a GET to the backend of a gateway's route with the gateway's identity, bypassing its logins and policies.
public struct GatewayBackendCall: Sendable {
  public enum Outcome: Sendable {
    case noRoute
    /// The route redirects, or responds by itself.
    case noBackend
    case status(Int)
    case failure(String)
  }

  private final class Observer: ClusterCallObserver {
    var call: ClusterCall?
    var then: ((Outcome) -> Void)?

    func callResponded(_ head: borrowing ResponseHead) { finish(.status(head.status)) }
    func callReceived(_ bytes: UnsafeBufferPointer<UInt8>) {}
    func callEnded(_ error: ProxyError?, trailers: HeaderBlock?) {
      finish(.failure(error.map { LocalReply($0).body } ?? "no response"))
    }

    private func finish(_ outcome: Outcome) {
      call.take()?.cancel()
      then.take()?(outcome)
    }
  }

  private let isListener: @Sendable (GatewayListener) -> Bool
  private let url: HTTPURL
  private let id: String
  private let timeout: Duration

  /// - Parameter id: the `x-request-id`, by which the request can be looked up afterwards.
  public init(
    _ url: HTTPURL, id: String, within timeout: Duration, at isListener: @escaping @Sendable (GatewayListener) -> Bool
  ) {
    self.url = url
    self.id = id
    self.timeout = timeout
    self.isListener = isListener
  }

  func run(on worker: Worker, then: @escaping (Outcome) -> Void) {
    let snapshot = worker.state.snapshot
    let fields = [("user-agent", "mesh-node"), ("x-request-id", id), ("x-forwarded-proto", "https")].map {
      (Array($0.0.utf8), Array($0.1.utf8))
    }
    var random = SeededGenerator(seed: 0)
    guard let listener = snapshot.gateways.first(where: isListener),
      let head = RequestHead(
        Array("GET".utf8), Array(url.target.utf8), authority: Array(url.authority.utf8), fields, bodyBytes: 0),
      let found = Router.route(head, RequestContext(port: listener.port, isHTTPS: true), in: listener.table, random: &random)
        .route
    else { return then(.noRoute) }
    let route = listener.table.ports[found.port].virtualHosts[found.virtualHost].compiled.routes[found.route]
    guard let destination = route.destinations.max(by: { $0.weight < $1.weight }) else {
      return then(route.refusalStatus.map { $0 >= 500 } == true ? .failure("the route has no backend that exists") : .noBackend)
    }
    let source = ClusterCall.Source(
      local: listener.localWorkload, workload: snapshot.localWorkloads[listener.localWorkload].workload)
    let observer = Observer()
    observer.call = destination.cluster.flatMap {
      ClusterCall(
        head, body: [], requestMessages: 0, to: $0, from: source, ClusterCall.Terms(timeout: timeout), worker, for: observer)
    }
    guard let call = observer.call else { return then(.failure("the route has no backend that exists")) }
    observer.then = then
    call.begin()
  }
}
