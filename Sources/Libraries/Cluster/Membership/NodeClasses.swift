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

    func mayHost(_ entry: WorkloadRegistryEntry) -> Bool {
      grants.contains(entry.namespace.string) || grants.contains("\(entry.namespace)/\(entry.serviceAccount)")
    }
  }

  public let controlNodes: Set<NodeName>
  public let workerNodes: [NodeName: WorkerNode]

  public init(controlNodes: Set<NodeName>, workerNodes: [NodeName: WorkerNode]) {
    self.controlNodes = controlNodes
    self.workerNodes = workerNodes
  }
}
