import Protobuf

/// OpenTelemetry's three signals, whose messages are built alike.
public enum OTLPSignal: Sendable, Hashable {
  case traces, metrics, logs

  /// The signal's path relative to an HTTP receiver's base path.
  public var path: String {
    switch self {
    case .traces: "/v1/traces"
    case .metrics: "/v1/metrics"
    case .logs: "/v1/logs"
    }
  }

  /// The gRPC method that exports this signal.
  public var method: String {
    switch self {
    case .traces: "/opentelemetry.proto.collector.trace.v1.TraceService/Export"
    case .metrics: "/opentelemetry.proto.collector.metrics.v1.MetricsService/Export"
    case .logs: "/opentelemetry.proto.collector.logs.v1.LogsService/Export"
    }
  }
}

/// Messages of OpenTelemetry's protocol.
public enum OTLPMessage {
  /// Builds an OTLP export request around spans, metrics or log records that are already encoded as field 2.
  ///
  /// - Parameter resource: the attributes of the entity that produced the items.
  public static func request(_ items: [UInt8], of resource: [(name: String, value: String)]) -> [UInt8] {
    // Build the nested messages from the inside out, so that the items are copied only once.
    var scope = ProtobufWriter()
    var group = ProtobufWriter()
    var message = ProtobufWriter()
    scope.write(1) { $0.write(1, "mesh-node") }
    group.write(1) { described in
      for attribute in resource { write(1, attribute.name, attribute.value, to: &described) }
    }
    group.announce(2, byteCount: scope.bytes.count + items.count)
    message.announce(1, byteCount: group.bytes.count + scope.bytes.count + items.count)
    return message.bytes + group.bytes + scope.bytes + items
  }

  /// An attribute whose value is a text.
  static func write(_ field: Int, _ name: String, _ value: String, to message: inout ProtobufWriter) {
    message.write(field) { attribute in
      attribute.write(1, name)
      attribute.write(2) { $0.write(1, value) }
    }
  }

  /// A log record as an item of `request`.
  ///
  /// - Parameters:
  ///   - line: the record's body, which is omitted if empty.
  ///   - nanoseconds: when the event began, in nanoseconds since 1970-01-01 UTC, like `written`.
  public static func appendRecord(
    _ line: [UInt8], attributes: [(name: String, value: String)], began nanoseconds: UInt64, written: UInt64,
    trace: TraceContext?, to items: inout [UInt8]
  ) {
    var message = ProtobufWriter()
    swap(&message.bytes, &items)
    message.write(2) { record in
      record.write(1, fixed: nanoseconds)
      if !line.isEmpty { record.write(5) { body in body.text(1) { $0 += line } } }
      for attribute in attributes { write(6, attribute.name, attribute.value, to: &record) }
      if let trace {
        record.write(9, [trace.traceIDHigh, trace.traceIDLow].flatMap(bytes))
        record.write(10, bytes(trace.spanID))
      }
      record.write(11, fixed: written)
    }
    swap(&message.bytes, &items)
  }

  private static func bytes(_ id: UInt64) -> [UInt8] {
    stride(from: 56, through: 0, by: -8).map { UInt8(truncatingIfNeeded: id >> UInt64($0)) }
  }
}
