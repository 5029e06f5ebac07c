/// The request of `mesh-node policy allow`.
public struct AllowRequest: Codable, Sendable, Hashable {
  /// The target that stands for all workloads of the namespace.
  public static let everywhere: String = "*"

  /// Applications, `namespace/serviceaccount` or SPIFFE ids.
  public var callers: [String]
  /// An application, a workload or a service.
  public var target: String
  public var namespace: String
  /// The ports of the target's workloads; empty means all.
  public var ports: [UInt16]
  /// Takes the callers out of the policy.
  public var remove: Bool
  public var dryRun: Bool
  public var timeoutMilliseconds: Int

  public init(
    callers: [String], target: String, namespace: String, ports: [UInt16], remove: Bool, dryRun: Bool, timeoutMilliseconds: Int
  ) {
    self.callers = callers
    self.target = target
    self.namespace = namespace
    self.ports = ports
    self.remove = remove
    self.dryRun = dryRun
    self.timeoutMilliseconds = timeoutMilliseconds
  }
}

public struct AllowAnswer: Codable, Sendable, Hashable {
  /// The whole AuthorizationPolicy, as YAML.
  public var policy: String
  /// Consequences that the policy does not show.
  public var notes: [String]
  public var report: ApplyReport

  public init(policy: String, notes: [String], report: ApplyReport) {
    self.policy = policy
    self.notes = notes
    self.report = report
  }
}
