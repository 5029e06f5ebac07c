import MeshObjects
import Primitives
import SnapshotModel

/// Compiles the gateways of the whole cluster before and after a change.
public struct GatewayDryRun: Sendable {
  private let settings: MeshSettings
  private let gateways: [WorkloadRecord]
  private let applications: [WorkloadRecord]

  /// - Parameters:
  ///   - gateways: the gateway workloads of all nodes. If none is a default gateway, one is assumed, since it may start at any time.
  ///   - applications: the other workloads, which matter only for the names of the routes' destinations.
  public init(_ settings: MeshSettings, gateways: [WorkloadRecord], applications: [WorkloadRecord] = []) {
    let usual = GatewayDefinition.nodeDefault
    var assumed = WorkloadRecord(
      node: settings.snapshot.localNode, name: usual.name, namespace: usual.namespace, service: nil,
      serviceAccount: usual.serviceAccount, labels: usual.publishedLabels, address: settings.localAddress, meshAddress: "",
      meshPort: 0, ports: [], locality: settings.localLocality, health: .healthy, isGateway: true)
    assumed.nodeAddresses = [settings.localAddress, settings.secondAddress].compactMap(\.self)
    self.settings = settings
    self.gateways = gateways + (gateways.contains { GatewayLabels.isDefault($0.labels) } ? [] : [assumed])
    self.applications = applications
  }

  /// Compiles the gateways before and after the change, once for each group of nodes with identical gateways.
  ///
  /// - Parameter assumesCertificates: whether listeners without their Secret count as served.
  public func versions(
    of objects: [StoredObject], writing written: [MeshObject], deleting deleted: [ObjectKey], assumesCertificates: Bool = true
  ) -> [GatewayVersions] {
    let ages = Dictionary(objects.map { ($0.key, $0.created) }) { first, _ in first }
    let gone = Set(written.map(\.key) + deleted)
    let next = objects.filter { !gone.contains($0.key) } + written.map { StoredObject($0, created: ages[$0.key] ?? .max) }
    let before = objects + (assumesCertificates ? GatewayObjects.missingCertificates(among: objects) : [])
    let after = next + (assumesCertificates ? GatewayObjects.missingCertificates(among: next) : [])
    return differentNodes(asked: GatewayObjects.addresses(among: objects + next)).map { gateway in
      var own = settings
      own.snapshot.localNode = gateway.node
      own.localAddress = gateway.nodeAddresses.first ?? gateway.address
      own.secondAddress = gateway.nodeAddresses.dropFirst().first
      var compiler = SnapshotCompiler(settings: own)
      compiler.replace(objects: before)
      compiler.replace(workloads: gateways + applications)
      let old = compiler.compile(revision: 1, registryVersion: 1).snapshot
      compiler.replace(objects: after)
      return GatewayVersions(
        addresses: [own.localAddress, own.secondAddress].compactMap(\.self), before: old,
        after: compiler.compile(revision: 2, registryVersion: 1).snapshot)
    }
  }

  /// Returns one gateway per distinct node set-up. Nodes differ by their gateways, or by an address that a Gateway requests.
  private func differentNodes(asked: Set<String>) -> [WorkloadRecord] {
    var seen: Set<Set<GatewaySite>> = []
    return Dictionary(grouping: gateways, by: \.node).sorted { $0.key < $1.key }.compactMap { _, records in
      let sites = records.map { GatewaySite($0, hosts: $0.nodeAddresses.filter(asked.contains)) }
      return seen.insert(Set(sites)).inserted ? records.first : nil
    }
  }
}
