import AdminProtocol
import MeshActors
import MeshObjects
import Networking
import Primitives
import Proxy
import SnapshotModel

/// Evaluates the stored objects as if hardening were on, using this node's cluster file, files and name servers.
struct ObjectFindings {
  let settings: NodeSettings
  let proxy: ProxyRuntime
  let confinement: Confinement

  private typealias Use = (object: ObjectKey, use: HostUse)

  func all() async -> [HardeningFinding] {
    let feed = confinement.feed
    var rules = feed.rules
    rules.isHardened = true
    var findings = Self.general(rules.grants)
    var endpoints: [Use] = []
    for (key, stored) in feed.objects.sorted(by: { $0.key < $1.key }) {
      for use in stored.object.hostUses {
        if let finding = Self.finding(about: use, of: key, rules) {
          findings.append(finding)
        } else if use.kind == .endpoint, !rules.allowsLocalEndpoints(in: key.namespace) {
          endpoints.append((key, use))
        }
      }
    }
    return await findings + local(among: endpoints)
  }

  private static func general(_ grants: HostGrants) -> [HardeningFinding] {
    let open = HardeningFinding(
      .closes, subject: "objects",
      reason: "can name any file or socket of a host, call its local ports, and run scripts in the node")
    let namespaceGrants = [
      ("scriptNamespaces", grants.scriptNamespaces), ("localEndpointNamespaces", grants.localEndpointNamespaces),
    ]
    return [open]
      + namespaceGrants.filter { $1.contains(HostGrants.everyNamespace) }.map { key, _ in
        HardeningFinding(
          .remains, subject: key, reason: "permits this to every namespace", remedy: "\"\(key)\": [\"NAMESPACE\"]")
      }
  }

  private static func finding(about use: HostUse, of key: ObjectKey, _ rules: HostConfinement) -> HardeningFinding? {
    func found(_ effect: HardeningFinding.Effect, _ more: String = "") -> HardeningFinding {
      HardeningFinding(
        effect, subject: key.description, reason: use.act + more, remedy: use.rewriting ?? use.grant(in: key.namespace))
    }
    guard rules.allow(use, in: key.namespace) else { return found(.stops) }
    switch use.kind {
    case .file, .socket:
      return rules.roots.isLeft(by: use.target, asSocket: use.kind == .socket) ? found(.stops, ", a link out of its root") : nil
    case .anyAddress: return rules.allowsLocalEndpoints(in: key.namespace) ? nil : found(.closes)
    case .script, .endpoint, .localPort: return nil
    }
  }

  /// Checks the endpoints that only this host can recognise as local.
  private func local(among endpoints: [Use]) async -> [HardeningFinding] {
    // Skip mesh service names: they map to the services' endpoints, and DNS servers cannot resolve them.
    let targets = Set(endpoints.map(\.use.target)).filter { !$0.hasSuffix(".svc.\(settings.domain)") }
    let names = targets.filter { IPAddress($0) == nil }.sorted()
    let resolved = await resolve(Array(names.prefix(HardeningLimits.namesMax)))
    var kinds: [String: String] = [:]
    for target in targets {
      kinds[target] = (IPAddress(target).map { [$0] } ?? resolved[target] ?? []).lazy.compactMap(\.inwardKind).first
    }
    let findings = endpoints.compactMap { key, use in
      kinds[use.target].map {
        HardeningFinding(
          .stops, subject: key.description, reason: "calls \(use.target), which leads to \($0)",
          remedy: use.grant(in: key.namespace))
      }
    }
    guard let unknown = names.first(where: { resolved[$0] == nil }) else { return findings }
    let reason = "were not all resolved in time, such as \(unknown); calls fail where one leads to a node's own host"
    return findings + [HardeningFinding(.closes, subject: "names of endpoints", reason: reason)]
  }

  private func resolve(_ names: [String]) async -> [String: [IPAddress]] {
    let answers = await askAll(names) { name in
      await lookUpAddresses(of: name, by: { proxy.lookUp($0, $1) }, within: HardeningLimits.resolvingTime)
    }
    return answers.reduce(into: [:]) { $0[$1.key] = $1.value }
  }
}
