import MeshObjects
import Primitives
import SnapshotModel

/// Everything that a cluster is compiled from: nothing in it changes, so it does not matter when that is done, nor where.
final class ClusterInput: ClusterSource {
  let key: ClusterPool.Key
  let entry: ServiceCatalog.Entry
  let rule: DestinationRuleIndex.Merged?
  /// The first client that asked; only its labels matter, where the key has them.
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

  /// Compiled with the snapshot although nobody calls it: certificates for TLS that originates here are read when a snapshot is
  /// taken into service, and who starts slowly has to be seen when it comes.
  var cannotWait: Bool {
    if key.backendTLS != nil { return true }
    guard let rule else { return false }
    let blocks = TrafficPolicyCompiler.blocks(rule, subset: key.subset.flatMap { rule.subset($0) }, port: key.port)
    return blocks.tls?.mode == .simple || blocks.tls?.mode == .mutual || blocks.loadBalancer?.warmup != nil
  }

  func cluster() -> Cluster { compiler.cluster(self) }
}
