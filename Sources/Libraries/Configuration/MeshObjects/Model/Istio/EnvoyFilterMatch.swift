import Primitives
import SnapshotModel
import Telemetry

/// The `match` of a patch of an EnvoyFilter.
struct EnvoyFilterMatch: FieldDecodable {
  /// Maps each section of a `match` to the `applyTo` values that it is valid for.
  static let owners: [(part: String, targets: Set<EnvoyFilter.Target>)] = [
    ("listener", [.listener, .filterChain, .networkFilter, .httpFilter, .listenerFilter, .extensionConfig, .bootstrap]),
    ("routeConfiguration", [.routeConfiguration, .virtualHost, .httpRoute, .extensionConfig, .bootstrap]),
    ("cluster", [.cluster, .extensionConfig, .bootstrap]),
  ]

  private(set) var conditions: PatchMatch
  let proxy: ProxyMatch?
  /// The matched network filter and its HTTP filter, with deprecated Envoy names replaced by current ones.
  let filter: String?
  let subFilter: String?
  let parts: [String]

  init(_ fields: inout Fields) {
    conditions = PatchMatch(context: fields.name("context") ?? .any)
    let listener: Listener? = fields.object("listener")
    if let listener { conditions.listener = listener.conditions }
    filter = listener?.filter?.name
    subFilter = listener?.filter?.subFilter
    if let routes = fields.object("routeConfiguration", Self.readRoutes) { conditions.routes = routes }
    if let cluster = fields.object("cluster", Self.readCluster) { conditions.cluster = cluster }
    fields.object("waypoint") { waypoint in
      _ = waypoint.port("portNumber")
      _ = waypoint.object("filter") as Filter?
      _ = waypoint.object("route") { $0.text("name") }
    }
    proxy = fields.object("proxy")
    parts = ["listener", "routeConfiguration", "cluster", "waypoint"].filter { fields.has($0) }
    if parts.count > 1 { fields.error("", "a match looks at one of \(parts.joined(separator: ", "))") }
    if (conditions.context == .waypoint) != parts.contains("waypoint") {
      fields.error("context", "context WAYPOINT and a waypoint match belong together")
    }
  }

  private static func readCluster(_ fields: inout Fields) -> PatchMatch.Cluster {
    var conditions = PatchMatch.Cluster()
    conditions.name = fields.text("name")
    conditions.service = fields.text("service")
    conditions.subset = fields.text("subset")
    conditions.port = fields.portNumber("portNumber")
    return conditions
  }

  private static func readRoutes(_ fields: inout Fields) -> PatchMatch.Routes {
    var conditions = PatchMatch.Routes()
    fields.object("vhost") { host in
      host.object("route") { route in
        conditions.route = route.text("name")
        conditions.action = route.name("action") ?? .any
      }
      conditions.virtualHost = host.text("name")
      conditions.domain = host.text("domainName")
    }
    conditions.name = fields.text("name")
    conditions.port = fields.portNumber("portNumber")
    conditions.portName = fields.text("portName")
    conditions.gateway = fields.text("gateway")
    return conditions
  }

  private struct Listener: FieldDecodable {
    var conditions: PatchMatch.Listener
    let filter: Filter?

    init(_ fields: inout Fields) {
      let chain: Chain? = fields.object("filterChain")
      conditions = chain?.conditions ?? PatchMatch.Listener()
      filter = chain?.filter
      conditions.name = fields.text("name")
      if let port = fields.portNumber("portNumber") { conditions.ports.append(port) }
      _ = fields.string("listenerFilter")
      fields.reportIgnored("portName")
    }
  }

  private struct Chain: FieldDecodable {
    var conditions = PatchMatch.Listener()
    let filter: Filter?

    init(_ fields: inout Fields) {
      conditions.chain = fields.text("name")
      conditions.serverName = fields.text("sni")
      conditions.transportProtocol = fields.text("transportProtocol")
      conditions.applicationProtocols = fields.text("applicationProtocols")?.split(separator: ",").map(String.init) ?? []
      if let port = fields.portNumber("destinationPort") { conditions.ports.append(port) }
      filter = fields.object("filter")
      conditions.isHTTP = filter?.name.map { $0 == EnvoyFilterName.connectionManager }
      fields.reportIgnored("transportSocket")
    }
  }

  private struct Filter: FieldDecodable {
    let name: String?
    let subFilter: String?
    init(_ fields: inout Fields) {
      name = fields.text("name").map(EnvoyFilterName.current)
      subFilter = fields.object("subFilter") { $0.text("name") }.map(EnvoyFilterName.current)
    }
  }
}

/// The conditions of a patch on the version and metadata of a proxy.
public struct ProxyMatch: Hashable, Sendable, FieldDecodable {
  private static let version = IstioRelease.version
  private static let keys: [String: @Sendable (WorkloadRecord) -> String] = [
    "ISTIO_VERSION": { _ in version }, "NAMESPACE": { $0.namespace }, "SERVICE_ACCOUNT": { $0.serviceAccount },
    "NAME": { $0.name }, "WORKLOAD_NAME": { $0.name }, "NODE_NAME": { "\($0.node)" },
  ]

  private let metadata: [String: String]
  /// Why no proxy in the mesh meets the conditions, or nil if some can.
  public private(set) var mismatch: String?

  init(_ fields: inout Fields) {
    metadata = fields.stringMap("metadata")
    if let key = metadata.keys.sorted().first(where: { Self.keys[$0] == nil }) {
      mismatch = "proxies have no metadata \(key.prefix(60)); write a workloadSelector instead"
    }
    if metadata["ISTIO_VERSION", default: Self.version] != Self.version {
      mismatch = "ISTIO_VERSION is not \(Self.version), the version of Istio that the proxy stands for"
    }
    guard let written = fields.text("proxyVersion"), fields.checkPattern("proxyVersion", written) != nil else { return }
    // Istio matches the regular expression anywhere in the version string.
    if (try? Pattern(".*(?:\(written)).*"))?.matches(Array(Self.version.utf8)) != true {
      mismatch = "proxyVersion does not match \(Self.version), the version of Istio that the proxy stands for"
    }
  }

  /// Whether this match selects every workload that `other` selects, ignoring version conditions.
  func includesWorkloads(of other: ProxyMatch?) -> Bool {
    metadata.allSatisfy { $0.key == "ISTIO_VERSION" || other?.metadata[$0.key] == $0.value }
  }

  public func holds(for record: WorkloadRecord) -> Bool {
    mismatch == nil && metadata.allSatisfy { Self.keys[$0.key]?(record) == $0.value }
  }
}

extension Fields {
  /// A port number of 0 means that there is no port condition.
  fileprivate mutating func portNumber(_ name: String) -> Int? {
    int(name, in: 0...Int(UInt32.max)).flatMap { $0 == 0 ? nil : $0 }
  }

  fileprivate mutating func reportIgnored(_ name: String) {
    if text(name) != nil { report.notEnforced(path / name, "as in Istio, the patch holds whatever this condition says") }
  }
}
