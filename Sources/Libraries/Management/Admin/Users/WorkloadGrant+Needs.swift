import Membership
import MeshActors
import NodeSetup
import Primitives
import SnapshotModel

extension WorkloadGrant {
  /// The minimal grant for a workload, not including its ports.
  init(for workload: WorkloadRegistration, of user: String, isCaptured: Bool) {
    let service = workload.service.string
    let isCommand = workload.port == nil && service == WorkloadFacts.commandService
    self.init(
      user: user, namespace: workload.namespace.string, accounts: [workload.serviceAccount.string],
      services: isCommand ? [] : [service])
    labels = Dictionary(workload.labels.map { ($0.key, $0.value) }) { $1 }
    // These labels need no grant, since they only affect how the workload itself is called.
    for key in Array((XDSRole(labels: labels)?.labels ?? [:]).keys) + [ClientAddress.label, LegacyHTTP.label] {
      labels[key] = nil
    }
    if labels["app"] == service { labels["app"] = nil }
    capture = isCaptured
    gateway = workload.isGateway
  }

  /// The parts of a needed grant that this one lacks.
  func missing(of needed: WorkloadGrant) -> [String] {
    guard namespace == needed.namespace else { return ["the namespace \(needed.namespace)"] }
    func lacks(_ name: String, in names: [String]) -> Bool { !names.contains(name) && !names.contains(Self.wildcard) }
    var parts = needed.accounts.filter { lacks($0, in: accounts) }.map { "the account \($0)" }
    parts += needed.services.filter { lacks($0, in: services) }.map { "the service \($0)" }
    for (key, value) in needed.labels.sorted(by: { $0.key < $1.key }) {
      // A grant that names no version allows every version.
      let isMissing: Bool = labels[key].map { lacks(value, in: [$0]) } ?? (key != "version")
      if isMissing { parts.append("the label \(key)=\(value)") }
    }
    parts += needed.ports.filter { !ports.contains($0) }.map { "port \($0), which is privileged or not this user's" }
    if needed.capture, !capture { parts.append("capture") }
    if needed.gateway, !gateway { parts.append("a gateway") }
    return parts
  }

  /// The command that adds this grant, for any version of the workload.
  var command: String {
    var words = ["sudo mesh-node workload grant-user", user, "--namespace", namespace]
    words += accounts.map { "--service-account \($0)" } + services.map { "--service \($0)" }
    words += labels.filter { $0.key != "version" }.map { "--label \($0.key)=\($0.value)" }.sorted()
    words += ports.map { "--port \($0)" }
    if capture { words.append("--capture") }
    if gateway { words.append("--gateway") }
    return words.joined(separator: " ")
  }
}
