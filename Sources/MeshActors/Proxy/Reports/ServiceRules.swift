import Primitives
import SnapshotModel

/// A human-readable description of one routing rule of a service.
public struct ServiceRule: Hashable, Sendable, Codable {
  public struct Part: Hashable, Sendable, Codable {
    /// The version of the service; where it has none, the host.
    public var version: String
    public var percent: Int
    /// The destination is not defined.
    public var missing: Bool
  }

  public var name: String
  /// The object that defines the rule, such as `VirtualService default/reviews`.
  public var object: String?
  /// The defining object and the rule's position in it; nil for a service's default route.
  public var origin: String?
  /// The conditions of which a request must meet one. Without any, every request matches.
  public var matches: [String]
  public var split: [Part]
  public var extras: [String]
}

extension MeshSnapshot {
  /// The rules for mesh calls to a service, in match order; nil if no workload of this node calls it.
  func rules(of id: String) -> [ServiceRule]? {
    guard let service = service(withID: id).map({ services[$0] }) else { return nil }
    for local in localWorkloads where !local.isGateway && outbound.indices.contains(local.outbound) {
      let hosts = outbound[local.outbound].ports.lazy.flatMap(\.virtualHosts)
      guard let host = hosts.first(where: { $0.domains.contains(service.host) }) else { continue }
      return host.routes.filter { $0.origin != nil }.map(ServiceRule.init)
    }
    return nil
  }
}

extension ServiceRule {
  fileprivate init(_ route: Route) {
    name = route.name == "default" ? route.origin.map { "\($0.list)[\($0.rule)]" } ?? route.name : route.name
    object = route.origin.map { "\($0.kind) \($0.namespace)/\($0.name)" }
    origin = route.origin?.description
    matches = route.matches.map(Self.words)
    split = []
    extras = []
    switch route.action {
    case .forward(let destinations):
      split = destinations.map { destination in
        let name = ClusterName.parts(of: destination.clusterName)
        return Part(
          version: name.subset.isEmpty ? String(name.host.prefix { $0 != "." }) : name.subset,
          percent: destination.percent(of: destinations),
          missing: destination.cluster == nil)
      }
    case .redirect(let redirect): extras.append("redirect with \(redirect.status)")
    case .directResponse(let status, _): extras.append("answers \(status) itself")
    }
    extras += Self.extras(of: route)
  }

  private static func extras(of route: Route) -> [String] {
    var extras: [String] = []
    func percent(_ parts: UInt32) -> String { "\(Double(parts) / 10_000) %".replacing(".0 %", with: " %") }
    if let fault = route.fault {
      switch fault.abort {
      case .http(let status): extras.append("status \(status) for \(percent(fault.abortPartsPerMillion))")
      case .grpc(let status): extras.append("gRPC status \(status) for \(percent(fault.abortPartsPerMillion))")
      case nil: break
      }
      if let delay = fault.delay { extras.append("\(time(delay.duration)) delay for \(percent(delay.partsPerMillion))") }
    }
    if let timeout = route.timeout { extras.append("timeout \(time(timeout))") }
    if let retry = route.retry, retry.attempts > 0 { extras.append("\(retry.attempts) retries") }
    if !route.mirrors.isEmpty { extras.append("mirrored") }
    if route.rewrite != nil { extras.append("rewritten") }
    return extras
  }

  private static func time(_ duration: Duration) -> String {
    let milliseconds = Int(duration.inMilliseconds)
    return milliseconds % 1000 == 0 ? "\(milliseconds / 1000) s" : "\(milliseconds) ms"
  }

  private static func words(_ match: RouteMatch) -> String {
    var parts: [String] = []
    switch match.path {
    case .exact(let path): parts.append("path is \(path.decoded)")
    // An empty prefix matches everything. It is what an HTTPRoute without matches gets.
    case .prefix(let path) where path.isEmpty, .segmentPrefix(let path) where path.isEmpty: break
    case .prefix(let path), .segmentPrefix(let path): parts.append("path begins with \(path.decoded)")
    case .regex(let pattern): parts.append("path matches \(pattern.source)")
    case nil: break
    }
    if let method = match.method { parts.append("method \(words(method))") }
    if let authority = match.authority { parts.append("host \(words(authority))") }
    if let scheme = match.scheme { parts.append("scheme \(words(scheme))") }
    parts += match.headers.map { "header \($0.name.decoded) \(words($0.match))" }
    parts += match.withoutHeaders.map { "no header \($0.name.decoded) that \(words($0.match))" }
    parts += match.queryParameters.map { "parameter \($0.name.decoded) \(words($0.match))" }
    return parts.isEmpty ? "every request" : parts.joined(separator: " and ")
  }

  private static func words(_ match: StringMatch) -> String {
    switch match {
    case .exact(let value): "is \(value.decoded)"
    case .prefix(let value): "begins with \(value.decoded)"
    case .regex(let pattern): "matches \(pattern.source)"
    case .present: "is present"
    }
  }
}

extension WeightedDestination {
  /// This destination's share of a route's requests. A single destination gets all, whatever its weight.
  func percent(of all: [WeightedDestination]) -> Int {
    let total = all.reduce(0) { $0 + Int($1.weight) }
    return all.count > 1 && total > 0 ? Int(weight) * 100 / total : 100
  }
}
