import AdminProtocol
import Cluster
import JOSE
import MeshActors
import Primitives
import SnapshotModel

/// All inputs from which xDS resources are generated.
struct ResourceInputs: Sendable {
  let snapshot: MeshSnapshot
  let nodeAddress: String
  var identities: [AccountKey: WorkloadIdentity] = [:]
  var trusted: TrustedDomains?
  var keySets: [TokenRule.KeySource: JSONWebKeySet] = [:]
  /// The trial being served, tracked because a trial changes objects without creating a revision.
  var trial: UInt64?

  /// Omits the CAs of other trust domains, which clients would also trust for identities in this domain.
  func credentials(of account: AccountKey) -> WorkloadCredentials? {
    guard let identity = identities[account], !identity.chain.isEmpty, let trusted, let own = trusted.domains[trusted.own]
    else {
      return nil
    }
    return WorkloadCredentials(identity, authorities: own.authorities)
  }
}

/// The resources of one snapshot, by workload. Each is made when a client first needs it.
final class ResourceCatalog {
  private let inputs: ResourceInputs
  private let shared: SharedResources
  private var sources: [Registrar: any ResourceSource] = [:]

  init(_ inputs: ResourceInputs, after old: ResourceCatalog?) {
    self.inputs = inputs
    shared = SharedResources(inputs.snapshot, after: old?.inputs.trial == inputs.trial ? old?.shared : nil)
  }

  /// nil while the snapshot has no such workload with an xDS role and a certificate.
  func source(for owner: Registrar) -> (any ResourceSource)? {
    if let known = sources[owner] { return known }
    guard let index = localIndex(of: owner), let role = role(index) else { return nil }
    if role.isEnvoy {
      guard let credentials = inputs.credentials(of: owner.account) else { return nil }
      sources[owner] = EnvoyResources(localWorkload: index, role, credentials, inputs, shared)
    } else {
      sources[owner] = GRPCResources(inputs.snapshot.localWorkloads[index], isServer: role == .grpcServer, shared)
    }
    return sources[owner]
  }

  /// Whether the node itself is the workload's data plane.
  func isProxied(_ owner: Registrar) -> Bool { localIndex(of: owner).map { role($0) == nil } ?? false }

  private func role(_ index: Int) -> XDSRole? {
    XDSRole(labels: inputs.snapshot.workloads[inputs.snapshot.localWorkloads[index].workload].labels)
  }

  private func localIndex(of owner: Registrar) -> Int? {
    let snapshot = inputs.snapshot
    guard let index = snapshot.workloads.index(ofKey: Array("\(owner.workload)@\(snapshot.settings.localNode)".utf8)),
      snapshot.workloads[index].serviceAccount == owner.account.serviceAccount.string
    else { return nil }
    return snapshot.localWorkloads.indices.first {
      snapshot.localWorkloads[$0].workload == index && snapshot.localWorkloads[$0].outboundPort != nil
    }
  }
}
