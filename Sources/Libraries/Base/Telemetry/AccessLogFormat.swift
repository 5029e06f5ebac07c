import Primitives

/// Why a format string was refused.
public struct AccessLogFormatError: Error, Hashable, Sendable, CustomStringConvertible {
  public let description: String
  public init(description: String) { self.description = description }
}

/// A compiled access-log format: what to write, in order (Envoy's command operators).
public struct AccessLogFormat: Hashable, Sendable {
  enum Value: Hashable, Sendable {
    case text(AccessLogText)
    /// A text value with an optional fallback for when it is missing, truncated to `bytesMax` bytes.
    case chosen(AccessLogText, otherwise: AccessLogText?, bytesMax: Int)
    case startTime, loggedProtocol, responseCode, responseFlags, bytesReceived, bytesSent, duration, upstreamServiceTime
    /// An operator that has no value in this proxy.
    case missing
  }

  enum Item: Hashable, Sendable {
    case literal([UInt8])
    case value(Value)
  }

  enum Layout: Hashable, Sendable {
    case text([Item])
    case json([Piece])
  }

  /// A part of a line in JSON.
  enum Piece: Hashable, Sendable {
    /// Literal JSON: braces, keys and constants.
    case raw([UInt8])
    /// A single value that keeps its JSON type instead of becoming a string.
    case value(Value)
    /// A JSON string built from values and literal text.
    case string([Item])
  }

  private(set) var layout: Layout
  /// Omits missing values and their JSON keys instead of writing `-` or `null` (Envoy, `omit_empty_values`).
  public var omitsMissing = false
  /// Invalid operators, which Envoy rejects too. They are logged as missing values.
  public private(set) var problems: [CommandProblem] = []
  /// Valid operators that this proxy always logs as missing values.
  public private(set) var absent: [String] = []
  /// Warnings for attributes in the format's CEL expressions that neither this proxy nor Envoy knows.
  public private(set) var slips: [String] = []
  /// Whether the format logs values that the proxy must retain until the request ends.
  public private(set) var asksForPast = false

  /// Istio's TEXT format string.
  public static let istioText = """
    [%START_TIME%] "%REQ(:METHOD)% %REQ(X-ENVOY-ORIGINAL-PATH?:PATH)% %PROTOCOL%" %RESPONSE_CODE% %RESPONSE_FLAGS% \
    %RESPONSE_CODE_DETAILS% %CONNECTION_TERMINATION_DETAILS% "%UPSTREAM_TRANSPORT_FAILURE_REASON%" %BYTES_RECEIVED% \
    %BYTES_SENT% %DURATION% %RESP(X-ENVOY-UPSTREAM-SERVICE-TIME)% "%REQ(X-FORWARDED-FOR)%" "%REQ(USER-AGENT)%" \
    "%REQ(X-REQUEST-ID)%" "%REQ(:AUTHORITY)%" "%UPSTREAM_HOST%" %UPSTREAM_CLUSTER_RAW% %UPSTREAM_LOCAL_ADDRESS% \
    %DOWNSTREAM_LOCAL_ADDRESS% %DOWNSTREAM_REMOTE_ADDRESS% %REQUESTED_SERVER_NAME% %ROUTE_NAME%

    """

  /// Istio's default line, in TEXT.
  public static let text = AccessLogFormat(layout: .text(defaultItems))

  private static let defaultItems: [Item] = {
    var format = AccessLogFormat(layout: .text([]))
    return (try? format.items(of: istioText)) ?? []
  }()

  /// Istio's default line, in JSON: one object a line.
  public static let json = AccessLogFormat(
    layout: .json(
      members([
        ("start_time", .startTime), ("route_name", .text(.routeName)), ("method", .text(.method)),
        ("path", .text(.originalPath)), ("protocol", .loggedProtocol), ("response_code", .responseCode),
        ("response_flags", .responseFlags), ("response_code_details", .text(.responseCodeDetails)),
        ("connection_termination_details", .text(.connectionTerminationDetails)), ("bytes_received", .bytesReceived),
        ("bytes_sent", .bytesSent), ("duration", .duration), ("upstream_service_time", .upstreamServiceTime),
        ("x_forwarded_for", .text(.forwardedFor)), ("user_agent", .text(.userAgent)), ("request_id", .text(.requestID)),
        ("authority", .text(.authority)), ("upstream_host", .text(.upstreamHost)),
        ("upstream_cluster", .text(.upstreamCluster)),
        ("upstream_local_address", .text(.upstreamLocalAddress)), ("downstream_local_address", .text(.downstreamLocalAddress)),
        ("downstream_remote_address", .text(.downstreamRemoteAddress)),
        ("requested_server_name", .text(.requestedServerName)),
        ("upstream_transport_failure_reason", .text(.upstreamTransportFailureReason)),
      ])))

  /// Compiles a custom format for text lines. Headers that hold secrets are refused.
  public init(text format: String) throws(AccessLogFormatError) {
    try Self.checkSize(format.utf8.count)
    self.init(layout: .text([]))
    let items = try items(of: format)
    layout = .text(items)
  }

  /// Compiles custom labels for JSON lines (Istio, `logFormat.labels`). Headers that hold secrets are refused.
  public init(labels: [AccessLogLabel.Entry]) throws(AccessLogFormatError) {
    self.init(layout: .json([]))
    var pieces: [Piece] = []
    try append(.object(labels), to: &pieces)
    try Self.checkSize(pieces.reduce(0) { $0 + $1.size })
    layout = .json(pieces + [.raw([ASCII.newline])])
  }

  private init(layout: Layout) { self.layout = layout }

  private static func checkSize(_ bytes: Int) throws(AccessLogFormatError) {
    guard bytes <= TelemetryLimits.accessLogFormatBytesMax else {
      throw AccessLogFormatError(description: "more than \(TelemetryLimits.accessLogFormatBytesMax) bytes")
    }
  }

  /// Lays out a flat JSON object on one line: `{"name":value,"name":value}`.
  private static func members(_ list: [(String, Value)]) -> [Piece] {
    list.enumerated().flatMap { index, member -> [Piece] in
      let (name, value) = member
      let separator = index == 0 ? "{" : ","
      return [.raw(Array("\(separator)\"\(name)\":".utf8)), .value(value)]
    } + [.raw(Array("}\n".utf8))]
  }

  /// One operator alone keeps its type; anything else is a string (Envoy, `json_format`).
  private mutating func append(_ label: AccessLogLabel, to pieces: inout [Piece]) throws(AccessLogFormatError) {
    switch label {
    case .constant(let json): pieces.append(.raw(Array(json.utf8)))
    case .text(let format):
      let items = try items(of: format)
      if items.count == 1, case .value(let value) = items[0] {
        pieces.append(.value(value))
      } else {
        pieces.append(.string(items))
      }
    case .object(let entries):
      for (index, entry) in entries.enumerated() {
        pieces.append(.raw([index == 0 ? ASCII.leftBrace : ASCII.comma] + AccessLogWriter.quoted(entry.key) + [ASCII.colon]))
        try append(entry.value, to: &pieces)
      }
      pieces.append(.raw(Array(entries.isEmpty ? "{}".utf8 : "}".utf8)))
    case .list(let values):
      for (index, value) in values.enumerated() {
        pieces.append(.raw([index == 0 ? ASCII.leftBracket : ASCII.comma]))
        try append(value, to: &pieces)
      }
      pieces.append(.raw(Array(values.isEmpty ? "[]".utf8 : "]".utf8)))
    }
  }

  private mutating func items(of format: String) throws(AccessLogFormatError) -> [Item] {
    guard let parsed = CommandFormat(format) else {
      throw AccessLogFormatError(description: "a '%' without its end; write '%%' for a percent sign")
    }
    for problem in parsed.problems where !problems.contains(problem) { problems.append(problem) }
    for name in parsed.absent where !absent.contains(name) { absent.append(name) }
    slips = Array((slips + parsed.slips).prefix(TelemetryLimits.formatProblemsMax))
    if format.isEmpty { return [] }
    var items: [Item] = []
    for part in parsed.parts {
      switch part {
      case .text(let text): items.append(.literal(text))
      case .command(let command, let max):
        try Self.refuseSecrets(command)
        // The service time is written as a response header, but is read from the record unless it has a length limit.
        let isInRecord = max == nil && command == Self.serviceTime
        if command.asksForPast, !isInRecord { asksForPast = true }
        items.append(.value(Self.value(of: command, max: max)))
      }
    }
    return items
  }
}

extension AccessLogFormat.Piece {
  /// The approximate size of its source text in bytes.
  fileprivate var size: Int {
    switch self {
    case .raw(let bytes): bytes.count
    case .value: 16
    case .string(let items):
      items.reduce(2) { sum, item in if case .literal(let bytes) = item { sum + bytes.count } else { sum + 16 } }
    }
  }
}

/// A value of a line in JSON, as it is written in a configuration.
public indirect enum AccessLogLabel: Hashable, Sendable {
  /// A format string of command operators and literal text.
  case text(String)
  /// JSON that is the same in each line: a number, `true`, `false`, `null`.
  case constant(String)
  case object([Entry])
  case list([AccessLogLabel])

  public struct Entry: Hashable, Sendable {
    public let key: String
    public let value: AccessLogLabel
    public init(key: String, value: AccessLogLabel) {
      self.key = key
      self.value = value
    }
  }
}
