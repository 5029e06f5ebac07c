import Primitives
import SnapshotModel

// An opaque connection has no method, path or status; its explanation leaves those empty.
extension Explanation {
  public static let connectionMethod = "TCP"
  public static let flowMethod = "UDP"

  /// Explains a workload's connection by the same functions that route it.
  public init(_ request: TCPRequest, in table: TCPRouteTable, fallback: RouteTable.Fallback, _ snapshot: MeshSnapshot) {
    var request = request
    // The proxy looks at a ClientHello only where it has to, or where it detects the protocol anyway.
    if !TCPRouter.needsServerName(request, in: table), TCPRouter.declaration(request, in: table)?.isHTTP != true {
      request.serverName = nil
    }
    self.init(request, by: TCPRouter.rule(for: request, in: table), else: fallback, snapshot)
    guard let port = table.port(for: request), let index = port.service(host: request.host, address: request.address) else {
      return
    }
    let service = port.services[index]
    virtualHost = "\(service.host):\(request.port)"
    guard service.protocol.isHTTP || service.protocol == .auto else { return }
    let words = service.protocol == .auto ? "the port declares none; HTTP inside" : "the port is declared as HTTP, which"
    policies.append(Policy(name: "protocol", value: "\(words) is routed and authorized request by request: ask for http://"))
  }

  /// Explains a connection to a gateway's TCP server, or a flow to its UDP port.
  public init(_ request: TCPRequest, atGatewayBy routes: [TCPRoute], isUDP: Bool = false, _ snapshot: MeshSnapshot) {
    self.init(request, by: TCPRouter.rule(among: routes, address: request.address), else: .notFound, snapshot)
    if isUDP { method = Self.flowMethod }
  }

  init(_ request: TCPRequest, by route: TCPRoute?, else fallback: RouteTable.Fallback, _ snapshot: MeshSnapshot) {
    self.init(
      method: Self.connectionMethod, target: "", authority: String(decoding: request.host, as: UTF8.self), port: request.port,
      rules: [], rulesNotReached: 0, verdict: Self.connectionVerdict(of: fallback), split: [], policies: [], clusters: [])
    guard let route else { return }
    rules = [Rule(name: route.origin?.list ?? "default", origin: route.origin?.description, isDeciding: true, reasons: [])]
    split = Self.split(route.destinations)
    clusters = Set(route.destinations.compactMap(\.cluster)).sorted().map { ClusterView(snapshot.clusters.peek($0), snapshot) }
    verdict = Self.verdict(ofForwardingTo: route.destinations, isGatewayAPI: false, snapshot)
    verdict.status = nil
  }

  private static func connectionVerdict(of fallback: RouteTable.Fallback) -> Verdict {
    let unknown = "no service has this host and port"
    return switch fallback {
    case .passthrough: Verdict(kind: .passthrough, sentence: "\(unknown): sent to its own address (ALLOW_ANY)", flags: "-")
    case .blackHole: Verdict(kind: .blackHole, sentence: "\(unknown): closed (REGISTRY_ONLY)", flags: "-")
    case .notFound: Verdict(kind: .notFound, sentence: "no rule matches: closed", flags: ResponseFlags.noRouteFound.text)
    }
  }
}
