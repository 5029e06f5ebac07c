import MeshObjects
import Primitives
import SnapshotModel
import Telemetry

/// Evaluates which calls a proposed configuration would authorize, without applying it.
public struct AccessPreview: Sendable {
  private let access: AccessCompiler
  /// The workloads by namespace and name. Workloads with the same name are treated as identical on all nodes.
  private let records: [String: WorkloadRecord]
  private let catalog: ServiceCatalog
  /// The Gateway API Gateways, by namespace and name.
  private let gateways: [String: PolicySelection.PassedGateway]

  fileprivate init(_ access: AccessCompiler, _ objects: inout ConfigStore, _ pool: ClusterPool) {
    self.access = access
    records = Dictionary(pool.workloads.entries.map { ("\($0.record.namespace)/\($0.record.name)", $0.record) }) { first, _ in
      first
    }
    catalog = pool.catalog
    let written = objects.oldestFirst(.kubernetesGateway)
    let passed = written.compactMap { object -> PolicySelection.PassedGateway? in
      guard case .kubernetesGateway(let gateway) = object.stored.object.spec else { return nil }
      let placement = GatewayAPI.Placement(gateway, object.stored.key, of: object.stored.object) { objects[$0]?.stored.object }
      return PolicySelection.PassedGateway(key: object.stored.key, className: gateway.className, podLabels: placement.podLabels)
    }
    gateways = Dictionary(passed.map { ("\($0.key.namespace)/\($0.key.name)", $0) }) { first, _ in first }
  }

  /// The policies that apply to a call: several sets if its Gateway is ambiguous, and none if the workload is gone.
  public func policies(for call: RecordedCall) -> [AccessPolicies] {
    guard let record = records["\(call.namespace)/\(call.workload)"] else { return [] }
    guard let names = call.gateways else {
      return [access.policies(of: record, as: catalog.byHost[call.service]?.first, in: catalog)]
    }
    let passed = names.compactMap { gateways[$0] }
    if !passed.isEmpty { return passed.map { access.policies(of: record, passing: $0) } }
    let namespaces: [String] = names.isEmpty ? [""] : names.map(GatewayListener.namespace).removingRepeats()
    let found: [AccessPolicies] = namespaces.map { access.policies(of: record, withGuestsOf: $0) }
    return found.allSatisfy { $0 == found[0] } ? [found[0]] : found
  }
}

extension SnapshotCompiler {
  /// Previews access with these objects added, treating dry-run policies as enforced.
  public func accessPreview(with new: [StoredObject]) -> AccessPreview { accessPreview(with: new.map(\.enforced), without: []) }

  /// Previews access after adding and removing these objects. Dry-run policies are not enforced.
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
