/// A gRPC service that reads and changes requests and responses (Envoy, `ext_proc`).
public struct ExternalProcessor: Sendable, Hashable {
  /// In the order of their protobuf numbers.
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
  /// The longest time that the service may ask for instead.
  public var messageTimeoutMax: Duration = .zero
  public var allowsModeOverride = false
  /// It may change `:authority`, `:method` and `host`.
  public var allowsRoutingChanges = false
  /// It may change `x-envoy-…`.
  public var allowsEnvoyHeaders = false

  public init(cluster: String) { self.cluster = cluster }
}
