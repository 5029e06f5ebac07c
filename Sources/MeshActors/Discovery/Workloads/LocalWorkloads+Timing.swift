extension LocalWorkloads {
  /// The times of health checks and withdrawals. A healthy workload is published at once, an unhealthy one taken out soon.
  public struct Timing: Sendable {
    /// The time between checks while the application starts or its answers have changed, unless its period is shorter.
    public var startingInterval: Duration = .milliseconds(100)
    /// How long the first checks fail before that is reported, and the least time between two such reports.
    public var startingGracePeriod: Duration = .seconds(3)
    /// How long a leaving workload waits for all nodes to say that they no longer choose it.
    public var propagation: Duration = .seconds(2)
    /// How much longer a leaving workload serves if some node has not confirmed that.
    public var leaveGrace: Duration = .milliseconds(400)
    /// How long requests under way may take once no node chooses the workload.
    public var finishing: Duration = .seconds(5)
    /// A leaving workload has finished after this time without a request. Requests routed to it earlier arrive by then.
    public var quiet: Duration = .milliseconds(50)
    /// How long a new registration waits for one of the same name to end.
    public var replacementTimeout: Duration = .milliseconds(600)
    /// How long newcomers wait on a node that does not know who had which outbound port: by then every running application has
    /// registered again with its own (`mesh-node run` tries four times a second).
    public var homecoming: Duration = .seconds(1)
    public init() {}
  }
}
