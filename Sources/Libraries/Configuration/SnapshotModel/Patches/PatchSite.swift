/// The listener and filter chain that Istio would make for some traffic, with the names by which patches select them.
public struct PatchSite: Hashable, Sendable {
  public var context: PatchMatch.Context
  /// The port of the gateway or the application; outbound, the port that is called.
  public var port: UInt16
  /// The Service ports that target `port`.
  public var servicePorts: [UInt16] = []
  public var isTLS = false
  /// Whether the filter chain uses Envoy's HTTP connection manager rather than its TCP proxy.
  public var isHTTP = true
  private var bind: String?
  private var serverNames: [String] = []
  /// The namespace and name of the Gateway, and the name of its port. Istio names them only in the routes of an HTTPS server.
  private var serverParts: [String] = []

  public init(inbound port: UInt16, isTLS: Bool) {
    context = .inbound
    self.port = port
    self.isTLS = isTLS
  }

  public init(outbound port: UInt16) {
    context = .outbound
    self.port = port
  }

  public init(_ listener: GatewayListener) {
    context = .gateway
    port = listener.port
    isTLS = listener.role.isTLS
    bind = listener.bind
    isHTTP = listener.role.isPlainHTTP || listener.role.isHTTPS
    serverNames = listener.serverNames.map(\.text)
    if listener.role.isHTTPS { serverParts = listener.server.split(separator: "/").suffix(3).map(String.init) }
  }

  var server: (gateway: String, portName: String)? {
    serverParts.count == 3 ? ("\(serverParts[0])/\(serverParts[1])", serverParts[2]) : nil
  }

  var ports: [UInt16] { [port] + servicePorts }

  var listenerName: String { context == .inbound ? "virtualInbound" : "\(bind ?? "0.0.0.0")_\(port)" }
  var chainName: String? { context == .inbound ? "0.0.0.0_\(port)" : nil }

  func hasServerName(_ name: String) -> Bool { serverNames.contains(name.lowercased()) }

  var applicationProtocols: [String] {
    if context == .inbound, isTLS { return ["istio", "istio-peer-exchange", "istio-http/1.0", "istio-http/1.1", "istio-h2"] }
    guard isHTTP else { return [] }
    return ["http/1.0", "http/1.1", isTLS ? "h2" : "h2c"]
  }

  var routeConfigurationNames: [String] {
    switch context {
    case .inbound: ["inbound|\(port)||"]
    case .gateway where server != nil: ports.map { "https.\($0).\(serverParts[2]).\(serverParts[1]).\(serverParts[0])" }
    case .gateway: ["http.\(port)"]
    default: ["\(port)"]
    }
  }
}

/// A route with the names by which patches select it.
public struct RouteNames: Hashable, Sendable {
  public enum Action: String, CaseIterable, Sendable {
    case any = "ANY"
    case route = "ROUTE"
    case redirect = "REDIRECT"
    case directResponse = "DIRECT_RESPONSE"
  }

  /// `shop.example:80`, `inbound|http|9080`.
  public let virtualHost: String
  let domains: [String]
  let route: String
  let action: Action
  /// Distinguishes routes with the same name, and is stable when other objects change.
  public let identity: String
  /// The `RoutePatch.id` of an inserted route.
  private(set) var patch: String?

  public init(inbound port: UInt16) { self.init(virtualHost: "inbound|http|\(port)", route: "default") }

  /// A virtual host that has one route for all requests.
  public init(virtualHost: String, route: String) {
    self.virtualHost = virtualHost
    domains = ["*"]
    self.route = route
    action = .route
    identity = route
  }

  /// - Parameter match: the alternative that has matched. Istio makes a route of each, and appends its name.
  public init(_ route: Route, match: Int?, in host: VirtualHost) {
    virtualHost = host.name
    domains = host.domains
    let alternative = match.flatMap { route.matches[$0].name }.flatMap { $0.isEmpty ? nil : ".\($0)" }
    self.route = route.name + (alternative ?? "")
    identity = "\(route.origin?.description ?? "") \(self.route) \(match ?? 0)"
    action =
      switch route.action {
      case .forward: .route
      case .redirect: .redirect
      case .directResponse: .directResponse
      }
    if let origin = route.origin, origin.kind == InsertedRoute.kind {
      patch = "\(origin.kind) \(origin.namespace)/\(origin.name)[\(origin.rule)]"
    }
  }

  /// Matches a virtual host name. Istio's names use the Service port, whereas this proxy's use the listening port.
  func hasVirtualHost(named name: String, at site: PatchSite) -> Bool {
    guard name != virtualHost else { return true }
    let stem = virtualHost.dropLast("\(site.port)".count)
    return site.servicePorts.contains { name == "\(stem)\($0)" }
  }
}
