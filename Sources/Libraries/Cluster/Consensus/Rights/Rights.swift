import Primitives

/// The part of the control state that says who may do less than administer the cluster.
public struct Rights: Hashable, Sendable {
  /// Set by `mesh-node harden`: nodes refuse what earlier releases allowed to every local user and object.
  public internal(set) var isHardened = false
  /// All other members are control nodes. A forgotten worker node stays here with an empty grant.
  public internal(set) var workers: [NodeName: WorkerGrant] = [:]
  /// Oldest first.
  public internal(set) var kubeconfigs: [KubeconfigRecord] = []
  /// Namespaces that were given to teams. The mark outlasts their kubeconfigs, as their objects do.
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
    kubeconfigs = try reader.list(max: KubeconfigRecord.recordsMax) { r throws(ByteError) in try KubeconfigRecord(from: &r) }
    teams = Set(try reader.labels(max: KubeconfigRecord.teamsMax))
    for _ in 0..<(try reader.count(max: ControlLimits.nodesMax + Admissions.namesMax)) {
      let node = try reader.nodeName()
      workers[node] = try WorkerGrant(from: &reader)
    }
    admissions = try Admissions(from: &reader)
  }
}
