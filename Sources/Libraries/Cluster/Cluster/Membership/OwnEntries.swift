import Consensus
import Membership
import Networking
import Primitives

/// Keeps this node's registry entries up to date: the entry of the node itself, and those of its workloads. Confined to the control
/// loop.
final class OwnEntries {
  private let local: NodeName
  private let registry: RegistryDriver
  private let signing: EntrySigning
  /// The node's entry. Its progress may be ahead of the entry that was published last.
  private(set) var node: NodeRegistryEntry
  /// The local workloads' original entries, before the desired node state is applied to them.
  private var workloads: [RegistryKey: WorkloadRegistryEntry] = [:]

  init(
    of local: ClusterLocal, identity: NodeIdentity, trust: TrustBundle, secretCheck: [UInt8], registry: RegistryDriver,
    signing: EntrySigning
  ) {
    self.local = local.name
    self.registry = registry
    self.signing = signing
    node = NodeRegistryEntry(
      certificates: identity.chain.map(\.der), meshPort: local.meshPort, trustBundleVersion: trust.version)
    node.commandVersion = ControlState.commandVersion
    node.programVersion = local.programVersion
    node.secretCheck = secretCheck
  }

  // MARK: The node

  func publishNode() throws { try registry.publish(node: node) }

  func renewed(_ identity: NodeIdentity) throws {
    signing.key = identity.key
    node.certificates = identity.chain.map(\.der)
    try publishNode()
  }

  func report(authorities: AuthorityUse) { publish(authorities, as: \.authorities) }

  func report(unreachableFrom nodes: [NodeName]) { publish(nodes, as: \.unreachableFrom) }

  func report(secretCheck: [UInt8]) { publish(secretCheck, as: \.secretCheck) }

  private func publish<Value: Equatable>(_ value: Value, as field: WritableKeyPath<NodeRegistryEntry, Value>) {
    guard node[keyPath: field] != value else { return }
    node[keyPath: field] = value
    try? publishNode()
  }

  // Progress changes often, and is reported to the voters, so a change of it does not publish the entry.

  func note(revisionServed: UInt64) { node.revisionServed = revisionServed }

  func note(trustBundleVersion: UInt64) { node.trustBundleVersion = trustBundleVersion }

  // MARK: Workloads

  func publish(_ workload: WorkloadRegistryEntry, in state: DesiredNodeState) throws {
    try registry.publish(workload: Self.shown(workload, in: state))
    workloads[.workload(local, namespace: workload.namespace, name: workload.name)] = workload
  }

  func republishWorkloads(in state: DesiredNodeState) {
    for key in workloads.keys.sorted() {
      if let workload = workloads[key] { try? registry.publish(workload: Self.shown(workload, in: state)) }
    }
  }

  func withdraw(namespace: DNSLabel, name: DNSLabel, atMilliseconds now: UInt64) throws {
    workloads[.workload(local, namespace: namespace, name: name)] = nil
    try registry.withdraw(namespace: namespace, name: name, deletedAtMilliseconds: now)
  }

  func signedEntry(namespace: DNSLabel, name: DNSLabel) -> [UInt8]? {
    registry.registry.signedEntry(.workload(local, namespace: namespace, name: name)).map { signed in
      RegistryMessage.entries([signed], continuations: []).encoded()
    }
  }

  /// A draining or leaving node publishes its workloads as leaving.
  private static func shown(_ workload: WorkloadRegistryEntry, in state: DesiredNodeState) -> WorkloadRegistryEntry {
    guard state != .active else { return workload }
    var entry = workload
    entry.health = .leaving
    return entry
  }
}

/// The key that signs registry entries, which a renewal may replace.
final class EntrySigning {
  var key: PrivateKey
  init(_ key: PrivateKey) { self.key = key }
}
