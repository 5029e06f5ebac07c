import AdminProtocol
import Cluster
import Consensus
import FeatureSupport
import Membership
import Networking
import Primitives

/// Prepares a cluster for worker nodes, and changes their grants.
struct WorkerNodes {
  let cluster: ClusterRuntime
  let clock: WallClock

  private var log: ControlLog { ControlLog(cluster: cluster) }
  private var listed: [NodeName] { cluster.local.listed.map(\.name) + [cluster.local.name] }

  static func grant(_ texts: [String]) throws -> WorkerGrant {
    guard (1...WorkerGrant.entriesMax).contains(texts.count) else {
      throw AdminFailure.invalid("a worker node needs 1 to \(WorkerGrant.entriesMax) times --allow NAMESPACE[/ACCOUNT]")
    }
    var entries: [WorkerGrant.Entry] = []
    for text in texts {
      guard let entry = WorkerGrant.Entry(parsing: text) else {
        throw AdminFailure.invalid("--allow '\(text)' is not NAMESPACE or NAMESPACE/ACCOUNT, such as shop or shop/reviews")
      }
      if !entries.contains(entry) { entries.append(entry) }
    }
    return WorkerGrant(entries)
  }

  /// Validates the node name to which a token is bound.
  func freeName(_ text: String, uses: UInt32, hasGrant: Bool) throws -> NodeName {
    guard hasGrant, uses == 1 else {
      throw AdminFailure.invalid("a token for one name is a worker node's, and has one use")
    }
    let name: NodeName
    do { name = try NodeName(text) } catch { throw AdminFailure.invalid("the node's name: \(error)") }
    let control = cluster.view.control
    let reason = listed.contains(name) ? .nameOfControlNode : control.refusal(of: name, asWorker: true)
    if let reason = reason ?? (cluster.view.isTrusted(name) ? .nameInUse : nil) {
      throw AdminFailure(code: .conflict, message: "\(name): \(reason.words)")
    }
    return name
  }

  /// Makes the log safe for a worker node to read. Returns the usable tokens that this has revoked.
  func prepare() async throws -> [JoinTokenID] {
    // In a cluster that has just formed, the Raft log may name a node before gossip does.
    let deadline = ContinuousClock.now + .seconds(3)
    while ContinuousClock.now < deadline, !Self.absent(cluster.view).isEmpty { try await Task.sleep(for: .milliseconds(25)) }
    let behind = Self.absent(cluster.view).sorted().map(\.string)
    guard behind.isEmpty else {
      throw AdminFailure(
        code: .conflict,
        message: "all nodes have to know worker nodes; first start or forget \(behind.joined(separator: ", "))")
    }
    try await log.eventually("the nodes to agree on the join secret") { $0.control.identity != nil && cluster.secrets.isShared }
    let now = clock.milliseconds()
    let usable = cluster.view.control.unsignedTokens.filter { $0.refusal(at: now) == nil }.map(\.id)
    let key = cluster.secrets.controlKeys.first?.publicKey.der ?? []
    try await log.commit(.changeRights(.expectWorkers(controlKey: key, listed: listed)))
    try await log.eventually("this node to expect worker nodes") { !$0.control.rights.admissions.controlKey.isEmpty }
    let version = cluster.view.control.trust.version.number
    try await log.eventually("all nodes to expect worker nodes") { view in
      let prepared = await cluster.progress().filter { $0.value.trustBundleVersion >= version }.keys
      return Self.awaited(view).isSubset(of: Set(prepared))
    }
    return usable
  }

  /// The nodes that must first learn of worker tokens. Until then they accept keys that a worker can read in the Raft log.
  private static func awaited(_ view: ClusterView) -> Set<NodeName> {
    view.control.rights.workers.isEmpty ? view.control.trust.nodes.union(view.control.configuration.members) : []
  }

  private static func absent(_ view: ClusterView) -> Set<NodeName> {
    awaited(view).subtracting(view.members.filter(\.state.isLive).map(\.name))
  }

  func changeGrant(_ request: GrantRequest) async throws -> [String: String] {
    let view = cluster.view
    let grant = try Self.grant(request.allow)
    guard let name = try? NodeName(request.name), view.isTrusted(name) else {
      throw AdminFailure(code: .notFound, message: "there is no node '\(request.name)'; see: mesh-node members")
    }
    guard view.control.rights.isWorker(name) else {
      throw AdminFailure.invalid(
        "\(name) is a control node, which may run every workload; a worker node joins with: "
          + "mesh-node token create --worker --allow NAMESPACE")
    }
    let lost = view.registry.workloads(live: []).filter {
      $0.owner == name && !grant.allows(namespace: $0.entry.namespace, account: $0.entry.serviceAccount)
    }.map { "\($0.entry.namespace)/\($0.entry.name)" }
    try await log.commit(.changeRights(.grant(name, grant)))
    try await log.eventually("this node to have the grant") { $0.control.rights.workers[name] == grant }
    let warning = lost.isEmpty ? "" : "\nwarning: these of its workloads are outside the grant: \(lost.joined(separator: ", "))"
    return ["message": "\(name) may run workloads of \(grant)" + warning]
  }
}
