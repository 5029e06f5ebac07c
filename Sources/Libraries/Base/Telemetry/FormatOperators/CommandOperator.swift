/// An Envoy command operator, which names a value of a request or connection in header values and access logs.
public enum CommandOperator: Hashable, Sendable {
  public enum Message: Hashable, Sendable { case request, response, trailers }
  /// The value of the first header, or else of the second. Names are in lower case.
  case field(Message, [UInt8], else: [UInt8]?, hasQuery: Bool)
  /// Bytes of all names and values.
  case headBytes(Message)

  public enum PathSource: String, CaseIterable, Sendable {
    case original = "ORIG"
    case current = "PATH"
    case originalOrCurrent = "ORIG_OR_PATH"
  }
  case path(PathSource, hasQuery: Bool)
  /// Everything after `?`.
  case query(isDecoded: Bool)
  case queryParameter([UInt8])

  public enum Moment: Hashable, Sendable { case started, written }
  case time(Moment, TimePattern?, isLocal: Bool)
  case duration(TimePoint, TimePoint, DurationUnit)

  /// Bytes from or to the client: bodies of HTTP, all of TCP.
  case bytesReceived, bytesSent
  public enum Way: Hashable, Sendable { case clientReceived, clientSent, upstreamReceived, upstreamSent }
  /// Heads and bodies, without the framing of bodies.
  case wireBytes(Way)
  /// The byte count of the headers only.
  case headerBytes(Way)

  case `protocol`, upstreamProtocol
  case responseCode
  case responseCodeDetails(keepsBlanks: Bool)
  case responseFlags(isLong: Bool)
  case terminationDetails, transportFailure
  case grpcStatus(GRPCStatusForm)
  case attempts
  case routeName, upstreamCluster
  /// The endpoint's name, or else its address.
  case upstreamName(hasPort: Bool)

  public enum Place: Hashable, Sendable { case clientDirect, client, clientLocal, upstream, upstreamLocal }
  public enum AddressPart: Hashable, Sendable {
    case whole, port
    /// The IP address, masked to a prefix of `bits` if that is given.
    case address(bits: UInt8?)
  }
  case address(Place, AddressPart)

  case requestedServerName(ServerNameSource, RequestHost)
  case hostName, traceID, streamID, connectionID, uniqueID
  /// The access log type, which says at what point the line is written, such as `DownstreamEnd`.
  case logType

  public enum Side: Hashable, Sendable { case client, upstream }
  public enum TLSFact: Hashable, Sendable { case version, cipher, group, sessionID, serverName }
  case tls(Side, TLSFact)
  public enum CertificateOwner: Hashable, Sendable { case peer, own }
  case certificate(Side, CertificateOwner, CertificateFact)

  /// The decision of the dry-run policies that deny, or of those that allow (`DYNAMIC_METADATA` of Envoy's RBAC filters).
  case dryRun(DryRunFact, denies: Bool, ofRequest: Bool)
  public enum DryRunFact: String, Hashable, CaseIterable, Sendable {
    case result = "shadow_engine_result"
    /// The rule that matched.
    case policy = "shadow_effective_policy_id"
  }

  case filterValue(FilterValue)
  indirect case expression(AttributeExpression)

  /// The first of them that has a value (`COALESCE`).
  case first([BoundedOperator])
  /// QUIC operators, which are always zero here.
  case zero
  /// Operators of Envoy that have no value here.
  case absent
}

/// A command operator with an optional limit on the length of its value.
public struct BoundedOperator: Hashable, Sendable {
  public let command: CommandOperator
  public let max: Int?
}

/// Points in the life of a request (Envoy, `COMMON_DURATION`). The *request* comes from the client, and a *try* *sends* it
/// upstream. The *response* comes from upstream, and the *answer* goes to the client.
public enum TimePoint: Hashable, Sendable {
  case requestBegan, requestEnded, tryBegan, sendBegan, sendEnded, responseBegan, responseEnded, answerBegan, answerEnded
  case now

  static let names: [String: TimePoint] = [
    "DS_RX_BEG": .requestBegan, "DS_RX_END": .requestEnded, "US_TX_BEG": .sendBegan, "US_TX_END": .sendEnded,
    "US_RX_BEG": .responseBegan, "US_RX_END": .responseEnded, "DS_TX_BEG": .answerBegan, "DS_TX_END": .answerEnded,
    "DS_CX_BEG": .requestBegan, "DS_CX_END": .answerEnded,
  ]
  /// Envoy's time points that have no value here: those of connection set-up, which later requests skip.
  static let absent: Set<String> = ["US_CX_BEG", "US_CX_END", "US_HS_END", "US_RX_BODY_BEG"]
}

public enum DurationUnit: String, CaseIterable, Sendable {
  case milliseconds = "ms"
  case microseconds = "us"
  case nanoseconds = "ns"

  public var nanoseconds: Int64 {
    switch self {
    case .milliseconds: 1_000_000
    case .microseconds: 1000
    case .nanoseconds: 1
    }
  }
}

public enum ServerNameSource: String, CaseIterable, Sendable {
  case serverName = "SNI_ONLY"
  case serverNameFirst = "SNI_FIRST"
  case hostFirst = "HOST_FIRST"
}

public enum RequestHost: String, CaseIterable, Sendable {
  case original = "ORIG"
  case current = "HOST"
  case originalOrCurrent = "ORIG_OR_HOST"
}

/// Values of a certificate.
public enum CertificateFact: Hashable, Sendable {
  case uris, dnsNames, addresses, emails
  case subject, issuer, serial, sha256, sha1
  /// Values of all certificates that the peer has shown.
  case chainSerials, chainSHA256, chainSHA1
  /// PEM, escaped as in a URL.
  case pem
  case notBefore(TimePattern?)
  case notAfter(TimePattern?)
}

/// How a gRPC status is written.
public enum GRPCStatusForm: String, CaseIterable, Sendable {
  case camel = "CAMEL_STRING"
  case snake = "SNAKE_STRING"
  case number = "NUMBER"

  public static let snakeNames = [
    "OK", "CANCELLED", "UNKNOWN", "INVALID_ARGUMENT", "DEADLINE_EXCEEDED", "NOT_FOUND", "ALREADY_EXISTS", "PERMISSION_DENIED",
    "RESOURCE_EXHAUSTED", "FAILED_PRECONDITION", "ABORTED", "OUT_OF_RANGE", "UNIMPLEMENTED", "INTERNAL", "UNAVAILABLE",
    "DATA_LOSS", "UNAUTHENTICATED",
  ]
  private static let camelNames = [
    "OK", "Canceled", "Unknown", "InvalidArgument", "DeadlineExceeded", "NotFound", "AlreadyExists", "PermissionDenied",
    "ResourceExhausted", "FailedPrecondition", "Aborted", "OutOfRange", "Unimplemented", "Internal", "Unavailable",
    "DataLoss", "Unauthenticated",
  ]

  public func text(of status: UInt8) -> String {
    let names = self == .camel ? Self.camelNames : Self.snakeNames
    return self != .number && names.indices.contains(Int(status)) ? names[Int(status)] : String(status)
  }
}

extension CommandOperator {
  /// Whether its value is a number in JSON.
  public var isNumber: Bool {
    switch self {
    case .headBytes, .duration, .bytesReceived, .bytesSent, .wireBytes, .headerBytes, .responseCode, .attempts,
      .address(_, .port), .grpcStatus(.number), .connectionID, .zero:
      true
    default: false
    }
  }

  /// Whether logging this operator needs values that the proxy must retain until the request ends.
  var asksForPast: Bool {
    switch self {
    case .field(.response, _, _, _), .field(.trailers, _, _, _), .headBytes(.response), .headBytes(.trailers),
      .upstreamProtocol, .tls(.upstream, _), .certificate(.upstream, _, _), .dryRun, .filterValue:
      true
    case .duration(let from, let to, _): from.isPast || to.isPast
    case .expression(let expression): expression.asksForPast
    case .first(let all): all.contains { $0.command.asksForPast }
    default: false
    }
  }
}

extension TimePoint {
  /// Whether the proxy has to note this moment specially, so that it can be logged when the request ends.
  fileprivate var isPast: Bool {
    switch self {
    case .requestBegan, .requestEnded, .tryBegan, .answerEnded, .now: false
    case .sendBegan, .sendEnded, .responseBegan, .responseEnded, .answerBegan: true
    }
  }
}

/// Supplies the values of command operators, and appends nothing for a missing value.
public protocol CommandValues {
  func append(_ command: CommandOperator, to out: inout [UInt8])
}

extension CommandValues {
  /// Appends at most `max` bytes of the value. For `COALESCE`, it uses the first operator that has a value.
  public func append(_ command: CommandOperator, max: Int?, to out: inout [UInt8]) {
    let start = out.count
    if case .first(let all) = command {
      for one in all where out.count == start { append(one.command, max: one.max, to: &out) }
    } else {
      append(command, to: &out)
    }
    if let max, out.count - start > max { out.removeSubrange((start + max)...) }
  }
}
