import Primitives

/// The classes of nodes by the log, from the first worker token on. A node of neither class is believed as little as a worker.
public struct NodeClasses: Hashable, Sendable {
  public struct WorkerNode: Hashable, Sendable {
    /// The IP address at which a control node has seen its link.
    public let host: String
    /// `NAMESPACE` or `NAMESPACE/ACCOUNT`.
    let grants: Set<String>

    public init(host: String, grants: Set<String>) {
      self.host = host
      self.grants = grants
    }

    func mayHost(_ row: WorkloadRow) -> Bool {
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
