import Primitives

/// The part of the control state that defines restricted, non-administrator permissions.
public struct Rights: Hashable, Sendable {
  /// Whether the cluster has nothing to migrate, because it began with 0.7.0 or later, or was hardened before.
  ///
  /// An upgrade never sets this: a node of 0.6.0 would then enforce the restrictions without knowing the migrated permissions.
  public internal(set) var isHardened = false
  /// The worker nodes and their allowed identities (none once removed). All other members are control nodes.
  public internal(set) var workers: [NodeName: WorkerGrant] = [:]
  /// Oldest first.
  public internal(set) var kubeconfigs: [KubeconfigRecord] = []
  /// Namespaces delegated to teams. They stay listed after the teams' kubeconfigs end, because their objects remain.
  public internal(set) var teams: Set<DNSLabel> = []
  public internal(set) var admissions = Admissions()

  public init() {}

  public func isWorker(_ node: NodeName) -> Bool { workers[node] != nil }

  /// Whether the node may run workloads of that identity.
  public func mayHost(_ node: NodeName, namespace: DNSLabel, account: DNSLabel) -> Bool {
    workers[node]?.allows(namespace: namespace, account: account) ?? true
  }

  func encode(to writer: inout ByteWriter) {
    writer.bool(isHardened)
    writer.count(kubeconfigs.count)
    for record in kubeconfigs { record.encode(to: &writer) }
    writer.labels(teams.sorted())
    writer.count(workers.count)
    for (node, grant) in workers.sorted(by: { $0.key < $1.key }) {
      writer.string(node.string)
      grant.encode(to: &writer)
    }
    admissions.encode(to: &writer)
  }

  init(from reader: inout ByteReader) throws(ByteError) {
    isHardened = try reader.bool()
    kubeconfigs = try reader.list(max: KubeconfigRecord.recordsMax, KubeconfigRecord.init(from:))
    teams = Set(try reader.labels(max: KubeconfigRecord.teamsMax))
    for _ in 0..<(try reader.count(max: ControlLimits.nodesMax + Admissions.namesMax)) {
      let node = try reader.dnsLabel()
      workers[node] = try WorkerGrant(from: &reader)
    }
    admissions = try Admissions(from: &reader)
  }
}
