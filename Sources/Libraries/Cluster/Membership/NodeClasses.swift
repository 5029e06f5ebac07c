import Primitives

/// The control and worker nodes in the log, once a worker token exists. Unknown nodes are trusted no more than workers.
public struct NodeClasses: Hashable, Sendable {
  public struct WorkerNode: Hashable, Sendable {
    /// The IP address from which a control node saw this worker connect.
    public let host: String
    /// `NAMESPACE` or `NAMESPACE/ACCOUNT`.
    let grants: Set<String>

    public init(host: String, grants: Set<String>) {
      self.host = host
      self.grants = grants
    }

    func mayHost(_ row: WorkloadRegistryEntry) -> Bool {
      grants.contains(row.namespace.string) || grants.contains("\(row.namespace)/\(row.serviceAccount)")
    }
  }

  public let controlNodes: Set<NodeName>
  public let workerNodes: [NodeName: WorkerNode]

  public init(controlNodes: Set<NodeName>, workerNodes: [NodeName: WorkerNode]) {
    self.controlNodes = controlNodes
    self.workerNodes = workerNodes
  }
}
