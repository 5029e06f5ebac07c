import Cluster
import Consensus
import FeatureSupport
import Membership
import MeshActors
import MeshObjects
import Primitives
import SnapshotModel
import Transport
import Trials

/// Plans a trial of a validated change: rejects unsuitable objects, and queries all nodes for the affected traffic.
public struct TrialPlanner: Sendable {
  private let confinement: Confinement
  private let cluster: ConnectedCluster
  private let snapshots: SnapshotPublisher

  package init(cluster: ConnectedCluster, snapshots: SnapshotPublisher, confinement: Confinement) {
    self.confinement = confinement
    self.snapshots = snapshots
    self.cluster = cluster
  }

  /// - Parameter changed: the objects that differ from those of `control`.
  public func plan(_ changed: [MeshObject], seconds: Int, on named: [NodeName], over control: ControlState) async throws
    -> Trial
  {
    guard changed.count <= TrialLimits.objectsMax, changed.reduce(0, { $0 + $1.canonical.count }) <= TrialLimits.objectBytesMax
    else {
      throw MeshError(
        .tooLarge,
        "a trial changes at most \(TrialLimits.objectsMax) objects with \(TrialLimits.objectBytesMax >> 10) KiB in all")
    }
    var decoded = await snapshots.decoded
    let stored = decoded.objects(of: control, secrets: cluster.secrets).map(\.object)
    let keys = Set(changed.map(\.key))
    let replaced = stored.filter { keys.contains($0.key) }
    for object in changed {
      guard let reason = Self.refusal(of: object, replacing: replaced.first { $0.key == object.key }) else { continue }
      throw MeshError(.invalid, "\(object.key) cannot be tried: \(reason); apply it by itself first")
    }
    if let reason = Self.blindSpot(of: changed, replacing: replaced, beside: stored.filter { !keys.contains($0.key) }) {
      throw MeshError(.invalid, reason)
    }
    let view = cluster.view
    let reach = TrialReach(
      workloads: view.registry.workloads(live: []).map(\.entry), stored: stored,
      rootNamespace: confinement.feed.rules.rootNamespace)
    let scope = reach.scope(of: changed + replaced)
    let questions = Dictionary(uniqueKeysWithValues: view.aliveNodes.map { ($0, TrialQuestion(about: scope)) })
    let answers = await cluster.ask(questions)
    do throws(TrialSelection.Refusal) {
      var trial = Trial(
        number: TrialRecords(control).nextNumber, seconds: seconds,
        on: try TrialSelection(named: named, among: answers, control),
        scope: scope,
        objects: changed.map { Trial.Object(ObjectPut(key: RecordKey($0.key), bytes: $0.canonical), over: control) })
      let new = WrittenTimeouts(in: changed)
      let old = WrittenTimeouts(in: replaced)
      trial.limitsResponses = !new.ofResponses.isSubset(of: old.ofResponses)
      trial.limitsConnections = !new.ofConnections.isSubset(of: old.ofConnections)
      return trial
    } catch { throw MeshError(.invalid, error.reason) }
  }

  private static func addresses(of object: MeshObject?) -> [GatewayAPI.Address] {
    if case .kubernetesGateway(let gateway)? = object?.spec { gateway.addresses } else { [] }
  }

  private static func ports(of object: MeshObject) -> [UInt16] {
    switch object.spec {
    case .gateway(let gateway): gateway.servers.map(\.port)
    case .kubernetesGateway(let gateway): gateway.listeners.map(\.port)
    case .listenerSet(let set): set.listeners.map(\.port)
    default: []
    }
  }

  /// Detects a change whose effect would not show in any counts of the trial nodes.
  private static func blindSpot(of changed: [MeshObject], replacing replaced: [MeshObject], beside others: [MeshObject])
    -> String?
  {
    let remaining = Set((changed + others).flatMap { ports(of: $0) })
    for old in replaced {
      if let port = ports(of: old).first(where: { !remaining.contains($0) }) {
        return "\(old.key) cannot be tried: it closes port \(port), and refused connections cannot be counted; "
          + "keep that port in the trial, and remove it without one when its clients have moved"
      }
      guard case .service(let before) = old.spec,
        case .service(let after)? = changed.first(where: { $0.key == old.key })?.spec, before.selector != after.selector
      else { continue }
      for other in others where other.key.namespace == old.key.namespace {
        guard case .canary(let canary) = other.spec, canary.service == old.key.name else { continue }
        return "\(old.key) cannot be tried: \(other.key) analyzes a new selector, which gets no request in a trial; "
          + "apply it without --trial, and see: mesh-node rollout status \(old.key.name) -n \(old.key.namespace)"
      }
    }
    return nil
  }

  /// Refuses objects that must be the same on all nodes, since they cannot be tried on only some.
  private static func refusal(of object: MeshObject, replacing old: MeshObject?) -> String? {
    if object.key.kind == .secret { return "keys and authorities cannot differ between nodes" }
    if object.key.kind == .canary { return "it analyzes releases on all nodes by itself" }
    if [.ipAddressPool, .l2Advertisement].contains(object.key.kind) || addresses(of: object) != addresses(of: old) {
      return "the nodes have to agree on who holds a Gateway's address"
    }
    guard object.key.kind == .configMap else { return nil }
    guard object.key == MeshConfiguration.key else { return "ConfigMaps hold authorities and budgets that all nodes share" }
    let before = MeshConfiguration.of(old)
    let after = MeshConfiguration.of(object)
    let keepsAliases = (before?.trustDomainAliases ?? []) == (after?.trustDomainAliases ?? [])
    let keepsAuthorities = (before?.caCertificates ?? []) == (after?.caCertificates ?? [])
    let keepsTrust = before?.trustDomain == after?.trustDomain && keepsAliases && keepsAuthorities
    return keepsTrust ? nil : "trustDomain, trustDomainAliases and caCertificates cannot differ between nodes"
  }
}
