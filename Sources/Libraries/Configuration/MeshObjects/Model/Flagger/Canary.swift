/// The subset of Flagger's `Canary` resource that the mesh implements, for a Service.
public struct Canary: Hashable, Sendable {
  /// `spec.provider` of the Canaries that the mesh drives. All others are left to Flagger.
  public static let provider: String = "mesh-node"
  /// The highest canary weight. The analysis needs some requests at the primary as a baseline.
  static let weightMax: Int = 90

  /// The name of the Service, in the Canary's namespace.
  public var service: String
  public var analysis: Analysis
  public var progressDeadline: Duration
  public var skipsAnalysis: Bool
  public var isSuspended: Bool

  public struct Analysis: Hashable, Sendable {
    public var interval: Duration = .seconds(60)
    /// The canary's traffic percentage at each step. The list is ascending and never empty.
    public var weights: [Int] = [10, 20, 30, 40, 50]
    /// The least percentage of requests that succeed.
    public var successRate: Double = 99
    /// The limit on the 99th percentile of the time until a response begins.
    public var duration: Duration?
  }
}
