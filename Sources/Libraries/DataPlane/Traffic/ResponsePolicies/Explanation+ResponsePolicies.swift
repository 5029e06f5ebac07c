import HTTPCodec
import SnapshotModel

extension Explanation {
  /// Adds what a BackendTrafficPolicy does to the response of a request at a gateway.
  ///
  /// - Returns: the policies that bear on it.
  public mutating func add(responsePoliciesFor request: RequestHead, isHTTPS: Bool, at listener: GatewayListener)
    -> [ResponsePolicy]
  {
    let route = Router.find(request, RequestContext(port: listener.port, isHTTPS: isHTTPS), in: listener.table)?.route
    let host = request.headers.copy(request.host)
    guard let policy = listener.responsePolicy(on: route, host: host) else { return [] }
    if let compressors = policy.compressors, !compressors.isEmpty {
      let codings = compressors.map(\.library.coding).joined(separator: ", ")
      policies.append(Policy(name: "compression", value: "\(codings) (BackendTrafficPolicy \(policy.name))"))
    }
    for rule in policy.overrides ?? [] {
      policies.append(Policy(name: "error page", value: "\(rule.words) (BackendTrafficPolicy \(rule.policy))"))
    }
    guard policy.inherits, let parent = listener.responsePolicy(on: nil, host: host), parent.name != policy.name else {
      return [policy]
    }
    return [policy, parent]
  }
}

extension ResponseOverride {
  public var words: String {
    let codes = statuses.map { $0.count == 1 ? "\($0.lowerBound)" : "\($0.lowerBound)-\($0.upperBound)" }
    var words = "for \(codes.isEmpty ? "any status" : codes.joined(separator: ", "))"
    if source != .all { words += source == .local ? " of the mesh" : " of the application" }
    if !headers.isEmpty { words += " with " + headers.map { String(decoding: $0.name, as: UTF8.self) }.joined(separator: ", ") }
    switch action {
    case .page(let page): return words + (page.status.map { ", sent as \($0)" } ?? "")
    case .redirect(let host, _, let path, _): return "\(words), fetched from \(host ?? "")\(path ?? "")"
    }
  }
}
