import Cluster
import Consensus
import MeshCompiler
import MeshObjects
import SnapshotModel

/// The part of a change that concerns the gateways, with the stored objects that a dry run of it needs.
struct GatewayChange {
  let written: [MeshObject]
  let deleted: [ObjectKey]
  /// The written objects, their earlier versions, and the deleted ones.
  let changed: [MeshObject]
  let hosts: Set<String>
  /// The stored objects that bear on `hosts`.
  let related: [StoredObject]
  let teams: Set<String>
  private let stored: [StoredObject]
  private let relevant: GatewayObjects

  /// Nil for a change that no gateway notices.
  init?(
    of decision: ConfigurationDecision, _ index: ConfigurationIndex, _ settings: ReferenceRules.Settings, _ secrets: SecretSeal
  ) {
    func key(_ record: RecordKey) -> ObjectKey? {
      guard let kind = ObjectKind(rawValue: record.kind), GatewayObjects.kinds.contains(kind) else { return nil }
      return ObjectKey(kind: kind, namespace: record.namespace, name: record.name)
    }
    written = decision.puts.filter { key($0.key) != nil }.compactMap {
      try? MeshObject.decode(canonical: $0.bytes, opening: secrets.open)
    }
    deleted = decision.deletes.compactMap(key)
    // Skip Secrets from ACME orders: their names are right, and a thousand orders must not cause a thousand dry runs.
    let touched = (written + (written.map(\.key) + deleted).compactMap { index[$0]?.object }).filter {
      GatewayObjects.mayMatter($0, sites: settings.gatewaySites) && $0.meta.annotations[IssuedSecrets.mark] == nil
    }
    if touched.isEmpty { return nil }
    stored = index.all(of: GatewayObjects.kinds)
    let gateways = (stored.map(\.object) + written).filter { [.gateway, .kubernetesGateway, .ingress].contains($0.key.kind) }
    let relevant = GatewayObjects(
      sites: settings.gatewaySites, gateways: gateways.filter { $0.key.kind == .kubernetesGateway }, in: index)
    changed = touched.filter(relevant.contains)
    guard !gateways.isEmpty, !changed.isEmpty else { return nil }
    let concerned = ChangedHosts(changed, in: index)
    hosts = concerned.names
    related = concerned.narrowing(stored).filter { relevant.contains($0.object) }
    teams = settings.teams
    self.relevant = relevant
  }

  /// The stored objects that bear on any host.
  var ofAllHosts: [StoredObject] { stored.filter { relevant.contains($0.object) } }

  /// Whether a finding may name objects of this namespace. A team learns nothing about the objects of others.
  func mayName(_ namespace: String) -> Bool {
    changed.contains { $0.key.namespace == namespace || !teams.contains($0.key.namespace) }
  }
}
