import MeshCompiler
import MeshObjects
import Primitives
import SnapshotModel

/// Names the gateway ports that a change opens or closes.
struct GatewayPortReview {
  private struct Port: Hashable {
    let gateway: String
    let place: GatewayBinding
  }

  /// The open ports, each with the Gateways and Ingresses that it serves.
  private typealias Ports = [Port: Set<ObjectKey>]

  /// The most objects or ports that a sentence lists; more would obscure its end.
  private static let namesShownMax: Int = 3
  /// The most ports that a reply names, which is what four Gateways can have.
  private static let portsShownMax: Int = 256

  private let change: GatewayChange
  private let sites: [GatewaySite]
  private let dryRun: GatewayDryRun

  /// Nil for a change of routes and policies, which open no port, and while no gateway runs.
  init?(of change: GatewayChange, sites: [GatewaySite], dryRun: () -> GatewayDryRun?) {
    let decidesPorts = change.changed.contains { GatewayDisplacement.kinds.contains($0.key.kind) }
    guard decidesPorts, !sites.isEmpty, let run = dryRun() else { return nil }
    self.change = change
    self.sites = sites
    self.dryRun = run
  }

  var findings: [Finding] {
    // Other objects may keep a port open. Compiling all of them is costly, but few changes get that far.
    if findings(among: sample).isEmpty { return [] }
    let found = findings(among: change.ofAllHosts)
    if found.count <= Self.portsShownMax { return found }
    return found.prefix(Self.portsShownMax) + [Self.note("further ports open or close")]
  }

  /// The objects of the changed hosts, thinned out for a quick first check. All Ingresses share the same two ports, so of the
  /// unchanged Ingresses only one with TLS and one without are kept.
  private var sample: [StoredObject] {
    let mayMoveIngresses = change.changed.contains { [.ingressClass, .service, .configMap, .namespace].contains($0.key.kind) }
    if mayMoveIngresses { return change.related }
    let edited = Set(change.changed.map(\.key))
    // The values of `hasTLS` for which an unchanged Ingress has been kept.
    var sampledKinds: Set<Bool> = []
    return change.related.filter { stored in
      guard case .ingress(let ingress) = stored.object.spec, !edited.contains(stored.key) else { return true }
      let hasTLS = !ingress.tls.isEmpty
      return sampledKinds.insert(hasTLS).inserted
    }
  }

  private func findings(among objects: [StoredObject]) -> [Finding] {
    let versions = dryRun.versions(
      of: objects.filter { GatewayDisplacement.kinds.contains($0.key.kind) },
      writing: change.written.filter { GatewayDisplacement.kinds.contains($0.key.kind) }, deleting: change.deleted,
      assumesCertificates: false)
    let found = versions.flatMap { findings(from: ports(of: $0.before), to: ports(of: $0.after)) }
    return found.removingRepeats().sorted { $0.severity > $1.severity }
  }

  private func ports(of snapshot: MeshSnapshot) -> Ports {
    var found: Ports = [:]
    for listener in snapshot.gateways + snapshot.envoyGateways {
      let workload = snapshot.workloads[snapshot.localWorkloads[listener.localWorkload].workload]
      // The dry run assumes a default gateway where none runs.
      guard sites.contains(where: { $0.name == workload.name && $0.namespace == workload.namespace }) else { continue }
      let port = Port(gateway: workload.name, place: listener.place)
      found[port, default: []].formUnion(listener.keys.map { $0.kind == .gateway ? IngressRules.origin(of: $0) : $0 })
    }
    return found
  }

  private func findings(from before: Ports, to after: Ports) -> [Finding] {
    let all = Set(before.keys).union(after.keys).sorted {
      ($0.gateway, $0.place.port, $0.place.name) < ($1.gateway, $1.place.port, $1.place.name)
    }
    let newPorts = movedByService(from: before, to: after)
    return all.compactMap { port in
      let subject = "port \(port.place.name) of the gateway \(port.gateway)"
      let departed = (before[port] ?? []).subtracting(after[port] ?? [])
      let moved = departed.filter { newPorts[$0] != nil }
      if let names = names(of: moved) {
        let newPortNames = Set(moved.flatMap { newPorts[$0] ?? [] }).sorted().listed(atMost: Self.namesShownMax)
        return Finding(
          severity: .warning, code: Finding.Code.gatewayPort,
          reason: "\(subject) closes for \(names): a change of the gateway's Service moves that to \(newPortNames)",
          hint: "a gateway opens the Service's targetPort, and no load balancer leads the old port there")
      }
      if after[port] == nil { return names(of: departed).map { Self.note("\(subject) closes for \($0)") } }
      if before[port] == nil { return names(of: after[port] ?? []).map { Self.note("\(subject) opens for \($0)") } }
      return nil
    }
  }

  /// The new ports of the Gateways that a changed Service moves. A Gateway whose own `spec` is edited is skipped: its move is intended.
  private func movedByService(from before: Ports, to after: Ports) -> [ObjectKey: [String]] {
    guard change.changed.contains(where: { $0.key.kind == .service }) else { return [:] }
    // `changed` has two versions of an object that is updated, and one of an object that is created or deleted.
    let versions = Dictionary(grouping: change.changed, by: \.key)
    let edited = Set(versions.filter { $0.value.count == 1 || $0.value[0].spec != $0.value[1].spec }.keys)
    var found: [ObjectKey: [String]] = [:]
    for (port, served) in after {
      for key in served.subtracting(before[port] ?? []).subtracting(edited) { found[key, default: []].append(port.place.name) }
    }
    return found
  }

  /// Lists the objects that the change's author may know of; nil if there are none.
  private func names(of keys: Set<ObjectKey>) -> String? {
    let visible = keys.filter { change.mayName($0.namespace) }.sorted().map(\.description)
    return visible.isEmpty ? nil : visible.listed(atMost: Self.namesShownMax)
  }

  private static func note(_ reason: String) -> Finding {
    Finding(severity: .info, code: Finding.Code.gatewayPort, reason: reason)
  }
}
