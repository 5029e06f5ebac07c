/// Finds the guards that one host would lose by a run of `expose`.
struct HostChange {
  /// The host's objects in the other API, each with what a first run would write in its place.
  let obsolete: [(stored: MeshObject, fresh: YAMLNode)]

  private let update: ExposureUpdate
  /// Makes the obsolete objects say what they would without edits.
  private let reference: ExposureUpdate
  /// The host's Gateway and its route to the service, as they are to be written.
  private let new: [MeshObject]
  private let ways: GatewayWays
  private let dedicated: Set<ObjectKey>

  private var host: String { update.host }
  private var gateway: MeshObject? { new.first { $0.key.kind == .gateway || $0.key.kind == .kubernetesGateway } }
  private var route: MeshObject? { new.first { $0.key.kind == .httpRoute || $0.key.kind == .virtualService } }

  init(_ update: ExposureUpdate, to written: [MeshObject], in ways: GatewayWays, dedicated: Set<ObjectKey>) {
    var other: Exposure = update.exposure
    other.isIstio.toggle()
    other.addresses = []
    other.options = HostOptions()
    let former: MeshObject? = other.objects(for: update.host).first(where: \.isGateway).flatMap { ways.objects[$0.key] }
    let ports: ExposureUpdate.Ports = ExposureUpdate(other, host: update.host, gateway: former).former
    other.plainPort = ports.plain ?? other.plainPort
    other.securePort = ports.secure ?? other.securePort
    let own: [(stored: MeshObject, fresh: YAMLNode)] = other.objects(for: update.host).compactMap { fresh in
      guard let stored = ways.objects[fresh.key], Exposure.hasWritten(stored), !written.contains(where: { $0.key == fresh.key })
      else { return nil }
      return (stored, fresh.tree)
    }
    // A Certificate alone may serve the same host in another namespace.
    obsolete = own.contains { $0.stored.key.kind != .certificate } ? own : []
    reference = ExposureUpdate(other, host: update.host, gateway: former)
    new = written.filter { $0.key.kind != .certificate && $0.key.name == Exposure.name(of: update.host) }
    self.update = update
    self.ways = ways
    self.dedicated = dedicated
  }

  var losses: [String] { (lostByChangeOfAPI + lostByChangeOfPort + lostByTakingOver).removingRepeats() }

  /// The policies that will hold for the host.
  private var kept: Set<ObjectKey> { Set(ways.policies(on: new, wholly: true).map(\.key)) }

  // MARK: The other API

  private var lostByChangeOfAPI: [String] {
    if obsolete.isEmpty { return [] }
    let old: [MeshObject] = obsolete.map(\.stored)
    let keys: Set<ObjectKey> = Set(old.map(\.key))
    let kept: Set<ObjectKey> = self.kept
    var found: [String] = obsolete.compactMap { stored, fresh in
      edit(of: stored, from: fresh).map { "the edit of \(stored.key) at \($0) would be lost" }
    }
    for policy in ways.policies(on: old) where !kept.contains(policy.key) {
      let canFollow: Bool = policy.key.kind == .securityPolicy || policy.key.kind == .backendTrafficPolicy
      let remedy: String = canFollow ? route.map { "; add \($0.key) to its targetRefs first" } ?? "" : ""
      found.append("\(policy.key) would no longer apply\(remedy)")
    }
    for way in ways.all where !keys.contains(way.route.key) && way.objects.contains(where: { keys.contains($0.key) }) {
      found.append("\(way.route.key) would no longer be served")
    }
    found += keys.intersection(dedicated).map { "\($0) would leave its own gateways and their policies" }
    let api: String = update.exposure.isIstio ? "Istio's API, which has its ports now" : "the Gateway API"
    return found.map { "\(host) has to move to \(api), and \($0)" }
  }

  private func edit(of stored: MeshObject, from fresh: YAMLNode) -> FieldPath? {
    guard let tree = try? reference.updated(stored, like: fresh) else { return .spec }
    let compared: YAMLNode = tree.changing(["metadata"]) { metadata in
      let others: YAMLNode? = metadata["annotations"]?.setting(Exposure.retryAnnotation, to: nil)
      return metadata.setting("annotations", to: DocumentTree(others).entries.isEmpty ? nil : others)
    }
    // Version 0.2.0 wrote other redirects.
    let former: YAMLNode = fresh.changing(["spec", "http", "redirect"]) { $0.setting("redirectCode", to: nil) }
      .changing(["spec", "rules", "filters", "requestRedirect", "statusCode"]) { _ in .number(301) }
    return compared.firstDifference(from: former) == nil ? nil : compared.firstDifference(from: fresh)
  }

  // MARK: Other ports

  private var lostByChangeOfPort: [String] {
    let former: MeshObject? = obsolete.map(\.stored).first { $0.key.kind == .gateway || $0.key.kind == .kubernetesGateway }
    let moves: [(from: UInt16, to: UInt16)] = update.moves + ExposureUpdate(update.exposure, host: host, gateway: former).moves
    if moves.isEmpty { return [] }
    let stored: [MeshObject] = new.compactMap { ways.objects[$0.key] }
    let attached: [MeshObject] = ways.all.filter { $0.gateway.key == gateway?.key }.flatMap(\.objects)
    let all: [MeshObject] = stored + attached + ways.policies(on: new + attached) + ways.policiesOfDefaultGateway
    return all.flatMap { object -> [String] in
      let lists: [[String]] = Self.conditions(of: object).flatMap { Self.lists(in: DocumentTree($0)) }
      return moves.filter { move in lists.contains { names(move.from, $0) != names(move.to, $0) } }.map {
        "\(host) would move from port \($0.from) to \($0.to), which \(object.key) treats differently; "
          + "keep the port with --http-port or --https-port, or change that object first"
      }
    }
  }

  /// The parts of an object in which a number can mean a port of the gateway.
  private static func conditions(of object: MeshObject) -> [YAMLNode] {
    let tree: YAMLNode = object.tree
    switch object.key.kind {
    case .kubernetesGateway: return tree.nodes(at: ["spec", "tls"])
    case .httpRoute, .grpcRoute: return tree.nodes(at: ["spec", "parentRefs"])
    case .virtualService:
      return tree.nodes(at: ["spec", "http"]).filter { !ExposureUpdate.isRedirect($0) }.flatMap { $0.nodes(at: ["match"]) }
    case .authorizationPolicy: return tree.nodes(at: ["spec", "rules"])
    case .envoyFilter: return tree.nodes(at: ["spec", "configPatches", "match"])
    case .wasmPlugin, .trafficExtension: return tree.nodes(at: ["spec", "match"])
    default: return []
    }
  }

  /// Every list of values; a value by itself is a list of one.
  private static func lists(in tree: DocumentTree) -> [[String]] {
    if let text = tree.text { return [[text]] }
    let inner: [DocumentTree] = tree.entries.map(\.value) + tree.items.filter { $0.text == nil }
    return [tree.texts] + inner.flatMap { lists(in: $0) }
  }

  /// Also as part of a host, or of Istio's name for a listener or its routes. Clients leave the usual ports out of a host.
  private func names(_ port: UInt16, _ values: [String]) -> Bool {
    values.contains { value in
      if value == "\(host):*" || value == "\(host)*" { return true }
      if value != "*", HostName.covers(value.lowercased(), host) { return port == 80 || port == 443 }
      return ["\(port)", "http.\(port)"].contains(value) || value.hasSuffix(":\(port)") || value.hasSuffix("_\(port)")
        || value.hasPrefix("https.\(port).")
    }
  }

  // MARK: Other ways

  /// A listener or route for exactly this host wins over a wildcard, and so takes the host from that wildcard's guards.
  private var lostByTakingOver: [String] {
    let isServed: Bool = new.allSatisfy { ways.objects[$0.key] != nil }
    let ports: Set<UInt16> = isServed ? Set(update.moves.map(\.to)) : [update.exposure.plainPort, update.exposure.securePort]
    let kept: Set<ObjectKey> = self.kept.union(new.map(\.key))
    return otherWays.filter { $0.serves(host, atAnyOf: ports) && sharesGateways(with: $0.gateway) }.flatMap { way in
      ways.guards(of: way).filter { !kept.contains($0) }.map {
        "\(way.route.key) serves \(host) now, and the new route would pass by the access control of \($0)"
      }
    }
  }

  private var otherWays: [GatewayWays.Way] {
    let own: Set<ObjectKey> = Set(obsolete.map(\.stored.key) + update.exposure.objects(for: host).map(\.key))
    return ways.all.filter { !own.contains($0.route.key) }
  }

  private func sharesGateways(with other: MeshObject) -> Bool {
    if other.key == gateway?.key { return true }
    switch other.spec {
    case .gateway(let spec): return Labels.match(spec.selector, GatewayDefinition.nodeDefault.labels)
    case .kubernetesGateway(let spec):
      guard case .kubernetesGateway(let own)? = gateway?.spec, !own.askedAddresses.isEmpty, !spec.askedAddresses.isEmpty else {
        return !dedicated.contains(other.key)
      }
      return own.askedAddresses.contains(where: spec.askedAddresses.contains)
    default: return false
    }
  }

  var remarks: [String] { rivals + guardedNames }

  /// The same host of `expose` in other namespaces.
  private var rivals: [String] {
    let ports: Set<UInt16> = [update.exposure.securePort]
    return otherWays.filter { way in
      way.gateway.key.namespace != update.exposure.namespace && Exposure.hasWritten(way.gateway)
        && way.gateway.key.name == Exposure.name(of: host) && way.serves(host, atAnyOf: ports)
        && sharesGateways(with: way.gateway)
    }.map { "\(host) is also exposed in the namespace \($0.gateway.key.namespace), and only one of the two is served" }
  }

  /// For an open host, the other names under which its service is guarded.
  private var guardedNames: [String] {
    guard let gateway, let route, !update.exposure.options.addsGuard else { return [] }
    let own = GatewayWays.Way(
      gateway: gateway, listeners: GatewayWays.listeners(of: gateway), route: route, delegates: [], routeHosts: [host])
    guard ways.guards(of: own).isEmpty else { return [] }
    let shared: [MeshObject] = ways.policiesOfDefaultGateway
    let service: String = update.exposure.backend.service
    return otherWays.filter { $0.gateway.key != gateway.key && $0.services.contains(service) }.compactMap { way -> String? in
      let byHost: MeshObject? = shared.first { policy in
        !Self.names(host: host, in: policy) && way.hosts.contains { Self.names(host: $0, in: policy) }
      }
      return (ways.guards(of: way).first ?? byHost?.key).map {
        "\($0) guards \(update.exposure.service) at \(way.hosts.removingRepeats().joined(separator: ", ")), "
          + "but not at \(host), whose route is \(route.key)"
      }
    }.removingRepeats()
  }

  private static func names(host: String, in policy: MeshObject) -> Bool {
    guard case .authorizationPolicy(let spec) = policy.spec else { return false }
    return spec.rules.flatMap(\.to).flatMap(\.hosts.any).contains { written in
      HostName.covers(written.lowercased().split(separator: ":").first.map(String.init) ?? written, host)
    }
  }
}
