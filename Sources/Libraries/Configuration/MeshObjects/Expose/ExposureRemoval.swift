import SnapshotModel

/// Plans `expose --remove`. A host's TLS Secret stays, so that it needs no new certificate if it returns.
public struct ExposureRemoval: Sendable {
  public private(set) var change: ExposureChange

  /// - Parameters:
  ///   - path: if set, only the rule for this path prefix is removed.
  ///   - trial: the dry run of the same removal, planned without a `trial`. A host whose requests went to another Gateway in that
  ///     dry run is kept closed.
  public init(of names: [String], path: String?, in namespace: String, among all: [MeshObject], after trial: GatewayComparison?)
  {
    change = ExposureChange(in: namespace, among: all)
    let exposed = ExposedHost.all(among: all)
    for name in names where !exposed.contains(where: { $0.host == name && $0.namespace == namespace }) {
      let place = exposed.first { $0.host == name }.map { "add -n \($0.namespace)" }
      change.refusals.append("\(name) is not exposed in the namespace \(namespace); \(place ?? "see: mesh-node expose --list")")
    }
    for host in exposed where host.namespace == namespace {
      // A host that only redirects to a removed one goes with it.
      let isSecondName = path == nil && host.routes.count == 1 && host.routes[0].redirect.map(names.contains) == true
      guard names.contains(host.host) || isSecondName else { continue }
      change.concern(host.host, HostOptions())
      if let path { remove(path, of: host) } else { remove(host, after: trial) }
    }
    change.dropUnusedEntries()
  }

  private mutating func remove(_ host: ExposedHost, after trial: GatewayComparison?) {
    let names = change.own(host.gateway).map(Exposure.hosts) ?? []
    let fallsToOtherGateway: Bool = (trial?.holders ?? []).contains { holder in
      guard names.contains(where: { HostName.covers($0, holder.host) }), holder.before != holder.after else { return false }
      return holder.fallsToWildcard || (trial?.gains ?? []).contains { $0.host == holder.host }
    }
    var keys = change.keys(onlyOf: host)
    if fallsToOtherGateway, !host.isClosed, let gateway = change.own(host.gateway) {
      close(host, like: gateway)
      keys.removeAll { $0.kind == .kubernetesGateway }
      change.remarks.append(
        "\(host.host) stays closed, because another Gateway would get its requests; to hand it over, run this command again"
      )
    }
    change.drop(keys + [false, true].map { HostPolicy.secret(of: host.host, in: host.namespace, isOfPasswords: $0) })
  }

  /// Reserves the host names with listeners that have no routes. TLS passthrough listeners need no certificate.
  private mutating func close(_ host: ExposedHost, like gateway: MeshObject) {
    let listeners = HostListener.all(of: gateway).filter { $0.protocol.hasPrefix("HTTP") }.enumerated().map { index, old in
      let isSecure = old.protocol == "HTTPS"
      let isMain = isSecure && old.host == host.host && old.port == host.httpsPort
      let name = HostListener.closedName + (isMain ? "" : "-\(index)")
      let listener = HostListener(name: name, protocol: isSecure ? "TLS" : "HTTP", port: old.port, host: old.host)
      return listener.tree(tls: isSecure ? .map([("mode", .text("Passthrough"))]) : nil)
    }
    let spec: [(String, YAMLNode)] = [("gatewayClassName", .text(GatewayAPI.className)), ("listeners", .list(listeners))]
    change.write(Exposure.document(.kubernetesGateway, host.gateway.name, in: host.namespace, spec)) {
      $0.tree.putting(.list(listeners), at: ["spec", "listeners"])
    }
  }

  private mutating func remove(_ path: String, of host: ExposedHost) {
    guard host.routes.contains(where: { $0.path == path }), host.routes.count > 1, let route = change.own(host.route) else {
      let isOnly = host.routes.map(\.path) == [path]
      return change.refusals.append(
        isOnly ? "\(path) is the only route of \(host.host); leave out --path" : "\(host.host) has no --path \(path)")
    }
    if !host.options.isEmpty { change.remarks.append("\(host.host) keeps its options: \(host.options.joined(separator: " "))") }
    let place: ArraySlice<String> = ["spec", host.isIstio ? "http" : "rules"]
    let kept = route.tree.nodes(at: place).filter { ExposedRoute.path(of: $0) != path }
    change.write(Exposure.Document(key: route.key, tree: route.tree.putting(.list(kept), at: place)))
  }
}
