import Cluster
import Consensus
import Membership
import MeshObjects
import Primitives
import SnapshotModel

/// Closes the guarded Gateways on nodes of earlier versions, which keep a SecurityPolicy without enforcing it.
///
/// Each change of the configuration brings one AuthorizationPolicy that denies everything for each such Gateway. It is stored under a
/// kind of its own: earlier versions read a record by its content and enforce it, and this version passes over it.
package enum OlderNodeGuards {
  static let kind: String = "OlderNodeGuard"

  /// They are numbered from zero without a gap, and there is one as long as there is a policy.
  static func key(_ number: Int) -> RecordKey { RecordKey(group: "mesh-node.io", kind: kind, namespace: "", name: "\(number)") }

  /// A node that has never been heard of finds the guards when it comes.
  package static func nodes(in view: ClusterView) -> [NodeName] {
    let heard: Set<NodeName> = Set(view.registry.nodes.map(\.owner))
    return view.nodes(belowCommandVersion: MeshRecords.commandVersion).filter(heard.contains)
  }

  static func objects(for attachments: LoginAttachments, among objects: [ObjectKey: StoredObject], teams: Set<String>)
    -> [MeshObject]
  {
    if attachments.policies.isEmpty { return [] }
    let root: String =
      MeshConfiguration.of(objects[MeshConfiguration.key]?.object)?.rootNamespace ?? MeshConfiguration.key.namespace
    let guarded: Set<ObjectKey> = Set(zip(attachments.policies, attachments.logins).filter { !$1.isOpen }.flatMap(\.0.gateways))
    var places: [(namespace: String, target: [String: JSONValue])] = guarded.sorted().compactMap { key in
      switch objects[key]?.object.spec {
      case .gateway(let gateway)?:
        let labels: [String: String] = gateway.selector.isEmpty ? GatewayDefinition.nodeDefault.labels : gateway.selector
        return (teams.contains(key.namespace) ? key.namespace : root, selector(labels))
      case .kubernetesGateway?:
        let reference: [String: String] = ["group": key.kind.group, "kind": "Gateway", "name": key.name]
        return (key.namespace, ["targetRefs": .array([.object(reference.mapValues { .string($0) })])])
      default: return nil
      }
    }
    if places.isEmpty { places = [(root, selector(["mesh-node.io/guarded": "nothing"]))] }
    return places.enumerated().compactMap { number, place in
      let denial: [String: JSONValue] = ["action": .string("DENY"), "rules": .array([.object([:])])]
      let document: JSONValue = .object([
        "apiVersion": .string(ObjectKind.authorizationPolicy.apiVersion), "kind": .string("AuthorizationPolicy"),
        "metadata": .object(["name": .string("upgrade-this-node-for-logins-\(number)"), "namespace": .string(place.namespace)]),
        "spec": .object(place.target.merging(denial) { $1 }),
      ])
      return try? MeshObject.decode(canonical: document.text)
    }
  }

  private static func selector(_ labels: [String: String]) -> [String: JSONValue] {
    ["selector": .object(["matchLabels": .object(labels.mapValues { .string($0) })])]
  }
}

extension ConfigurationDecision {
  /// The same with the guards for older nodes and with what is new about logins; a refusal of a policy while such a node is a member.
  func guardingLogins(
    _ change: ConfigChange, _ control: ControlState, _ index: ConfigurationIndex, _ cluster: ClusterRuntime
  ) -> ConfigurationDecision {
    // An earlier revision has its own guards.
    if case .rollBack = change.operation { return self }
    let written: [RecordKey] = puts.map(\.key).filter { $0.kind == ObjectKind.securityPolicy.rawValue }
    guard !written.isEmpty || control.objects[OlderNodeGuards.key(0)] != nil else { return self }
    if let first = written.first, let refusal = refusal(of: first, beside: cluster.view) { return refusal }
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
    let attachments: LoginAttachments = LoginAttachments(CompileBudget.fitting(Array(objects.values), domain: ""), teams: teams)
    let guards: [MeshObject] = OlderNodeGuards.objects(for: attachments, among: objects, teams: teams)
    let changed: [ObjectPut] = guards.enumerated().compactMap { number, object in
      let key: RecordKey = OlderNodeGuards.key(number)
      return control.objects[key]?.bytes == object.canonical ? nil : ObjectPut(key: key, bytes: object.canonical)
    }
    let gone: [RecordKey] = Array((guards.count...).lazy.map(OlderNodeGuards.key).prefix { control.objects[$0] != nil })

    let known: Set<Finding> = Set(LoginAttachments(CompileBudget.fitting(before, domain: ""), teams: teams).findings)
    let namespaces: Set<String> = Set((puts.map(\.key) + deletes).map(\.namespace))
    var answer: ConfigReply = reply
    answer.findings += attachments.findings.filter { finding in
      guard let key = attachments.policies.first(where: { $0.key.description == finding.object })?.key else { return false }
      if reply.findings.contains(where: { $0.object == finding.object && $0.reason == finding.reason }) { return false }
      // A team learns nothing about the policies of others.
      let isVisible: Bool = namespaces.contains(key.namespace) || namespaces.isDisjoint(with: teams)
      return written.contains(RecordKey(key)) || isVisible && !known.contains(finding)
    }
    if case .apply(_, isStrict: true) = change.operation, answer.findings.count > reply.findings.count {
      return refusal(with: answer.findings)
    }
    return ConfigurationDecision(puts: puts + changed, deletes: deletes + gone, reply: answer)
  }

  private func refusal(of policy: RecordKey, beside view: ClusterView) -> ConfigurationDecision? {
    let older: [NodeName] = OlderNodeGuards.nodes(in: view)
    if older.isEmpty { return nil }
    return refusal(with: [
      Finding(
        severity: .error, code: Finding.Code.unenforcedGuard, object: "SecurityPolicy \(policy.namespace)/\(policy.name)",
        reason: "these nodes run a version without logins: \(older.map(\.string).joined(separator: ", "))",
        hint: "upgrade them, or forget them")
    ])
  }

  private func refusal(with findings: [Finding]) -> ConfigurationDecision {
    ConfigurationDecision(
      puts: [], deletes: [], reply: ConfigReply(isAccepted: false, revision: reply.revision, changes: [], findings: findings))
  }
}
