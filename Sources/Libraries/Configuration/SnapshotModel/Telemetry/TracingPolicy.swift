import Primitives
import Telemetry

/// How requests of one workload are traced.
public struct TracingPolicy: Sendable, Hashable {
  /// nil: no spans are sent, and the context passes on.
  public var receiver: TelemetryReceiver?
  /// The percentage (0 to 100) sampled among requests that carry no sampling decision yet.
  public var samplingPercentage = 1.0
  /// Which headers carry the context; none: it is not passed on.
  public var propagation: Propagation = .w3c
  /// Whether the sampling decision is also encoded in `x-request-id`.
  public var decidesByRequestID = true
  public var hasIstioTags = true
  public var tags: [Tag] = []
  /// The maximum length of the `http.url` tag, in bytes.
  public var urlBytesMax = 256

  public struct Propagation: OptionSet, Sendable, Hashable {
    public let rawValue: UInt8
    @inlinable public init(rawValue: UInt8) { self.rawValue = rawValue }
    @inlinable public static var w3c: Self { Self(rawValue: 1) }
    @inlinable public static var b3: Self { Self(rawValue: 2) }
  }

  public struct Tag: Sendable, Hashable {
    public enum Source: Sendable, Hashable {
      case constant(String)
      case header(String, ifMissing: String)
      /// A format string with Envoy's `%…%` command operators.
      case format(String)
    }
    public var name: String
    public var source: Source

    public init(_ name: String, _ source: Source) {
      self.name = name
      self.source = source
    }
  }

  public init(receiver: TelemetryReceiver?) { self.receiver = receiver }
}

/// A service of the mesh that is sent spans, log records or metrics.
public struct TelemetryReceiver: Sendable, Hashable {
  public enum Form: Sendable, Hashable {
    /// OpenTelemetry's protocol over gRPC, or over HTTP with the path of traces, such as `/v1/traces`.
    case otlpGRPC
    case otlpHTTP(path: String)
    /// Zipkin's version 2, at this path.
    case zipkin(path: String)
    /// Envoy's access-log service, of requests or of opaque connections.
    case accessLog(isTCP: Bool)
  }
  public var service: CalledService
  public var form: Form
  /// Header fields, or metadata of gRPC, with every message.
  public var headers: [Header] = []
  public var timeout: Duration = .seconds(5)
  /// The log's name, for receivers whose protocol takes one.
  public var logName = ""
  public var loggedFields = LoggedFields()
  /// A JSON format whose members become the attributes of an OpenTelemetry log record. The record's body uses the log's own
  /// format.
  public var labels: AccessLogFormat?
  /// `key=value,…` for the resource of spans; nil unless the provider detects it in the environment.
  public var detectedResource: String?

  public mutating func detectResource(in environment: [String: String]) {
    if detectedResource != nil, let written = environment["OTEL_RESOURCE_ATTRIBUTES"] { detectedResource = written }
  }

  /// Merges the detected resource attributes over `own`. As in Envoy, items without exactly one `=` are skipped.
  public func resource(over own: [(name: String, value: String)]) -> [(name: String, value: String)] {
    var all = own
    for item in (detectedResource ?? "").split(separator: ",") {
      let parts = item.split(separator: "=").map(String.init)
      guard parts.count == 2 else { continue }
      if let index = all.firstIndex(where: { $0.name == parts[0] }) {
        all[index].value = parts[1]
      } else {
        all.append((parts[0], parts[1]))
      }
    }
    return all
  }

  public struct Header: Sendable, Hashable {
    public var name: String
    public var value: String
    public init(name: String, value: String) {
      self.name = name
      self.value = value
    }
  }

  /// Additional headers to include in log records, by lower-case name.
  public struct LoggedFields: Sendable, Hashable {
    public var request: [String] = []
    public var response: [String] = []
    public var trailers: [String] = []

    public init() {}
  }

  public init(_ service: CalledService, _ form: Form) {
    self.service = service
    self.form = form
  }
}
