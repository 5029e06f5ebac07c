import Membership
import MeshActors
import MeshObjects
import Primitives
import SnapshotModel
import Trials

/// Finds the calls that an object affects: at callers for routes, at servers for policies, at gateways for Gateways.
///
/// It reads the few fields that the kinds share from their canonical form. Where it cannot tell, it takes in more calls.
struct TrialReach {
  private typealias Pattern = TrialScope.Pattern
  private static let json = JSONValue.Limits(bytes: 1 << 20, depth: 128, values: 1 << 20)

  let workloads: [WorkloadRegistryEntry]
  /// The whole configuration.
  let stored: [MeshObject]
  let rootNamespace: String

  func scope(of objects: [MeshObject]) -> TrialScope { TrialScope(objects.flatMap(patterns)) }

  static func spec(of object: MeshObject) -> JSONValue {
    (try? JSONValue(parsing: object.canonical, limits: json))?["spec"] ?? .null
  }

  private func patterns(of object: MeshObject) -> [Pattern] {
    let spec = Self.spec(of: object)
    let namespace = object.key.namespace
    switch object.key.kind {
    case .authorizationPolicy, .peerAuthentication, .requestAuthentication, .wasmPlugin, .trafficExtension, .telemetry:
      return selected(by: spec, in: namespace)
    case .envoyFilter:
      return selected(by: spec, in: namespace) + [Pattern(.sent, from: reach(of: namespace))]
    case .sidecar: return [Pattern(.sent, from: reach(of: namespace))]
    case .gateway, .kubernetesGateway, .listenerSet, .gatewayClass, .ingress, .ingressClass: return [Pattern(.gateway)]
    case .virtualService:
      let gateways = spec["gateways"]?.array?.compactMap(\.string) ?? []
      let sides = sides(mesh: gateways.isEmpty || gateways.contains("mesh"), gateways: gateways.contains { $0 != "mesh" })
      let routes = ["http", "tcp", "tls"].flatMap { spec[$0]?.array ?? [] }.flatMap { $0["route"]?.array ?? [] }
      // Include the route's own hosts, since that is where workloads' calls go before the change.
      return calls(at: sides, to: routes.compactMap { $0["destination"]?["host"]?.string }, in: namespace)
        + calls(at: sides.filter { $0 == .sent }, to: spec["hosts"]?.array?.compactMap(\.string) ?? [], in: namespace)
    case .httpRoute, .grpcRoute, .tlsRoute, .tcpRoute:
      let kinds = spec["parentRefs"]?.array?.map { $0["kind"]?.string ?? "Gateway" } ?? []
      let sides = sides(mesh: kinds.contains { $0.hasPrefix("Service") }, gateways: kinds.contains { !$0.hasPrefix("Service") })
      let backends = (spec["rules"]?.array ?? []).flatMap { $0["backendRefs"]?.array ?? [] }
      func host(_ reference: JSONValue) -> String {
        "\(reference["name"]?.string ?? "*").\(reference["namespace"]?.string ?? namespace).svc."
      }
      let parents = (spec["parentRefs"]?.array ?? []).filter { $0["kind"]?.string == "Service" }
      return calls(at: sides, to: backends.map(host), in: namespace)
        + calls(at: parents.isEmpty ? [] : [.sent], to: parents.map(host), in: namespace)
    case .destinationRule: return calls(at: [.sent, .gateway], to: [spec["host"]?.string ?? "*"], in: namespace)
    case .serviceEntry:
      return calls(at: [.sent, .gateway], to: spec["hosts"]?.array?.compactMap(\.string) ?? [], in: namespace)
    case .service: return calls(at: [.sent, .gateway], to: [object.key.name], in: namespace)
    case .canary:
      guard case .canary(let canary) = object.spec else { return [Pattern(.sent), Pattern(.gateway)] }
      return calls(at: [.sent, .gateway], to: [canary.service], in: namespace)
    default: return [Pattern(.sent), Pattern(.gateway)]
    }
  }

  /// The namespace that an object applies to. For the root namespace it is empty, which a pattern takes for all namespaces.
  private func reach(of namespace: String) -> String { namespace == rootNamespace ? "" : namespace }

  private func sides(mesh: Bool, gateways: Bool) -> [TrialPair.Side] {
    var sides: [TrialPair.Side] = []
    if mesh { sides.append(.sent) }
    if gateways { sides.append(.gateway) }
    return sides
  }

  /// The calls to these hosts, as counted at each side. A host is `NAME`, `NAME.NAMESPACE.svc…` or an outside name. A wildcard,
  /// or no host at all, matches every call.
  private func calls(at sides: [TrialPair.Side], to hosts: [String], in namespace: String) -> [Pattern] {
    sides.flatMap { side in
      (hosts.isEmpty ? ["*"] : hosts).map { host in
        let labels = (ExportedService.wholeHost(of: host) ?? host).split(separator: ".").map(String.init)
        if host.contains("*") { return Pattern(side) }
        if labels.count == 1 { return Pattern(side, to: namespace, host) }
        return labels.count > 2 && labels[2] == "svc" ? Pattern(side, to: labels[1], labels[0]) : Pattern(side, host)
      }
    }
  }

  /// The calls to the workloads that a policy selects, and those through the gateways among them.
  private func selected(by spec: JSONValue, in namespace: String) -> [Pattern] {
    let scope = reach(of: namespace)
    let targets = (spec["targetRefs"]?.array ?? []) + [spec["targetRef"]].compactMap(\.self)
    guard targets.isEmpty else {
      return targets.map { target in
        switch target["kind"]?.string {
        case "Service": Pattern(.received, to: namespace, target["name"]?.string ?? "")
        case "ServiceEntry": Pattern(.sent)
        default: Pattern(.gateway)
        }
      }
    }
    guard case .object(let wanted)? = spec["selector"]?["matchLabels"] ?? spec["workloadSelector"]?["labels"], !wanted.isEmpty
    else {
      return [Pattern(.received, to: scope), Pattern(.gateway, from: scope)]
    }
    return workloads.filter { scope.isEmpty || $0.namespace.string == scope }.flatMap { entry -> [Pattern] in
      let workloadNamespace = entry.namespace.string
      let labels = entry.selectableLabels
      guard wanted.allSatisfy({ labels[$0.key] == $0.value.string }) else { return [] }
      if entry.isGateway { return [Pattern(.gateway, from: workloadNamespace)] }
      let services = stored.filter { object in
        guard object.key.namespace == workloadNamespace, case .service(let service) = object.spec else { return false }
        return !service.selector.isEmpty && service.selector.allSatisfy { labels[$0.key] == $0.value }
      }
      return (["\(entry.service)", "\(entry.name)"] + services.map(\.key.name)).map {
        Pattern(.received, to: workloadNamespace, $0)
      }
    }
  }
}
