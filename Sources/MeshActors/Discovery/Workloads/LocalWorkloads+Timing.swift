extension LocalWorkloads {
  /// Timings of health checks and draining. A healthy workload is published at once, and an unhealthy one removed soon.
  public struct Timing: Sendable {
    /// The check interval during start-up or after a changed result, unless the configured period is shorter.
    public var startingInterval: Duration = .milliseconds(100)
    /// How long the first checks fail before that is reported, and the least time between two such reports.
    public var startingGracePeriod: Duration = .seconds(3)
    /// How long a leaving workload waits for all nodes to say that they no longer choose it.
    public var propagation: Duration = .seconds(2)
    /// How much longer a leaving workload serves if some node has not confirmed that it stopped routing to it.
    public var leaveGrace: Duration = .milliseconds(400)
    /// How long in-flight requests may take once no node routes to the workload.
    public var finishing: Duration = .seconds(5)
    /// A leaving workload has finished after this time without a request. Requests routed to it earlier arrive by then.
    public var quiet: Duration = .milliseconds(50)
    /// How long a new registration waits for one of the same name to end.
    public var replacementTimeout: Duration = .milliseconds(600)
    /// How long new workloads wait on a node that has no record of its outbound ports. By then every running application has
    /// re-registered with its own port (`mesh-node run` retries four times a second).
    public var homecoming: Duration = .seconds(1)
    public init() {}
  }
}
