import Cluster
import Consensus
import MeshObjects

extension ConfigurationDecision {
  /// Adds the findings about logins that the change brings.
  func checkingLogins(
    _ change: ConfigChange, _ control: ControlState, _ index: ConfigurationIndex, _ cluster: ClusterRuntime
  ) -> ConfigurationDecision {
    if case .rollBack = change.operation { return self }
    let written: [RecordKey] = puts.map(\.key).filter { $0.kind == ObjectKind.securityPolicy.rawValue }
    let kinds = Set((puts.map(\.key) + deletes).compactMap { ObjectKind(rawValue: $0.kind) })
    guard !written.isEmpty || !index.logins(dependingOn: kinds).isEmpty else { return self }

    let teams: Set<String> = control.rights.teamNames
    let new = puts.filter { ObjectKind(rawValue: $0.key.kind).map(LoginAttachments.kinds.contains) == true }.compactMap {
      try? MeshObject.decode(canonical: $0.bytes, opening: cluster.secrets.open)
    }
    var before: [StoredObject] = index.all(of: LoginAttachments.kinds)
    if deletes.isEmpty, new.allSatisfy({ [.httpRoute, .grpcRoute, .virtualService].contains($0.key.kind) }) {
      before = ChangedHosts(new + new.compactMap { index[$0.key]?.object }, in: index).narrowing(before)
    }
    let deleted: Set<RecordKey> = Set(deletes)
    var objects: [ObjectKey: StoredObject] = [:]
    for stored in before where !deleted.contains(RecordKey(stored.key)) { objects[stored.key] = stored }
    for object in new { objects[object.key] = StoredObject(object, created: index[object.key]?.created ?? .max) }
    let attachments = LoginAttachments(CompileBudget.fitting(Array(objects.values), domain: ""), teams: teams)

    let known: Set<Finding> = Set(LoginAttachments(CompileBudget.fitting(before, domain: ""), teams: teams).findings)
    let namespaces: Set<String> = Set((puts.map(\.key) + deletes).map(\.namespace))
    let found = attachments.findings.filter { finding in
      guard let key = attachments.policies.first(where: { $0.key.description == finding.object })?.key else { return false }
      if reply.findings.contains(where: { $0.object == finding.object && $0.reason == finding.reason }) { return false }
      // A team learns nothing about the policies of others.
      let isVisible: Bool = namespaces.contains(key.namespace) || namespaces.isDisjoint(with: teams)
      return written.contains(RecordKey(key)) || (isVisible && !known.contains(finding))
    }
    return adding(found, to: change)
  }
}
