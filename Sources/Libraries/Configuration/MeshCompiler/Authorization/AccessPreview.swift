import MeshObjects
import SnapshotModel
import Telemetry

/// Who may call whom by a configuration that is not in force.
public struct AccessPreview: Sendable {
  private let access: AccessCompiler
  /// By namespace and name; workloads of one name are alike on all nodes.
  private let records: [String: WorkloadRecord]
  /// By host, as indices into the catalog.
  private let services: [String: Int]
  /// Of the Gateway API, by namespace and name.
  private let gateways: [String: PolicySelection.PassedGateway]

  fileprivate init(_ access: AccessCompiler, _ objects: inout ConfigStore, _ pool: ClusterPool) {
    self.access = access
    records = Dictionary(pool.workloads.entries.map { ("\($0.record.namespace)/\($0.record.name)", $0.record) }) { first, _ in
      first
    }
    services = pool.catalog.byHost.compactMapValues(\.first)
    let written = objects.oldestFirst(.kubernetesGateway)
    let passed = written.compactMap { object -> PolicySelection.PassedGateway? in
      guard case .kubernetesGateway(let gateway) = object.stored.object.spec else { return nil }
      let placement = GatewayAPI.Placement(gateway, object.stored.key, of: object.stored.object) { objects[$0]?.stored.object }
      return PolicySelection.PassedGateway(key: object.stored.key, className: gateway.className, podLabels: placement.podLabels)
    }
    gateways = Dictionary(passed.map { ("\($0.key.namespace)/\($0.key.name)", $0) }) { first, _ in first }
  }

  /// Those that a call meets. Several where it does not say by which Gateway of a port it came, none where the workload has left.
  public func policies(for call: RecordedCall) -> [AccessPolicies] {
    guard let record = records["\(call.namespace)/\(call.workload)"] else { return [] }
    guard let names = call.gateways else { return [access.policies(of: record, as: services[call.service])] }
    let passed = names.compactMap { gateways[$0] }
    return passed.isEmpty
      ? [access.policies(of: record, passing: nil)] : passed.map { access.policies(of: record, passing: $0) }
  }
}

extension SnapshotCompiler {
  /// Who may call whom once these objects are there as well. Policies that are only to be tried count as if they were in force.
  public func accessPreview(with new: [StoredObject]) -> AccessPreview { accessPreview(with: new.map(\.enforced), without: []) }

  /// Who may call whom after a change, in which dry-run policies decide nothing.
  public func accessPreview(with new: [StoredObject], without gone: [ObjectKey]) -> AccessPreview {
    var objects = objects
    var access = access
    let seen = new.filter { discovery.namespaces.contains($0.key) }
    for object in seen { _ = objects.put(object) }
    for key in gone { _ = objects.remove(key) }
    access.update(Set(seen.map(\.key) + gone), objects)
    access.use(pool.catalog, objects)
    return AccessPreview(access, &objects, pool)
  }
}
