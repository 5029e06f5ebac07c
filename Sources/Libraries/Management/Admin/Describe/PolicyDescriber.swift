import Cluster
import Consensus
import MeshActors
import MeshObjects
import Primitives
import Proxy

/// Answers `describe authorizationpolicy`, with the counts of a dry run.
struct PolicyDescriber {
  let node: NodeServices

  func describe(namespace: String, _ name: String) async throws -> DescriptionInfo {
    let key = RecordKey(
      group: ObjectKind.authorizationPolicy.group, kind: ObjectKind.authorizationPolicy.rawValue, namespace: namespace,
      name: name)
    guard let stored = node.cluster.view.control.objects[key],
      let object = try? MeshObject.decode(canonical: stored.bytes, opening: node.cluster.secrets.open),
      case .authorizationPolicy(let policy) = object.spec
    else { throw AdminFailure(code: .notFound, message: "there is no AuthorizationPolicy '\(name)' in namespace \(namespace)") }
    var lines = ["action: \(policy.action.rawValue)", "rules: \(policy.rules.count)"]
    if let consequence = object.notEnforced { lines.append("not enforced: \(consequence)") }
    if policy.action == .audit { lines.append("what matches is written into the audit log of the node that is called") }
    let title = "AuthorizationPolicy \(namespace)/\(name)"
    guard PolicyRules.isDryRun(object.meta) else { return DescriptionInfo(sections: [DescriptionInfo.Section(title, lines)]) }
    lines.append("dry run: it is asked, and decides nothing")
    let counts = await DryRunFanOut(cluster: node.cluster, system: node.system)
      .counts(of: namespace, name, action: policy.action == .deny ? "deny" : "allow", within: .seconds(5))
    return DescriptionInfo(sections: [
      DescriptionInfo.Section(title, lines), DescriptionInfo.Section("Calls", Self.words(for: counts)),
    ])
  }

  private static func words(for counts: [NodeName: DryRunCount?]) -> [String] {
    let known = counts.values.compactMap { $0 }
    let nodes = counts.sorted { $0.key < $1.key }.map { node, count in
      "\(node): " + (count.map { "denied \($0.denied), allowed \($0.allowed)" } ?? "did not answer")
    }
    return ["it would have denied \(known.reduce(0) { $0 + $1.denied }) and allowed \(known.reduce(0) { $0 + $1.allowed })"]
      + nodes
  }
}
