/// Flagger's `Canary` of a Service, as far as the mesh drives it.
public struct Canary: Hashable, Sendable {
  /// `spec.provider` of the Canaries that the mesh drives. All others are left to Flagger.
  public static let provider: String = "mesh-node"
  /// The judge needs requests at the primary to compare with.
  static let weightMax: Int = 90

  /// The name of the Service, in the Canary's namespace.
  public var service: String
  public var analysis: Analysis
  public var progressDeadline: Duration
  public var skipsAnalysis: Bool
  public var isSuspended: Bool

  public struct Analysis: Hashable, Sendable {
    public var interval: Duration = .seconds(60)
    /// Ascending, and not empty.
    public var weights: [Int] = [10, 20, 30, 40, 50]
    /// The least percentage of requests that succeed.
    public var successRate: Double = 99
    /// The time within which 99 % of the responses begin.
    public var duration: Duration?
  }
}
