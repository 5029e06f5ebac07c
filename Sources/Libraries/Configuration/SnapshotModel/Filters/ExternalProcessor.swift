/// A gRPC service that reads and changes requests and responses (Envoy, `ext_proc`).
public struct ExternalProcessor: Sendable, Hashable {
  /// The body modes, in the order of their protobuf enum values.
  public enum BodyMode: String, CaseIterable, Sendable {
    case skipped = "NONE"
    case streamed = "STREAMED"
    case buffered = "BUFFERED"
    case bufferedPartial = "BUFFERED_PARTIAL"
    case fullDuplex = "FULL_DUPLEX_STREAMED"
  }

  /// The parts of a request or response that are sent to the service.
  public struct Mode: Sendable, Hashable {
    public var sendsHeaders = true
    public var body = BodyMode.skipped
    public var sendsTrailers = false

    public init() {}
  }

  public var cluster: String
  public var request = Mode()
  public var response = Mode()
  public var messageTimeout: Duration = .milliseconds(200)
  /// The longest message timeout that the service may request as an override.
  public var messageTimeoutMax: Duration = .zero
  public var allowsModeOverride = false
  /// Whether the processor may change `:authority`, `:method` and `host`.
  public var allowsRoutingChanges = false
  /// Whether the processor may change `x-envoy-…` headers.
  public var allowsEnvoyHeaders = false

  public init(cluster: String) { self.cluster = cluster }
}
