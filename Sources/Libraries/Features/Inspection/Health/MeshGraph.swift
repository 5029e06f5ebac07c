/// The map of the mesh: services, who calls whom, and what flows there.
public struct MeshGraph: Sendable {
  public struct Service: Sendable {
    public var party: CallParty
    /// The number of endpoints that answer.
    public var endpointsUp: Int
    public var endpoints: Int
    /// The service's versions in order, each with its number of responding endpoints.
    public var versions: [(name: String, endpointsUp: Int)]
    /// Indices into `lines`.
    public internal(set) var callers: [Int] = []
    public internal(set) var calls: [Int] = []
    /// The requests that the service receives. For one without callers, such as a gateway, the requests that it sends.
    public fileprivate(set) var flow = CallFlow()

    public init(_ party: CallParty, endpointsUp: Int = 0, endpoints: Int = 0, versions: [(name: String, endpointsUp: Int)] = [])
    {
      self.party = party
      self.endpointsUp = endpointsUp
      self.endpoints = endpoints
      self.versions = versions
    }
  }

  public struct Line: Sendable {
    /// Indices into `services`.
    public var from: Int
    public var to: Int
    public var flow = CallFlow()
    /// Whether some traffic on this edge is plaintext.
    public internal(set) var isOpen = false
    /// Whether all traffic on this edge goes to an external server over TLS that the proxy originates.
    public internal(set) var isTLS: Bool = true
  }

  /// By namespace and name.
  public private(set) var services: [Service]
  public private(set) var lines: [Line]
  private let layout: Layout
  /// Requests by version, for all services.
  private var versionRequests: [(latest: UInt64, minute: UInt64)]

  /// - Parameters:
  ///   - known: the services of the registry and the configuration; callers and external services come from the calls.
  ///   - previous: an earlier graph of the same `known`.
  public init(_ known: [Service], _ calls: MeshCalls, after previous: MeshGraph? = nil) {
    let names = calls.reports.map(\.names)
    if let previous, previous.layout.names == names { layout = previous.layout } else { layout = Layout(known, names) }
    services = layout.services
    lines = layout.lines
    versionRequests = Array(repeating: (0, 0), count: layout.versionStarts[services.count])
    for (report, slots) in zip(calls.reports, layout.slots) {
      for call in report.recent.calls where slots.indices.contains(call.place) {
        guard let slot = slots[call.place] else { continue }
        lines[slot.line].flow.add(CallFlow(call, over: report.recent.seconds, at: report.milliseconds))
        guard let version = slot.version else { continue }
        versionRequests[version].latest &+= call.latest.requests
        versionRequests[version].minute &+= call.minute.requests
      }
    }
    for line in lines {
      services[line.to].flow.add(line.flow)
      if services[line.from].callers.isEmpty { services[line.from].flow.add(line.flow) }
    }
  }

  /// A number that identifies the graph's services and edges, independent of their traffic.
  public var shape: UInt32 { layout.shape }

  /// - Parameter id: `namespace/name`
  public func index(of id: String) -> Int? { layout.places[CallParty(id: id)] }

  /// Percent of a service's requests by version, in the order of its versions. Without requests, the percent of its endpoints.
  public func shares(of service: Int) -> [Double] {
    let versions = services[service].versions
    guard versions.count > 1 else { return versions.map { _ in 100 } }
    let isBusy = services[service].flow.isBusy
    let requests = versionRequests[layout.versionStarts[service]..<layout.versionStarts[service + 1]].map {
      isBusy ? $0.latest : $0.minute
    }
    func percent(_ parts: [Double]) -> [Double] {
      let sum = parts.reduce(0, +)
      return parts.map { sum > 0 ? 100 * $0 / sum : 0 }
    }
    return percent(requests.contains { $0 > 0 } ? requests.map(Double.init) : versions.map { Double($0.endpointsUp) })
  }

  /// Requests a second that enter the mesh by gateways. Without a gateway, those of the services that have no caller.
  public var incomingRate: Double {
    let gateways = services.indices.filter { services[$0].party.kind == .gateway && !services[$0].calls.isEmpty }
    let entrances = gateways.isEmpty ? services.indices.filter { services[$0].callers.isEmpty } : gateways
    return entrances.flatMap { services[$0].calls }.reduce(0) { $0 + lines[$1].flow.rate }
  }
}
