import AdminProtocol
import Capture
import Cluster
import Consensus
import MeshActors
import MeshObjects
import Networking
import NodeSetup
import Primitives
import SnapshotModel

/// Tells the commands, which choose a workload's account, what that choice depends on.
struct DefaultAccounts {
  let cluster: ClusterRuntime
  let settings: NodeSettings
  let snapshots: SnapshotPublisher
  let localWorkloads: LocalWorkloads

  /// - Parameter grantee: the client, if its rights are limited to its grants. It learns no names, and nothing of other namespaces.
  func facts(of namespace: String, group: String?, for grantee: PeerCredentials?) async -> AccountFacts {
    if let grantee, !GrantCheck(of: grantee, on: settings).hasGrant(in: namespace) { return AccountFacts() }
    let objects: [MeshObject] = await objects()
    if let group, Self.isLeftTo(ObjectKey(kind: .workloadGroup, namespace: namespace, name: group), among: objects) {
      return AccountFacts(isOfGroup: true)
    }
    let rule: String? = ruleOnDefault(of: namespace, among: objects)
    return AccountFacts(ruleOnDefault: grantee == nil ? rule : rule.map { _ in "a policy or a grant" })
  }

  /// The workloads of this node that were started without an account, and would now get another one or be asked for one.
  func changes() async -> [AccountChange] {
    let objects: [MeshObject] = await objects()
    let workloads: [WorkloadRegistration] = await localWorkloads.registrations.filter {
      $0.isAccountImplied && $0.service.string != AccountFacts.unnamed && !$0.isOfStoredAttachment
    }
    var rules: [DNSLabel: String] = [:]
    for namespace in Set(workloads.map(\.namespace)) { rules[namespace] = ruleOnDefault(of: namespace.string, among: objects) }
    return workloads.filter { $0.serviceAccount != $0.service || rules[$0.namespace] != nil }.map {
      AccountChange(
        workload: $0.name.string, namespace: $0.namespace.string, service: $0.service.string,
        account: $0.serviceAccount.string, ruleOnDefault: rules[$0.namespace])
    }
  }

  /// Every `run` asks, so only what has changed since the last snapshot is decoded.
  private func objects() async -> [MeshObject] {
    var decoded: DecodedObjects = await snapshots.decoded
    _ = decoded.change(to: cluster.view.control, secrets: cluster.secrets)
    return decoded.all.map(\.object)
  }

  /// A group that does not exist yet may bring an account.
  private static func isLeftTo(_ key: ObjectKey, among objects: [MeshObject]) -> Bool {
    guard case .workloadGroup(let group)? = objects.first(where: { $0.key == key })?.spec else { return true }
    return !group.template.serviceAccount.isEmpty
  }

  private func ruleOnDefault(of namespace: String, among objects: [MeshObject]) -> String? {
    let account: String = AccountFacts.unnamed
    if let policy = objects.filter({ $0.singlesOut(account: account, of: namespace) }).map(\.key).min() { return "\(policy)" }
    let workers = cluster.view.control.rights.workers.filter { _, grant in
      grant.entries.contains { $0.namespace.string == namespace && $0.account?.string == account }
    }
    return workers.keys.min().map { "the grant of node \($0)" } ?? settings.users.grants.title(naming: account, of: namespace)
  }
}

extension WorkloadRegistration {
  fileprivate var isOfStoredAttachment: Bool {
    if let group = hostCapture?.selector.controlGroup { return AttachedUnit.owning(group) != nil }
    return capture != nil && AttachedContainers.leavesAccount(of: service.string, in: namespace.string)
  }
}
