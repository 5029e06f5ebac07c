import AdminProtocol
import Cluster
import Consensus
import KubernetesAPI
import MeshActors
import MeshObjects
import Primitives
import SnapshotModel

/// Decides which namespaces can be given to a team, and finds their objects that exceed a team's rights.
struct TeamNamespaces {
  let cluster: ClusterRuntime
  let settings: NodeSettings
  let confinement: Confinement

  /// The maximum number of objects that a refusal lists.
  private static let shownMax = 10

  /// Validates the requested namespaces and returns them.
  ///
  /// - Parameter asWriter: whether the team may write. That confines its namespaces, so objects that would lose effect cause a refusal.
  func admit(_ request: KubernetesAccessRequest, asWriter: Bool) async throws -> [DNSLabel] {
    guard let names = request.namespaces, !names.isEmpty else { return [] }
    guard names.count <= KubeconfigRecord.namespacesMax else {
      throw AdminFailure(code: .tooLarge, message: "a kubeconfig has at most \(KubeconfigRecord.namespacesMax) namespaces")
    }
    let control = cluster.view.control
    let closed = control.meshNamespaces
    var labels: [DNSLabel] = []
    for name in names {
      guard let label = try? DNSLabel(name) else {
        throw AdminFailure.invalid("'\(name.prefix(80))' is no namespace: use lower-case letters, digits and '-'")
      }
      guard !closed.contains(label.string) else {
        throw AdminFailure.invalid("the namespace \(label) configures the whole mesh, so no team can have it")
      }
      if !labels.contains(label) { labels.append(label) }
    }
    guard asWriter, request.force != true else { return labels }
    let new = Set(labels.map(\.string)).subtracting(control.rights.teamNames)
    let found = await findings(in: new) + hostUses(in: new)
    guard !found.isEmpty else { return labels }
    let lines = found.prefix(Self.shownMax).map { "\n  \($0.object): \($0.reason)" + ($0.hint.map { "; \($0)" } ?? "") }
    let more = found.count > Self.shownMax ? "\n  and \(found.count - Self.shownMax) more" : ""
    throw AdminFailure(
      code: .conflict,
      message: "these objects would do less than now; change or move them first, or add --force:" + lines.joined() + more)
  }

  /// Finds uses of host resources that are allowed now, but would be forbidden to a team.
  private func hostUses(in teams: Set<String>) async -> [Finding] {
    let feed = confinement.feed
    var confining = feed.rules
    confining.teams.formUnion(teams)
    return feed.objects.sorted { $0.key < $1.key }.compactMap { key, stored in
      stored.object.hostUses.first { feed.rules.allow($0, in: key.namespace) && !confining.allow($0, in: key.namespace) }.map {
        Finding(
          severity: .error, code: Finding.Code.hostAccess, object: key.description, reason: $0.act,
          hint: $0.rewriting ?? "add \($0.grant(in: key.namespace)) to the cluster files")
      }
    }
  }

  /// The findings that the stored objects would have if these namespaces belonged to teams.
  func findings(in teams: Set<String>) -> [Finding] {
    guard !teams.isEmpty else { return [] }
    let view = cluster.view
    var settings = ReferenceRules.Settings(domain: self.settings.domain)
    settings.teams = teams
    settings.gateways = view.gateways.map { .init(namespace: $0.namespace, labels: $0.labels) }
    settings.gatewaySites = view.gateways.map { GatewaySite($0, hosts: $0.nodeAddresses) }
    let objects = view.control.sortedObjects.compactMap { try? MeshObject.decode(canonical: $0.object.bytes) }
    return TeamRules.findings(in: objects, settings: settings)
  }
}
