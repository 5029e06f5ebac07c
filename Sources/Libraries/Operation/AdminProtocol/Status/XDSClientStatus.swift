/// A connected xDS client: the resources that it has, and those that it has rejected.
public struct XDSClientStatus: Codable, Sendable, Hashable {
  public struct Resources: Codable, Sendable, Hashable {
    /// CDS, EDS, LDS, RDS or SDS.
    public var type: String
    public var count: Int
    public var state: State
    /// The revision of the last response that the client accepted.
    public var revision: UInt64?
    /// The client's reason for a rejection.
    public var error: String?

    public init(type: String, count: Int, state: State, revision: UInt64? = nil, error: String? = nil) {
      self.type = type
      self.count = count
      self.state = state
      self.revision = revision
      self.error = error
    }
  }

  public enum State: String, Codable, Sendable {
    case synced, stale, rejected
  }

  public var namespace: String
  public var workload: String
  public var process: Int32
  public var agent: String
  public var isDelta: Bool
  public var resources: [Resources]
  /// Configuration that this kind of client cannot be given, and the consequence.
  public var limitations: [String]

  public init(
    namespace: String, workload: String, process: Int32, agent: String, isDelta: Bool, resources: [Resources],
    limitations: [String]
  ) {
    self.namespace = namespace
    self.workload = workload
    self.process = process
    self.agent = agent
    self.isDelta = isDelta
    self.resources = resources
    self.limitations = limitations
  }
}
