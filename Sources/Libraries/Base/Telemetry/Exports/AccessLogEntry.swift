import Primitives
import Protobuf

/// Encodes entries for Envoy's access log service (`envoy.data.accesslog.v3`) from the same values as the text log.
/// The numbers in this file are the field numbers of that package's messages.
public enum AccessLogEntry {
  /// The lower-case names of the headers to include in each log entry.
  public struct Fields: Sendable {
    public var request: [String]
    public var response: [String]
    public var trailers: [String]

    public init(request: [String], response: [String], trailers: [String]) {
      self.request = request
      self.response = response
      self.trailers = trailers
    }
  }

  /// The message that carries entries.
  ///
  /// - Parameter source: the sender and the log's name. Pass it only for a stream's first message.
  public static func message(
    _ entries: [UInt8], isTCP: Bool, source: (node: String, cluster: String, log: String)?
  ) -> [UInt8] {
    var message = ProtobufWriter()
    if let source {
      message.write(1) { identifier in
        identifier.write(1) { node in
          node.write(1, source.node)
          node.write(2, source.cluster)
        }
        identifier.write(2, source.log)
      }
    }
    message.write(isTCP ? 3 : 2) { $0.bytes += entries }
    return message.bytes
  }

  /// Appends one entry as an item of `message`.
  public static func append(
    _ record: AccessLogRecord, _ texts: borrowing some AccessLogTexts, _ fields: Fields, to entries: inout [UInt8]
  ) {
    var message = ProtobufWriter()
    swap(&message.bytes, &entries)
    let values = Values(texts: copy texts)
    let isTCP = record.loggedProtocol == .tcp
    message.write(1) { entry in
      entry.write(1) { common(record, values, to: &$0) }
      if isTCP {
        entry.write(2) { bytes in
          bytes.write(1, record.bytesReceived)
          bytes.write(2, record.bytesSent)
        }
      } else {
        let protocolVersion: UInt64 =
          switch record.loggedProtocol {
          case .http2: 3
          case .http11: 2
          default: 1
          }
        entry.write(2, protocolVersion)
        entry.write(3) { request(record, values, fields.request, to: &$0) }
        entry.write(4) { response(record, values, fields, to: &$0) }
      }
    }
    swap(&message.bytes, &entries)
  }

  private struct Values<Texts: AccessLogTexts> {
    let texts: Texts

    func bytes(_ text: AccessLogText) -> [UInt8] {
      var bytes: [UInt8] = []
      texts.append(text, to: &bytes)
      return bytes
    }
    func bytes(_ command: CommandOperator) -> [UInt8] { bytes(.command(command)) }
    func number(_ command: CommandOperator) -> UInt64 { parseDecimal(bytes(command)) ?? 0 }
    func field(_ message: CommandOperator.Message, _ name: String) -> [UInt8] {
      bytes(.field(message, Array(name.utf8), else: nil, hasQuery: true))
    }

    func write(_ field: Int, _ value: [UInt8], to message: inout ProtobufWriter) { message.text(field) { $0 += value } }

    /// Writes the named headers and their values.
    func write(_ field: Int, _ names: [String], of part: CommandOperator.Message, to message: inout ProtobufWriter) {
      for name in names {
        let value = self.field(part, name)
        if value.isEmpty { continue }
        message.write(field) { entry in
          entry.write(1, name)
          write(2, value, to: &entry)
        }
      }
    }
  }

  // MARK: Fields common to requests and connections

  private static func common(_ record: AccessLogRecord, _ values: Values<some AccessLogTexts>, to common: inout ProtobufWriter)
  {
    address(2, values.bytes(.downstreamRemoteAddress), to: &common)
    address(3, values.bytes(.downstreamLocalAddress), to: &common)
    tls(values, to: &common)
    common.write(5) { write(nanoseconds: record.startMilliseconds * 1_000_000, to: &$0) }
    for (field, point) in moments { duration(field, values.bytes(.duration(.requestBegan, point, .nanoseconds)), to: &common) }
    address(13, values.bytes(.upstreamHost), to: &common)
    address(14, values.bytes(.upstreamLocalAddress), to: &common)
    values.write(15, values.bytes(AccessLogText.upstreamCluster), to: &common)
    if !record.flags.isEmpty { common.write(16) { flags(record.flags, to: &$0) } }
    values.write(18, values.bytes(.upstreamTransportFailureReason), to: &common)
    values.write(19, values.bytes(AccessLogText.routeName), to: &common)
    common.write(23) { write(nanoseconds: record.durationMilliseconds * 1_000_000, to: &$0) }
    common.write(24, values.number(.attempts))
    values.write(26, values.bytes(.streamID), to: &common)
    let tcpConnectionEnd: UInt64 = 3
    let downstreamEnd: UInt64 = 6
    common.write(33, record.loggedProtocol == .tcp ? tcpConnectionEnd : downstreamEnd)
  }

  private static let moments: [(field: Int, point: TimePoint)] = [
    (6, .requestEnded), (7, .sendBegan), (8, .sendEnded), (9, .responseBegan), (10, .responseEnded), (11, .answerBegan),
    (12, .answerEnded),
  ]

  private static func duration(_ field: Int, _ nanoseconds: [UInt8], to message: inout ProtobufWriter) {
    guard let nanoseconds = parseDecimal(nanoseconds) else { return }
    message.write(field) { write(nanoseconds: nanoseconds, to: &$0) }
  }

  /// Writes the fields of a protobuf `Timestamp` or `Duration`.
  private static func write(nanoseconds: UInt64, to message: inout ProtobufWriter) {
    message.write(1, nanoseconds / 1_000_000_000)
    message.write(2, nanoseconds % 1_000_000_000)
  }

  /// `address:port`, or a path.
  private static func address(_ field: Int, _ text: [UInt8], to message: inout ProtobufWriter) {
    guard !text.isEmpty else { return }
    message.write(field) { address in
      guard let colon = text.lastIndex(of: ASCII.colon), let port = parseDecimal(text[(colon + 1)...], max: 65_535) else {
        return address.write(2) { pipe in pipe.text(1) { $0 += text } }
      }
      address.write(1) { socket in
        socket.write(2, text[..<colon].filter { $0 != ASCII.leftBracket && $0 != ASCII.rightBracket })
        socket.write(3, port)
      }
    }
  }

  private static func tls(_ values: Values<some AccessLogTexts>, to common: inout ProtobufWriter) {
    let version = values.bytes(.tls(.client, .version))
    guard !version.isEmpty else { return }
    let versions = ["TLSv1", "TLSv1.1", "TLSv1.2", "TLSv1.3"]
    common.write(4) { tls in
      tls.write(1, enumValue(of: String(decoding: version, as: UTF8.self), in: versions))
      values.write(3, values.bytes(.requestedServerName), to: &tls)
      for (field, owner) in [(4, CommandOperator.CertificateOwner.own), (5, .peer)] {
        let uris = values.bytes(.certificate(.client, owner, .uris))
        let subject = values.bytes(.certificate(.client, owner, .subject))
        if uris.isEmpty, subject.isEmpty { continue }
        tls.write(field) { properties in
          for uri in uris.split(separator: ASCII.comma) { properties.write(1) { $0.write(1, uri) } }
          values.write(2, subject, to: &properties)
        }
      }
    }
  }

  /// Returns the number of a name in one of Envoy's enums, whose cases count from 1. Any other name is 0, for "unspecified".
  private static func enumValue(of name: String, in names: [String]) -> UInt64 {
    guard let index = names.firstIndex(of: name) else { return 0 }
    return UInt64(index + 1)
  }

  /// Writes Envoy's `ResponseFlags`, whose field numbers follow the flag order from 1. Each field is a Boolean, except that of
  /// `unauthorizedExternalService`, which is a message with a reason.
  private static func flags(_ flags: ResponseFlags, to message: inout ProtobufWriter) {
    for bit in 0..<28 where flags.rawValue & 1 << UInt32(bit) != 0 {
      if ResponseFlags(rawValue: 1 << UInt32(bit)) == .unauthorizedExternalService {
        message.write(bit + 1) { $0.write(1, 1) }
      } else {
        message.write(bit + 1, 1)
      }
    }
  }

  // MARK: Fields of requests

  private static let methods = ["GET", "HEAD", "POST", "PUT", "DELETE", "CONNECT", "OPTIONS", "TRACE", "PATCH"]

  private static func request(
    _ record: AccessLogRecord, _ values: Values<some AccessLogTexts>, _ fields: [String], to request: inout ProtobufWriter
  ) {
    let method = String(decoding: values.bytes(.method), as: UTF8.self)
    request.write(1, enumValue(of: method, in: methods))
    values.write(2, values.field(.request, ":scheme"), to: &request)
    values.write(3, values.bytes(.authority), to: &request)
    values.write(5, values.bytes(.path(.current, hasQuery: true)), to: &request)
    values.write(6, values.bytes(.userAgent), to: &request)
    values.write(7, values.field(.request, "referer"), to: &request)
    values.write(8, values.bytes(.forwardedFor), to: &request)
    values.write(9, values.bytes(.requestID), to: &request)
    values.write(10, values.field(.request, "x-envoy-original-path"), to: &request)
    request.write(11, values.number(.headBytes(.request)))
    request.write(12, record.bytesReceived)
    values.write(13, fields, of: .request, to: &request)
  }

  private static func response(
    _ record: AccessLogRecord, _ values: Values<some AccessLogTexts>, _ fields: Fields, to response: inout ProtobufWriter
  ) {
    response.write(1) { $0.write(1, UInt64(record.responseCode)) }
    response.write(2, values.number(.headerBytes(.clientSent)))
    response.write(3, record.bytesSent)
    values.write(4, fields.response, of: .response, to: &response)
    values.write(5, fields.trailers, of: .trailers, to: &response)
    values.write(6, values.bytes(.responseCodeDetails), to: &response)
  }
}
