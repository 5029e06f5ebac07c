import AdminProtocol
import Cluster
import Consensus
import MeshActors
import MeshObjects
import Primitives
import Proxy
import Transport

/// Answers `describe authorizationpolicy`, with the counts of a dry run.
struct PolicyDescriber {
  let cluster: ClusterRuntime
  let system: SocketActorSystem

  func describe(namespace: String, _ name: String) async throws -> DescriptionInfo {
    let key = RecordKey(ObjectKey(kind: .authorizationPolicy, namespace: namespace, name: name))
    guard let stored = cluster.view.control.objects[key],
      let object = try? MeshObject.decode(canonical: stored.bytes, opening: cluster.secrets.open),
      case .authorizationPolicy(let policy) = object.spec
    else { throw AdminFailure(code: .notFound, message: "there is no AuthorizationPolicy '\(name)' in namespace \(namespace)") }
    var lines = ["action: \(policy.action.rawValue)", "rules: \(policy.rules.count)"]
    if let consequence = object.notEnforced { lines.append("not enforced: \(consequence)") }
    if policy.action == .audit { lines.append("what matches is written into the audit log of the node that is called") }
    let title = "AuthorizationPolicy \(namespace)/\(name)"
    guard PolicyRules.isDryRun(object.meta) else { return DescriptionInfo(sections: [DescriptionInfo.Section(title, lines)]) }
    lines.append("dry run: it is asked, and decides nothing")
    let action = policy.action == .deny ? "deny" : "allow"
    let outcome = await ProxyFanOut(cluster: cluster, system: system).ask(within: .seconds(5)) { proxy in
      try await proxy.dryRunCounts().first { $0.namespace == namespace && $0.name == name && $0.action == action }
        ?? DryRunCount(namespace: namespace, name: name, action: action)
    }
    return DescriptionInfo(sections: [
      DescriptionInfo.Section(title, lines), DescriptionInfo.Section("Calls", Self.words(for: outcome)),
    ])
  }

  private static func words(for outcome: ProxyFanOut.Outcome<DryRunCount>) -> [String] {
    let known = outcome.answers.values
    let nodes = (Array(outcome.answers.keys) + outcome.missing.keys).sorted().map { node in
      "\(node): " + (outcome.answers[node].map { "denied \($0.denied), allowed \($0.allowed)" } ?? "did not answer")
    }
    return ["it would have denied \(known.reduce(0) { $0 + $1.denied }) and allowed \(known.reduce(0) { $0 + $1.allowed })"]
      + nodes
  }
}
