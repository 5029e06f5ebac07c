import Cluster
import Consensus
import MeshObjects
import Primitives
import SnapshotModel

extension ConfigurationDecision {
  /// Adds the findings about logins that the change brings.
  func checkingLogins(
    _ change: ConfigChange, _ control: ControlState, _ index: ConfigurationIndex, _ cluster: ClusterRuntime
  ) -> ConfigurationDecision {
    if case .rollBack = change.operation { return self }
    let written: [RecordKey] = puts.map(\.key).filter { $0.kind == ObjectKind.securityPolicy.rawValue }
    guard !written.isEmpty || index.securityPolicyCount > 0 else { return self }
    func matters(_ key: RecordKey) -> Bool {
      ObjectKind(rawValue: key.kind).map(LoginAttachments.kinds.contains) == true || key == RecordKey(MeshConfiguration.key)
    }
    guard (puts.map(\.key) + deletes).contains(where: matters) else { return self }

    let teams: Set<String> = control.rights.teamNames
    let before: [StoredObject] = index.all(of: LoginAttachments.kinds) + [index[MeshConfiguration.key]].compactMap(\.self)
    let deleted: Set<RecordKey> = Set(deletes)
    var objects: [ObjectKey: StoredObject] = [:]
    for stored in before where !deleted.contains(RecordKey(stored.key)) { objects[stored.key] = stored }
    for put in puts where matters(put.key) {
      guard let object = try? MeshObject.decode(canonical: put.bytes, opening: cluster.secrets.open) else { continue }
      objects[object.key] = StoredObject(object, created: control.objects[put.key]?.created.number ?? .max)
    }
    let attachments = LoginAttachments(CompileBudget.fitting(Array(objects.values), domain: ""), teams: teams)

    let known: Set<Finding> = Set(LoginAttachments(CompileBudget.fitting(before, domain: ""), teams: teams).findings)
    let namespaces: Set<String> = Set((puts.map(\.key) + deletes).map(\.namespace))
    let found = attachments.findings.filter { finding in
      guard let key = attachments.policies.first(where: { $0.key.description == finding.object })?.key else { return false }
      if reply.findings.contains(where: { $0.object == finding.object && $0.reason == finding.reason }) { return false }
      // A team learns nothing about the policies of others.
      let isVisible: Bool = namespaces.contains(key.namespace) || namespaces.isDisjoint(with: teams)
      return written.contains(RecordKey(key)) || isVisible && !known.contains(finding)
    }
    return adding(found, to: change)
  }
}
