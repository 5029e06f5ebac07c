/// Istio's standard metrics, as its Telemetry API names them.
public enum StandardMetric: String, CaseIterable, Sendable, Hashable {
  case requestCount = "REQUEST_COUNT"
  case requestDuration = "REQUEST_DURATION"
  case requestSize = "REQUEST_SIZE"
  case responseSize = "RESPONSE_SIZE"
  case tcpOpenedConnections = "TCP_OPENED_CONNECTIONS"
  case tcpClosedConnections = "TCP_CLOSED_CONNECTIONS"
  case tcpSentBytes = "TCP_SENT_BYTES"
  case tcpReceivedBytes = "TCP_RECEIVED_BYTES"
  case grpcRequestMessages = "GRPC_REQUEST_MESSAGES"
  case grpcResponseMessages = "GRPC_RESPONSE_MESSAGES"

  /// Looks up a metric by its Prometheus name, with or without the `istio_` prefix.
  public init?(exposed name: String) {
    let short = name.hasPrefix("istio_") ? String(name.dropFirst(6)) : name
    guard let found = Self.exposedNames.first(where: { $0.name == short }) else { return nil }
    self = found.metric
  }

  private static let exposedNames: [(name: String, metric: Self)] = [
    ("requests_total", .requestCount), ("request_duration_milliseconds", .requestDuration), ("request_bytes", .requestSize),
    ("response_bytes", .responseSize), ("tcp_connections_opened_total", .tcpOpenedConnections),
    ("tcp_connections_closed_total", .tcpClosedConnections), ("tcp_sent_bytes_total", .tcpSentBytes),
    ("tcp_received_bytes_total", .tcpReceivedBytes), ("request_messages_total", .grpcRequestMessages),
    ("response_messages_total", .grpcResponseMessages),
  ]
}
