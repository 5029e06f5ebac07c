import Cluster
import Consensus
import Membership
import MeshCompiler
import MeshObjects
import Primitives
import Sites
import SnapshotModel
import Synchronization

/// Checks the current guards (access-control objects) against the registered workloads, for `get`, `status` and `analyze`.
public struct GuardSurvey: Sendable {
  private let objects: [StoredObject]
  private let settings: ReferenceRules.Settings

  package init(_ view: ClusterView, _ known: GuardObjects, _ mesh: MeshSettings, _ sites: [SiteView]) {
    var settings = ReferenceRules.Settings(registeredIn: view, domain: mesh.domain)
    settings.isolatesTenants = view.control.settings.isolatesTenants ?? mesh.isolatesTenants
    settings.trustDomain = WorkloadDomains(in: view.control, nodeDomain: mesh.trustDomain).current
    settings.teams = view.control.rights.teamNames
    settings.guardsOfAllHosts = MigratedGuards(in: view.control).candidates
    self.settings = settings.importing(from: sites)
    objects = known.all(in: view.control)
  }

  /// The gaps in access control that leave something unprotected.
  public var gaps: [GuardGap] { GuardCoverage(objects, settings: settings).all.filter { $0.effect != .remark } }

  public func closedGateways(in view: ClusterView) -> [ClosedGateway] {
    let places = view.gateways.map {
      ClosedGateway.Place(
        GatewaySite($0, hosts: $0.nodeAddresses), node: $0.node.string, isLive: view.member($0.node)?.state.isLive == true)
    }
    return ClosedGateway.all(among: objects, at: places, dedications: GatewayDedications(in: view.control).nodes, settings)
  }

  public var liftObstacles: LiftObstacles { LiftObstacles(objects, settings: settings) }

  public var undiscoveredHosts: [String: String] { DiscoveredNamespaces.hiddenHosts(of: objects, settings) }

  public func facts(in control: ControlState) -> LiveGuardFacts {
    let ages = control.objects.compactMap { key, record in
      ObjectKind(rawValue: key.kind).map {
        (ObjectKey(kind: $0, namespace: key.namespace, name: key.name), record.created.number)
      }
    }
    return LiveGuardFacts(settings, created: ages)
  }
}

/// The compiler's input objects that affect access control. Reading them does not wait for the compiler.
package final class GuardObjects: SnapshotInput {
  private let known: Mutex<(revision: LogIndex?, objects: [ObjectKey: StoredObject])> = Mutex((nil, [:]))

  package init() {}

  package func prepare(_ round: inout SnapshotRound, _ compiler: inout SnapshotCompiler) {
    known.withLock { known in
      known.revision = round.control.revision
      let new: [StoredObject]
      switch round.objects {
      case .everything(let objects):
        known.objects = [:]
        new = objects
      case .some(let gone, let put):
        for key in gone { known.objects[key] = nil }
        new = put
      }
      for object in new where ClosedGateway.kinds.contains(object.key.kind) { known.objects[object.key] = object }
    }
  }

  /// Returns the state's objects that guards depend on. Only those that the compiler has not seen yet are decoded.
  func all(in control: ControlState) -> [StoredObject] {
    let (revision, objects) = known.withLock { ($0.revision, $0.objects) }
    return control.objects.compactMap { key, record -> StoredObject? in
      guard let kind = ObjectKind(rawValue: key.kind), ClosedGateway.kinds.contains(kind) else { return nil }
      if let revision, record.version <= revision,
        let same = objects[ObjectKey(kind: kind, namespace: key.namespace, name: key.name)]
      {
        return same
      }
      return (try? MeshObject.decode(canonical: record.bytes)).map { StoredObject($0, created: record.created.number) }
    }
  }
}

extension ReferenceRules.Settings {
  /// Creates settings from the registry's workloads and their implied services, including those now without workloads.
  init(registeredIn view: ClusterView, domain: String) {
    self.init(domain: domain)
    workloads = []
    gatewaySites = view.gateways.map { GatewaySite($0, hosts: $0.nodeAddresses) }
    for placed in view.registry.workloads(live: []) {
      let labels = placed.entry.selectableLabels
      var workload = Workload(namespace: placed.entry.namespace.string, labels: labels)
      workload.service = placed.entry.service.string
      workload.ports = placed.entry.ports.map {
        Workload.Port(
          name: $0.name, servicePort: $0.servicePort, port: $0.port, protocol: PortProtocol(rawValue: $0.appProtocol) ?? .auto)
      }
      if placed.entry.isGateway {
        if !gateways.contains(workload) { gateways.append(workload) }
        if XDSRole(labels: labels) != nil { continue }
      } else {
        workloads?.insert(workload)
      }
      let hosts = ([placed.entry.service.string] + FailoverLabels.results(in: labels).keys).map {
        "\($0).\(placed.entry.namespace).svc.\(domain)"
      }
      let hasUsualPorts = placed.entry.isGateway && placed.entry.ports.isEmpty && GatewayLabels.isDefault(labels)
      let servicePorts =
        hasUsualPorts ? GatewayDefinition.defaultPorts.map(\.port) : placed.entry.ports.map({ $0.servicePort ?? $0.port })
      for port in servicePorts {
        registeredHosts.formUnion(hosts)
        for host in hosts { registeredPorts[host, default: []].insert(port) }
      }
    }
    // The address table remembers the ports of a service whose workloads have all stopped, in a `PortRecord`.
    let addresses = view.control.addresses
    for record in addresses.compactMap({ PortRecord(name: $0.key) }) where addresses[record.host] != nil {
      guard registeredHosts.insert(record.host).inserted else { continue }
      stoppedHosts.insert(record.host)
      registeredPorts[record.host] = Set(record.ports.map(\.number)).subtracting([OtherPorts.number])
    }
  }
}
