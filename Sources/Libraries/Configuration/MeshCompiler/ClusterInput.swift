import MeshObjects
import Primitives
import SnapshotModel

/// The immutable inputs of a cluster, which can therefore be compiled at any time and on any thread.
final class ClusterInput: ClusterSource {
  let key: ClusterPool.Key
  let entry: ServiceCatalog.Entry
  let rule: DestinationRuleIndex.Merged?
  /// The first client that needed this cluster. Only its labels matter, and only if the cluster's key includes them.
  let client: ClientScope
  /// Index into the snapshot's services.
  let service: Int?
  /// The workloads behind the service.
  let members: [WorkloadStore.Entry]
  let addresses: EndpointAddresses
  let compiler: ClusterCompiler

  init(
    key: ClusterPool.Key, entry: ServiceCatalog.Entry, rule: DestinationRuleIndex.Merged?, client: ClientScope, service: Int?,
    members: [WorkloadStore.Entry], addresses: EndpointAddresses, compiler: ClusterCompiler
  ) {
    self.key = key
    self.entry = entry
    self.rule = rule
    self.client = client
    self.service = service
    self.members = members
    self.addresses = addresses
    self.compiler = compiler
  }

  var name: String { ClusterPool.name(host: entry.service.host, port: key.port, subset: key.subset, isUDP: key.isUDP) }

  func moved(to service: Int?) -> ClusterInput {
    ClusterInput(
      key: key, entry: entry, rule: rule, client: client, service: service, members: members, addresses: addresses,
      compiler: compiler)
  }

  /// Whether the cluster must be compiled eagerly: certificates for TLS origination are read when a snapshot is activated, and
  /// slow start must see endpoints when they appear.
  var cannotWait: Bool {
    if key.backendTLS != nil { return true }
    guard let rule else { return false }
    let blocks = TrafficPolicyCompiler.blocks(rule, subset: key.subset.flatMap { rule.subset($0) }, port: key.port)
    return blocks.tls?.mode == .simple || blocks.tls?.mode == .mutual || blocks.loadBalancer?.warmup != nil
  }

  func cluster() -> Cluster { compiler.cluster(self) }
}
